package pop

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// maxLineReads bounds the reads of one queue in which a pop looks for a key that does not wait.
const maxLineReads = 32

// collectByKey takes the heads that are due and then new messages. If all of those only join a line,
// it reads on.
func (r *request) collectByKey(src *source) error {
	before := len(r.picks)
	bytes := len(r.records)
	count := int(r.MaxMessages) - before
	for range maxLineReads {
		next, more, err := r.takeByKey(src, count)
		if err != nil {
			return err
		}
		if len(r.picks) > before || !more {
			r.Result.Backlog += max(0, src.end()-next)
			return nil
		}
		r.records = r.records[:bytes]
		count = rocketmq.MaxPopMessages
	}
	return nil
}

// takeByKey makes one take, which reads up to count messages. It returns the end of its range, and
// whether a further take could read on.
func (r *request) takeByKey(src *source, count int) (next int64, more bool, err error) {
	m := r.master
	before := len(r.picks)
	var due, acked []lease.Lease
	m.mu.Lock()
	now := m.now()
	pos := r.positionLocked(src.key)
	if pos.Held && !r.full() {
		due, acked = m.planner.DueHeads(src.key, r.AttemptID, now, int(r.MaxMessages)-before)
	}
	m.mu.Unlock()
	if r.mode == notifying { // Only a pop ends such a head, and lets the rest of its line follow.
		due = append(due, acked...)
	}
	if !pos.ByKey {
		return 0, false, errContended
	}
	if pos.BlockedUntil > now {
		return src.end(), false, nil
	}
	op := lease.Op{Kind: lease.TakeByKey, Key: src.key, From: pos.Next, Basis: r.basis, Attempt: r.AttemptID}
	if pos.Next == lease.NotStarted {
		op.From, err = r.firstOffset(src)
		if err != nil {
			return 0, false, err
		}
	}
	op.To = op.From
	r.passed = r.passed[:0]
	r.tally.Failed = 0
	if err := r.reread(src, due); err != nil {
		return 0, false, err
	}
	due = r.leaveToWiderMembers(src.key, before, due)
	heads := len(r.picks) - before
	mayRead := !r.full() && !pos.Repeated && !pos.Open && op.From != src.end()
	if mayRead {
		op.To, err = r.read(src, max(op.From, r.scanned[src.key]), count-heads)
		if err != nil {
			return 0, false, err
		}
	}
	if r.mode != popping {
		r.noteScanned(src.key, op.To)
		return op.To, false, nil
	}
	rejected := op.To - op.From - int64(len(r.picks)-before-heads)
	if op.To == pos.Next && len(due)+len(acked) == 0 {
		return op.To, false, nil
	}
	if err := r.accountFor(src.key); err != nil {
		return 0, false, err
	}
	if err := r.claimByKey(&op, pos, before, due, acked); err != nil {
		return 0, false, err
	}
	m.Stats.Rejected(r.Group, r.Topic, rejected)
	m.Stats.FilterFailed(r.Group, r.Topic, r.tally.Failed)
	return op.To, len(op.Entries) > 0, nil
}

// leaveToWiderMembers gives up the picks from first on that the request's filter rejects, and returns
// the other heads. Its client would acknowledge such a message without processing it.
func (r *request) leaveToWiderMembers(k lease.Key, first int, heads []lease.Lease) []lease.Lease {
	if r.share == nil || !r.share.Yields {
		return heads
	}
	own := slices.DeleteFunc(r.picks[first:], func(p pick) bool {
		if r.share.Judge(k.Topic, r.master.Config(), p.properties) == session.Own {
			return false
		}
		heads = slices.DeleteFunc(heads, func(l lease.Lease) bool { return l.Offset == p.offset })
		r.yieldAt(k, p.offset)
		return true
	})
	r.picks = r.picks[:first+len(own)]
	return heads
}

// claimByKey proposes a take for the picks from first on, and keeps those that it leases. The others
// only join their lines.
func (r *request) claimByKey(op *lease.Op, read lease.Position, first int, due, acked []lease.Lease) error {
	m := r.master
	picks := r.picks[first:]
	for _, p := range picks {
		if p.offset < op.From {
			op.Offsets = op.Offsets.With(p.offset)
		} else {
			line := lease.LineOf(p.properties.Lookup(message.PropShardingKey))
			op.Entries = append(op.Entries, lease.Entry{Offset: p.offset, Line: line})
		}
	}
	room := int(r.MaxMessages) - first - int(op.Offsets.Len())
	heads := slices.Concat(due, acked)

	m.mu.Lock()
	defer m.mu.Unlock()
	op.Now = m.now()
	pos := r.positionLocked(op.Key)
	unchanged := pos.ByKey && pos.Next == read.Next && pos.Repeated == read.Repeated
	if !unchanged || pos.BlockedUntil > op.Now || !m.planner.StillDue(op.Key, heads) {
		return errContended
	}
	if first == 0 { // A delivery is told from the earlier ones by its later time, even if the clock was set back.
		r.Result.PopTimeMs = m.Clock.NowMs()
		for _, l := range due {
			r.Result.PopTimeMs = max(r.Result.PopTimeMs, l.PopTime+1)
		}
	}
	op.PopTime = r.Result.PopTimeMs
	op.Deadline = op.Now + r.InvisibleMs
	for _, l := range acked {
		m.mergeLocked(l.OpFor(lease.Ack, 0))
	}
	claim := m.planner.ClaimByKey(op, heads, room)
	m.proposeLocked(*op)
	picks = slices.DeleteFunc(picks, func(p pick) bool { return !op.Offsets.Has(p.offset) })
	for i := range picks {
		picks[i].claim = claim
	}
	r.picks = r.picks[:first+len(picks)]
	if len(r.picks) == 0 {
		r.Result.PopTimeMs = 0
	}
	return nil
}
