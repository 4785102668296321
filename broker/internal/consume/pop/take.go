package pop

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold"
)

const (
	// maxResultBytes is the size from which a pop reads no further queue.
	maxResultBytes = 4 << 20
	// scanUnits is the number of messages that a filter may reject in one read.
	scanUnits = 4096
	// repeatWaitMs is how long a repeated ordered pop waits for the confirmation of the first.
	repeatWaitMs = 1000
	// olderItemWaitMs is the pause of a pop that waits for the older items of a static topic's queue.
	olderItemWaitMs = 100
	// yieldWaitMs is how often a pop checks whether a wider member has taken the next message, or has left.
	yieldWaitMs = 1000
	// memoryWaitMs is how often a pop checks whether there is memory for further leases.
	memoryWaitMs = 200
)

// errContended means that another pop claimed the messages during the read.
var errContended = errors.New("another POP request has taken these messages during the read")

// unreadableError means that the next message of a queue cannot be read for now.
type unreadableError struct{ error }

func (e unreadableError) Unwrap() error { return e.error }

// collect reads the sources in turn. After an error, the messages picked so far are still valid.
func (r *request) collect() (unavailable error) {
	r.closed = false
	r.narrowToAttempt()
	from := (*request).collectFrom
	if r.mode == broadcasting {
		from = (*request).collectForMember
	}
	for i := range r.sources {
		src := &r.sources[i]
		before := len(r.picks)
		bytes := len(r.records)
		for err := from(r, src); err != nil; err = from(r, src) {
			r.picks = r.picks[:before]
			r.records = r.records[:bytes]
			if errors.Is(err, store.ErrColdUnavailable) || errors.As(err, new(unreadableError)) {
				unavailable = err // Other queues may have messages that can be read.
				break
			}
			if !errors.Is(err, errContended) {
				return err
			}
		}
		// Clients process a batch in sequence, so a failing message would hold up the other queues in it.
		if r.Ordered && !r.repeating && len(r.picks) > 0 {
			r.closed = true
		}
	}
	return unavailable
}

// narrowToAttempt restricts a repeated ordered pop to the queues that its first try took from.
func (r *request) narrowToAttempt() {
	if !r.Ordered || r.AttemptID == "" {
		return
	}
	m := r.master
	m.mu.Lock()
	defer m.mu.Unlock()
	repeated := func(s source) bool { return r.positionLocked(s.key).Repeated }
	r.repeating = slices.ContainsFunc(r.sources, repeated)
	if r.repeating {
		r.sources = slices.DeleteFunc(r.sources, func(s source) bool { return !repeated(s) })
		until := m.Clock.Now().Add(repeatWaitMs * time.Millisecond)
		if !r.wasParked && until.After(r.Deadline) {
			r.Deadline = until
		}
	}
}

// positionLocked returns the request's position in a queue. Too many unacknowledged messages block
// a queue, but not the retries. So does a position that a forked store has not reached.
func (r *request) positionLocked(k lease.Key) lease.Position {
	c := r.master.Config()
	isLimited := c.EnablePopMessageThreshold && !isRetry(k)
	var pos lease.Position
	if planner := r.master.planner; r.takesByKeyLocked(k) {
		// The heads are retried in their own queue, so too many of them only keep new messages out.
		hasTooMany := isLimited && planner.Lines(k) > c.PopInflightMessageThreshold
		hasTooMany = hasTooMany || r.lacksMemoryLocked(r.master.table.Progress(k).InFlight)
		pos = planner.PositionByKey(k, r.AttemptID, r.byKey && !hasTooMany, r.master.now())
	} else {
		pos = planner.Position(k, r.Ordered, r.AttemptID)
	}
	if isLimited && pos.InFlight > c.PopInflightMessageThreshold {
		pos.BlockedUntil = lease.Never
	}
	if !r.Ordered && r.lacksMemoryLocked(pos.InFlight) {
		pos.BlockedUntil = max(pos.BlockedUntil, r.master.now()+memoryWaitMs)
	}
	if mayPop := r.master.MayPop; mayPop != nil && !mayPop(k.Group, k.Topic, k.QueueID, r.Ordered) {
		pos.BlockedUntil = max(pos.BlockedUntil, r.master.now()+olderItemWaitMs)
	}
	if r.master.aheadLocked(k) > 0 {
		pos.BlockedUntil = lease.Never // A read would move the cursor back to the end of the queue.
	}
	return pos
}

