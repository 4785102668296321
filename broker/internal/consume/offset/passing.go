package offset

import (
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// This file tells the account which messages an offset passes although no consumer has received them.

// starting is reading.next for a group that was told that it has no offset.
const starting = -1

// reading is what a replica has seen of a group's pulls from one queue.
type reading struct {
	key  Key
	next int64 // It is where the last pull was told to go on, or starting.
	// Every message in [first, end) was delivered or filtered, or left out by the consumer while it was stored.
	first, end int64
	// lowest is the lowest offset that this replica was asked for since the last move, if hasLowest is set.
	lowest int64
	// rejected counts what the filter has excluded since the last report to the master.
	rejected int64
	// endAtLastSave is end at the last saveReadings. restored is set from restoreReadings until the
	// next pull.
	endAtLastSave int64
	restored      bool
	hasLowest     bool
	// unsaved spares most pulls two operations on maps. Invariant: if it is set, Service.unsaved has the key.
	unsaved bool
	// roundsLeft is above 0 while Service.recent has the reading. See served.go.
	roundsLeft uint8
	// member is the session of the last pull, if that is a member's.
	member brokerapi.Session
}

// Pulled describes a pull that is answered.
type Pulled struct {
	Offset, Next int64
	Rejected     int64 // The messages between them that the filter has excluded.
	// Min is the start of the queue. Moved means that a reset has set Next.
	Min   int64
	Moved bool
	// Member is the session of the pull if it is a member that pulls only from this broker, or else nil.
	Member brokerapi.Session
}

// add notes a pull. It returns the first offset that the consumer has left out, if it has jumped ahead.
func (r *reading) add(p Pulled) (skippedFrom int64, jumped bool) {
	skippedFrom = max(r.end, r.next)
	jumped = r.next != starting && p.Offset > skippedFrom
	// Retention has deleted the messages between the range and the start of the queue.
	resumesAfterExpiry := p.Offset > r.end && r.end < p.Min
	if !r.hasLowest || p.Offset < r.lowest {
		r.lowest = p.Offset
	}
	r.hasLowest = !p.Moved
	switch {
	case p.Moved:
		r.first = p.Next
		r.end = p.Next
		jumped = false
	case p.Offset < p.Min: // The consumer does not have the messages from its offset on.
		r.first = min(r.first, p.Offset)
		r.end = min(r.end, p.Offset)
	case r.next != starting && p.Offset <= r.end && p.Next >= r.first:
		r.first = min(r.first, p.Offset)
		r.end = max(r.end, p.Next)
	case r.next == starting || resumesAfterExpiry:
		// The broker moves a consumer at most to the start of the queue. So the consumer itself has
		// chosen to leave out any messages between that start and its offset.
		r.first = p.Min
		r.end = p.Next
	case p.Offset > r.end:
		r.end = p.Next
	}
	r.next = p.Next
	return skippedFrom, jumped
}

// RecordPull notes a pull that is answered. Any number of LMQs and their groups exist, so those count
// only once they have committed an offset. It does not allocate for a queue that the group has pulled.
func (s *Service) RecordPull(k Key, p Pulled) {
	if s.Used != nil {
		s.Used(k)
	}
	if s.Meta.IsImplied(k.Topic) || s.Meta.IsImpliedGroup(k.Group) {
		if _, ok := s.Tables.Offset(k.Group, k.Topic, k.QueueID); !ok {
			return
		}
	}
	s.readingsMu.Lock()
	r := s.readings.get(k)
	started := r != nil && r.next == starting
	if r == nil {
		r = &reading{key: k.Clone(), next: starting}
		s.readings.put(r)
	}
	oldEnd := r.end
	from, jumped := r.add(p)
	jumped = jumped && s.seesAllPulls(r, p.Member)
	r.member = p.Member
	r.rejected += p.Rejected
	r.restored = false
	s.noteRecentLocked(r)
	if r.end != oldEnd && !r.unsaved && s.readings.get(k) == r {
		r.unsaved = true
		s.unsaved[r.key] = struct{}{}
	}
	if invariant.Enabled && r.unsaved {
		_, listed := s.unsaved[r.key]
		invariant.Check(listed, "a reading is marked as unsaved, but the next save would not visit it")
	}
	s.readingsMu.Unlock()
	if started {
		s.RecordStart(k, p.Offset)
	} else if jumped {
		if stored, ok := s.Stored(k); ok {
			s.writeAccount(func(e *account.Entry) { e.Pass(k, max(from, stored, p.Min), p.Offset, adminext.Seek) })
		}
	}
}

// seesAllPulls reports whether this broker has served every pull since the last one of a reading.
// Only then has a consumer that is ahead of the reading skipped messages. Otherwise it may have
// read them from another replica, or before this broker's restart.
func (s *Service) seesAllPulls(r *reading, member brokerapi.Session) bool {
	if member != nil && member == r.member {
		return true
	}
	return !r.restored && s.Alone != nil && s.Alone()
}

// PullOffset returns the Next last given to RecordPull, or -1.
func (s *Service) PullOffset(group, topic string, queueID int32) int64 {
	return s.readingOf(Key{Group: group, Topic: topic, QueueID: queueID}).next
}

func (s *Service) readingOf(k Key) reading {
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	if r := s.readings.get(k); r != nil {
		return *r
	}
	return reading{next: starting}
}

// expectStart makes the group's next pull of a queue call RecordStart.
func (s *Service) expectStart(k Key) {
	if s.Meta.IsImplied(k.Topic) || s.Meta.Group(k.Group) == nil {
		return
	}
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	s.readings.put(&reading{key: k.Clone(), next: starting})
}

// RecordStart notes the offset at which a group without one begins to read a queue.
func (s *Service) RecordStart(k Key, offset int64) {
	s.writeAccount(func(e *account.Entry) {
		s.passExpired(e, k, 0, offset)
		e.Pass(k, 0, offset, adminext.StartedLater)
	})
}

// passExpired notes the expired messages between two offsets, which no commit passes. A group of push
// consumers has then not consumed those that it has pulled.
func (s *Service) passExpired(e *account.Entry, k Key, from, below int64) {
	sub, _ := s.Tables.Subscription(k.Group, k.Topic)
	begin, end := s.expired(k, below, !sub.Pushed)
	e.Pass(k, max(begin, from), end, adminext.Retention)
}

// RecordExpired stores what a group has missed by its offsets, for a group that leaves them behind.
func (s *Service) RecordExpired(group string) {
	s.writeAccount(func(e *account.Entry) {
		for _, o := range s.Tables.OffsetsOfGroup(group) {
			s.passExpired(e, Key{Group: group, Topic: o.Topic, QueueID: o.QueueID}, 0, math.MaxInt64)
		}
	})
}

// writeAccount writes to the account on the master, and only logs a failure. It is for changes on
// which no commit depends.
func (s *Service) writeAccount(fill func(*account.Entry)) {
	if term := s.Journal.Accepting(); term != nil {
		if err := s.Account.Write(term, fill); err != nil {
			s.Log.Warn("cannot record which messages a consumer group has skipped or pulled; "+
				"admin tools may show a wrong state for these messages", zap.Error(err))
		}
	}
}

// position returns the offset from which a group is owed the messages of a queue. ok is false if the
// group is new to the topic.
func (s *Service) position(k Key) (offset int64, ok bool) {
	if offset, ok = s.Stored(k); ok {
		return offset, true
	}
	return s.startOf(k)
}

// Expired returns the range of messages that a group is owed, and that have left the queue before a
// consumer has received them, as far as they lie below an offset.
func (s *Service) Expired(k Key, below int64) (begin, end int64) { return s.expired(k, below, true) }

func (s *Service) expired(k Key, below int64, countsPulls bool) (begin, end int64) {
	low, err := s.MinOffset(k.Topic, k.QueueID)
	if low == 0 || err != nil {
		return 0, 0
	}
	begin, started := s.Stored(k)
	if !started && s.hasKeeper(k) {
		return 0, 0
	} else if !started {
		begin = s.owedFrom(k.Group, k.Topic)(k.QueueID)
	}
	if r := s.readingOf(k); countsPulls && r.first <= begin {
		begin = max(begin, r.end)
	}
	return begin, min(low, below)
}

// accountFor writes what a batch of commits passes, before the batch itself is written.
func (s *Service) accountFor(t *journal.Term, b *batch) error {
	type pass struct {
		key        Key
		begin, end int64
		reason     adminext.Reason
	}
	var passes []pass
	var unstarted []Key
	for k, offset := range b.offsets {
		if s.hasKeeper(k) || s.ResetPending(k) {
			continue
		}
		stored, ok := s.Stored(k)
		if begin, end := s.Expired(k, *offset); begin < end {
			passes = append(passes, pass{k, begin, end, adminext.Retention})
		}
		if !ok {
			unstarted = append(unstarted, k)
		} else if r := s.readingOf(k); r.next != starting && *offset > max(r.end, r.next, stored) &&
			s.seesAllPulls(&r, b.committers[k]) {
			_, end := s.Bounds(k.Topic, k.QueueID)
			passes = append(passes, pass{k, max(r.end, r.next, stored), min(*offset, end), adminext.Seek})
		}
	}
	if len(passes)+len(unstarted) == 0 {
		return nil
	}
	return s.Account.Write(t, func(e *account.Entry) {
		for _, p := range passes {
			e.Pass(p.key, p.begin, p.end, p.reason)
		}
		s.noteStarts(e, unstarted...)
	})
}

// passByReset notes what a reset skips and what it delivers again. It also ends the leases of popped
// messages. A group that is new to the topic misses nothing by it.
func (s *Service) passByReset(e *account.Entry, k Key, target int64) {
	if s.hasKeeper(k) {
		return
	}
	s.clearSaved(e, k)
	if _, end := s.Tables.Filtered(k.Group, k.Topic, k.QueueID); end > 0 { // A replay may have another filter.
		e.Add(state.FilteredPut(k.Group, k.Topic, k.QueueID, 0, 0))
	}
	from, owed := s.position(k)
	if !owed && s.isNamed(k.Group, k.Topic) {
		from = s.OwedFrom(k)
		owed = true
	}
	committed, started := s.Committed(k)
	if started {
		from = committed
	}
	var leased []int64
	if s.Leased != nil {
		var cursor int64
		leased, cursor = s.Leased(k)
		// The committed offset follows a pop with a delay.
		from = max(from, cursor)
		owed = owed || cursor >= 0
		started = started || cursor >= 0
	}
	low, end := s.Bounds(k.Topic, k.QueueID)
	e.Rewind(k, max(min(from, target), low)) // Expired messages do not come again.
	if !started {
		s.passExpired(e, k, 0, target)
	}
	if !owed {
		e.Pass(k, 0, target, adminext.StartedLater)
		return
	}
	if !started {
		e.Pass(k, 0, min(from, target), adminext.StartedLater)
	}
	s.passExpired(e, k, from, target)
	e.Pass(k, from, min(target, end), adminext.Reset)
	slices.Sort(leased)
	for i, first := 0, 0; i < len(leased); i++ {
		if i+1 == len(leased) || leased[i+1] != leased[i]+1 {
			e.Pass(k, leased[first], min(leased[i]+1, target), adminext.Reset)
			first = i + 1
		}
	}
}

// RecordClientReset notes the targets of PlanClientReset, before the consumers are sent them.
func (s *Service) RecordClientReset(group, topic string, targets map[int32]int64) error {
	return s.Account.Write(s.Journal.Active(), func(e *account.Entry) {
		for id, offset := range targets {
			s.passByReset(e, Key{Group: group, Topic: topic, QueueID: id}, offset)
		}
	})
}
