package position

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// Trail describes the resets in a row that have moved a group in a queue, without a commit between them.
type Trail struct {
	// Low is the lowest offset from which they have moved it, and New the target of the last of them.
	Low int64 `json:"low"`
	New int64 `json:"new"`
	// TimeMs is the time of the last reset.
	TimeMs int64 `json:"timeMs"`
}

// NewTrail returns the trail of a single move.
func NewTrail(from, to, timeMs int64) Trail {
	return Trail{Low: from, New: to, TimeMs: timeMs}
}

// Then returns the trail that goes on with another.
func (t Trail) Then(next Trail) Trail {
	next.Low = min(t.Low, next.Low)
	return next
}

// LastReset is what the replicated state holds of the last reset of a queue, or of its undoing.
type LastReset struct {
	// Exists is set if Trail is.
	Exists bool
	Trail
	// Served is the offset up to which the group had been served messages, as far as the master knew.
	Served int64
	// LeftOutEnd is the offset after the last message that the group no longer gets, although it lies at or behind
	// the target. It is 0 if there is none.
	LeftOutEnd int64
	Fence      Fence
}

// Progress says how far a group has come in a queue that a tool is about to move. It includes what the group has
// popped, which its committed offset follows with a delay.
type Progress struct {
	// From is the offset from which the group is owed the queue, or None if it is new to the topic.
	From int64
	// HasStarted is set if the group has an offset in the queue, or has popped it.
	HasStarted bool
	// Leased holds the popped messages that are not acknowledged. They lie below From.
	Leased []int64
	// PullsCount is as for Expired.
	PullsCount bool
}

// Leave reports what a group skips and what it gets again if a tool takes it to an offset. A group that is new to
// the topic misses nothing by that.
func (m *Machine) Leave(to int64, p Progress) (e Effects) {
	from := max(p.From, 0)
	e.Rewind = some(max(min(from, to), m.Queue.Min)) // Expired messages do not come again.
	expiredBegin, expiredEnd := m.Expired(to, p.PullsCount)
	if !p.HasStarted {
		e.skip(expiredBegin, expiredEnd, adminext.Retention)
	}
	if p.From == None {
		e.skip(0, to, adminext.StartedLater)
		return e
	}
	if !p.HasStarted {
		e.skip(0, min(from, to), adminext.StartedLater)
	}
	e.skip(max(expiredBegin, from), expiredEnd, adminext.Retention)
	e.skip(from, min(to, m.Queue.End), adminext.Reset)
	leased := slices.Sorted(slices.Values(p.Leased))
	for i, first := 0, 0; i < len(leased); i++ {
		if endsRun := i+1 == len(leased) || leased[i+1] != leased[i]+1; endsRun {
			e.skip(leased[first], min(leased[i]+1, to), adminext.Reset)
			first = i + 1
		}
	}
	return e
}

// Reset moves the group to a target, and sends a running consumer there. The messages from reportedEnd on are not
// reported as skipped, because they have become dead letters. It equals the target otherwise.
func (m *Machine) Reset(target, reportedEnd int64, p Progress) Effects {
	e := m.Leave(reportedEnd, p)
	m.move(target, &e)
	return e
}

// Undo moves the group back from current to the offset at which its last reset has found it.
func (m *Machine) Undo(old, current int64, p Progress) (e Effects) {
	target := max(old, m.Queue.Min)
	if current < old {
		// The group had finished with these messages before the reset, apart from its skips of that time.
		e.Restore = some(current)
		e.skip(old, target, adminext.Retention)
	} else {
		e = m.Leave(target, p)
	}
	m.move(target, &e)
	return e
}

func (m *Machine) move(target int64, e *Effects) {
	m.Memory = Memory{isInPresentQueue: m.Memory.isInPresentQueue}
	e.Offset = some(target)
	e.Target = some(target)
	e.EndDoubt = !m.Doubt.IsZero() // The target is an offset of the present queue.
}