// lacksMemoryLocked reports whether a queue with so many leases has its share of the memory for them. The
// leases name no user, so queues divide it as owners do. Each can have one batch beyond that, and one
// without leases can always pop.
func (r *request) lacksMemoryLocked(inFlight int64) bool {
	m := r.master
	total := m.sizeLocked()
	m.Leases.Set(total)
	if inFlight == 0 {
		return false
	}
	limit := m.Leases.Limit(limits.NoCeiling)
	isLight := inFlight < rocketmq.MaxPopMessages && total < 3*limit/2
	if isLight || limits.Fits(limit, total, inFlight, 1) {
		return false
	}
	m.Refusals.Add(limits.Leases, r.Call.Owner())
	return true
}

// takesByKeyLocked stays true after a change to the order by queue, until the lines are empty.
func (r *request) takesByKeyLocked(k lease.Key) bool {
	if !r.Ordered {
		return false
	}
	return r.byKey || r.master.planner.HasLines(k)
}

// collectFrom reads one queue without the lock, and then claims what it has read.
func (r *request) collectFrom(src *source) (err error) {
	m := r.master
	before := len(r.picks)
	defer func() { // A pending reset gives the position, so it must outlast the take.
		if err == nil && r.mode == popping {
			m.Offsets.EndReset(brokerapi.GroupQueue(src.key))
		}
	}()
	var again []lease.Lease
	m.mu.Lock()
	pos := r.positionLocked(src.key)
	if r.Ordered && pos.Held && !pos.ByKey {
		again = r.redeliveriesLocked(src.key, pos)
	}
	m.mu.Unlock()
	if pos.Next == lease.NotStarted && r.mode == popping {
		if err := m.Offsets.Admit(r.Call.Owner(), brokerapi.GroupQueue(src.key)); err != nil {
			return unreadableError{err}
		}
	}
	if pos.ByKey {
		return r.collectByKey(src)
	}
	if pos.BlockedUntil > 0 && pos.BlockedUntil > m.now() {
		return nil
	}
	op := lease.Op{Kind: lease.Take, Key: src.key, From: pos.Next, Basis: r.basis}
	if pos.Next == lease.NotStarted {
		op.From, err = r.firstOffset(src)
		if err != nil {
			return err
		}
	}
	op.To = op.From
	r.passed = r.passed[:0]
	r.tally.Failed = 0
	full := r.full()
	if err := r.reread(src, again); err != nil {
		return err
	}
	repeated := len(r.picks)
	end := src.end()
	if !r.full() && !pos.Repeated && !pos.Open && op.From != end {
		count := int(r.MaxMessages) - len(r.picks)
		op.To, err = r.read(src, max(op.From, r.scanned[src.key]), count)
		if err != nil {
			return err
		}
		if n := len(r.picks); r.Ordered && n > int(r.MaxMessages)-count {
			// What follows an ordered batch is judged by the filter that the consumer has after it.
			op.To = r.picks[n-1].offset + 1
			r.passNothingFrom(op.To)
		}
	}
	renewsBatch := pos.Held && !full
	switch {
	case r.mode != popping:
		r.noteScanned(src.key, op.To)
	case op.To != pos.Next || renewsBatch:
		// An empty take fixes the first offset of a queue, or moves past filtered messages.
		if err := r.accountFor(src.key); err != nil {
			return err
		}
		if err := r.claim(&op, pos, r.picks[before:]); err != nil {
			return err
		}
		m.Stats.Rejected(r.Group, r.Topic, op.To-op.From-int64(len(r.picks)-repeated))
		m.Stats.FilterFailed(r.Group, r.Topic, r.tally.Failed)
	}
	r.Result.Backlog += max(0, end-op.To)
	return nil
}

func (r *request) noteScanned(k lease.Key, end int64) {
	if r.scanned == nil {
		r.scanned = map[lease.Key]int64{}
	}
	r.scanned[k] = end
}

// accountFor records what a take is about to pass.
func (r *request) accountFor(k lease.Key) error {
	if len(r.passed) == 0 {
		return nil
	}
	m := r.master
	return m.Journal.ClientError(m.Offsets.Account.Write(m.batcher.Term, func(e *account.Entry) {
		for _, p := range r.passed {
			e.Pass(brokerapi.GroupQueue(k), p.begin, p.end, p.reason)
		}
	}))
}

func (r *request) full() bool {
	return r.closed || len(r.picks) >= int(r.MaxMessages) || len(r.records) >= maxResultBytes
}

// hasRoom reports whether the reply can take more bytes. Its first message may have any size.
func (r *request) hasRoom(bytes int) bool {
	return len(r.picks) == 0 || len(r.records)+bytes <= r.master.Config().MaxBatchBytes()
}

// claim proposes the take of some picks, unless the position has changed since they were read.
func (r *request) claim(op *lease.Op, read lease.Position, picks []pick) error {
	m := r.master
	for _, p := range picks {
		op.Offsets = op.Offsets.With(p.offset)
	}
	if r.Ordered {
		op.Kind = lease.TakeOrdered
		op.Attempt = r.AttemptID
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	op.Now = m.now()
	pos := r.positionLocked(op.Key)
	isOvertaken := pos.Next != read.Next || pos.Repeated != read.Repeated
	isBlocked := pos.BlockedUntil > op.Now
	if pos.ByKey || isOvertaken || isBlocked {
		return errContended
	}
	if len(picks) > 0 && r.Result.PopTimeMs == 0 {
		r.Result.PopTimeMs = r.newPopTimeLocked()
	}
	op.PopTime = r.Result.PopTimeMs
	op.Deadline = op.Now + r.InvisibleMs
	if r.Ordered {
		m.prepareRedeliveryLocked(op, read.Repeated)
	}
	claim := m.planner.Claim(op)
	for i := range picks {
		picks[i].claim = claim
	}
	m.proposeLocked(*op)
	return nil
}

// newPopTimeLocked returns the wall-clock time. For an ordered pop it is later than that of every
// earlier delivery, even if the clock has been set back.
func (r *request) newPopTimeLocked() int64 {
	popTime := r.master.Clock.NowMs()
	for i := 0; r.Ordered && i < len(r.sources); i++ {
		pos := r.positionLocked(r.sources[i].key)
		if pos.Held && !pos.ByKey && pos.BlockedUntil <= r.master.now() {
			for _, l := range r.master.planner.Redeliveries(r.sources[i].key) {
				popTime = max(popTime, l.PopTime+1)
			}
		}
	}
	return popTime
}

// reread picks the open messages of an ordered queue, and drops those that are lost.
func (r *request) reread(src *source, leases []lease.Lease) error {
	for _, l := range leases {
		if r.full() {
			break
		}
		if !r.Call.MayBlock {
			return brokerapi.ErrColdRead
		}
		var v message.View
		switch err := r.master.readLeased(l, &v); {
		case errors.Is(err, journal.ErrLost):
			r.master.drop(l, err)
		case err != nil:
			return unreadableError{err}
		case !r.hasRoom(v.Size()):
			r.closed = true
		default:
			r.records = append(r.records, v.Bytes()...)
			r.addPick(src.key, l.Offset, &v)
			isRecent := r.master.Clock.NowMs()-l.PopTime < adminext.MaxLag.Milliseconds()
			r.picks[len(r.picks)-1].mayBeFirstFailure = l.Redeliveries == 0 && isRecent
		}
	}
	return nil
}

func (r *request) addPick(k lease.Key, offset int64, v *message.View) {
	r.picks = append(r.picks, pick{key: k, offset: offset, record: v.Bytes(), properties: v.Properties()})
}

// read picks up to count matching messages from an offset on, and returns the offset of the next read.
func (r *request) read(src *source, from int64, count int) (int64, error) {
	c := r.master.Config()
	low, err := r.master.Store.MinOffset(src.queue)
	if err != nil && from < low {
		return 0, err
	}
	bounds := store.Limits{
		Count: count, ScanUnits: scanUnits,
		Bytes: min(int(c.MaxTransferBytesOnMessageInMemory), c.MaxBatchBytes()-len(r.records)),
	}
	filter := r.subscription.Filter(src.key.Topic, c)
	if r.share != nil {
		filter = r.share.Filter(src.key.Topic, c)
	}
	filter = r.tally.Counting(filter, r.subscription, r.share)
	if src.key.Topic == r.Topic { // The client may have named a retry topic.
		filter = delivery.Restrict(filter, r.master.Owners.Retries(&r.Call, r.Topic))
	}
	filter.MaxWork = max(r.work.left, 1)
	switch err := r.master.Store.Read(&r.plan, src.queue, max(from, low), bounds, filter, !r.Call.MayBlock); {
	case errors.Is(err, store.ErrArchived):
		return 0, brokerapi.ErrArchiveRead
	case errors.Is(err, store.ErrCold):
		return 0, brokerapi.ErrColdRead
	case err != nil:
		return 0, unreadableError{err}
	case !r.hasRoom(r.plan.Len()):
		r.tally.Failed = 0
		return from, nil
	}
	if end := min(r.plan.Min, r.plan.Next); from < end {
		r.passed = append(r.passed, passed{from, end, adminext.Retention})
	}
	for _, offset := range r.plan.GivenUp {
		r.passed = append(r.passed, passed{offset, offset + 1, adminext.Damaged})
	}
	r.work.left -= r.plan.Work
	r.work.exhausted = r.work.exhausted || r.plan.OutOfWork
	r.work.advanced = r.work.advanced || r.plan.Next > from
	start := len(r.records)
	retry := isRetry(src.key)
	shared := retry && r.master.ownedByAnother(src.key.Topic)
	leftOut := r.master.Offsets.LeftOut(brokerapi.GroupQueue(src.key))
	r.records = r.plan.AppendTo(r.records)
	rest := r.records[start:]
	for range r.plan.Count {
		var v message.View
		if err := v.Parse(rest); err != nil {
			return 0, fmt.Errorf("read queue %d of %s at %d: %w", src.key.QueueID, src.key.Topic, from, err)
		}
		offset := v.QueueOffset()
		if src.queue.IsView() {
			offset = rocketmq.OffsetInLMQ(&v, src.key.Topic)
		}
		rest = rest[v.Size():]
		switch {
		case leftOut.Has(src.key.QueueID, offset):
		case retry && !rocketmq.OwnerOf(src.key.Topic, v.Properties(), r.Group).IsRetryFor(r.Group, shared):
		case r.share == nil || r.share.Judge(src.key.Topic, c, v.Properties()) == session.Own:
			r.addPick(src.key, offset, &v)
		case r.share.Yields:
			r.records = r.records[:len(r.records)-len(rest)-v.Size()]
			r.yieldAt(src.key, offset)
			return offset, nil
		default:
			r.passed = append(r.passed, passed{offset, offset + 1, adminext.MemberFilter})
		}
	}
	return r.plan.Next, nil
}

func (r *request) passNothingFrom(offset int64) {
	r.passed = slices.DeleteFunc(r.passed, func(p passed) bool { return p.begin >= offset })
}

// yieldAt ends the read of a queue before a message for a wider member.
func (r *request) yieldAt(k lease.Key, offset int64) {
	r.passNothingFrom(offset)
	if r.yieldsAt == nil {
		r.yieldsAt = map[lease.Key]int64{}
	}
	r.yieldsAt[k] = offset
	r.master.Sessions.NoteWait(r.share, session.Popped)
}

// firstOffset returns the offset at which a group starts to pop a queue. It can lie below the queue's
// first message, if the group is owed messages that have expired.
func (r *request) firstOffset(src *source) (int64, error) {
	m := r.master
	k := brokerapi.GroupQueue(src.key)
	if offset, ok := m.Offsets.Committed(k); ok && offset >= 0 {
		return offset, nil
	}
	low, err := m.Store.MinOffset(src.queue)
	end := src.end()
	if r.mode != popping {
		return low, cold.IgnoreBadObject(err)
	}
	start, whole, known := m.Offsets.StartOf(k)
	if !known {
		if !r.noted {
			m.Offsets.RecordFirstPop(k.Group, k.Topic)
		}
		start = end
		r.noted = true
	}
	if begin, expired := m.Offsets.Expired(k, low); begin < expired {
		return begin, nil
	}
	owedWholeQueue := known && whole
	if r.FromFirst || low == end || owedWholeQueue {
		return low, cold.IgnoreBadObject(err)
	}
	if c := m.Config(); c.InitPopOffsetByCheckMsgInMem && !c.StartNewGroupsAtEnd {
		if zero, err := m.Offsets.StartsAtZero(src.queue, r.Call.MayBlock); zero || err != nil {
			return 0, err
		}
	}
	if !m.Config().StartNewGroupsAtEnd {
		start = min(start, end-1) // Java starts at the last message.
	}
	start = min(start, m.Offsets.OwedFrom(k))
	m.Offsets.RecordStart(k, start)
	return start, nil
}
