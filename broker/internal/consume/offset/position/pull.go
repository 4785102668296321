package position

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// ignoredMemory is for how long the tools say that a consumer has ignored a reset.
const ignoredMemory = time.Hour

// Pull is a pull that has reached the master.
type Pull struct {
	From Sender
	// Offset is where it reads. Commit is the offset that it commits, or None. Only push consumers commit so.
	Offset, Commit int64
	// MayNotReturn is set if the next pull of the queue may be another consumer's, or go to another broker group.
	// That is so for a broadcast, and for a static topic.
	MayNotReturn bool
	// AwaitsLostHosts is set while a host that has the lost log may still run, and serve members of the group.
	AwaitsLostHosts bool
	Now             time.Time
}

// following is what the master has seen of a queue's consumer since the pending reset.
type following struct {
	// target is that of the reset to which the other fields belong.
	target Optional
	// told is the connection that was last answered with the target, if wasTold is set.
	told    any
	wasTold bool
	// stuck is the connection that has committed a skipped message's offset from the time stuckSince on.
	stuck      any
	stuckSince time.Time
	// wasReminded is set once stuck has been sent the reset.
	wasReminded bool
	// hasArrived is set once pulls are served again, and isEnding while the end of the reset is in the log.
	// Invariant: isEnding implies hasArrived.
	hasArrived, isEnding bool
}

// IsResetPending reports whether there is a reset that no consumer has followed yet.
func (m *Machine) IsResetPending() bool {
	f := &m.Memory.following
	isEnding := f.isEnding && f.target == some(m.Target)
	return m.Target != None && !isEnding
}

// WasResetIgnored reports whether the consumer has lately gone on elsewhere, although it was told of a reset.
func (m *Memory) WasResetIgnored(now time.Time) bool { return now.Sub(m.ignoredAt) < ignoredMemory }

// following returns the state of the pending reset.
func (m *Machine) following() *following {
	f := &m.Memory.following
	if f.target != some(m.Target) {
		*f = following{target: some(m.Target)}
	}
	return f
}

// Pull decides whether a pull is served at its offset.
func (m *Machine) Pull(p Pull, last LastReset) (e Effects) {
	if m.IsResetPending() {
		e = m.pullAfterReset(p, last.Fence)
	}
	if !e.Redirect.IsSet && !m.Doubt.IsZero() {
		m.pullInDoubt(p, &e)
	}
	return e
}

// pullAfterReset sends a consumer to the target of the pending reset. The reset of a fenced member stays pending
// until the member pulls again. To have told it is not enough, because a push consumer of Java 4 or Go commits its
// old offset for ten more seconds, and also at a shutdown.
func (m *Machine) pullAfterReset(p Pull, fence Fence) (e Effects) {
	f := m.following()
	isFenced := fence.holds(p.From)
	knowsTarget := f.wasTold && f.told == p.From.Conn
	// A consumer that is at the target by chance may be stuck at an earlier message, which it drops when told.
	holdsNoEarlierMessage := p.Commit == m.Target || m.Target == 0 || knowsTarget || !isFenced
	// A push consumer cannot choose its offsets, so it has missed the answer if it goes on elsewhere.
	keepsOwnOffsets := knowsTarget && p.Commit == None
	switch {
	case f.hasArrived:
	case p.Offset == m.Target && holdsNoEarlierMessage:
		f.hasArrived = true
		m.Reading.Serve(Answer{Next: p.Offset, Moved: true})
	case keepsOwnOffsets:
		f.hasArrived = true
		m.Memory.ignoredAt = p.Now
		m.Reading.Serve(Answer{Next: m.Target, Moved: true})
	default:
		f.told = p.From.Conn
		f.wasTold = true
		f.hasArrived = p.MayNotReturn || !isFenced
		e.Redirect = some(m.Target)
	}
	e.EndReset = f.hasArrived
	return e
}

// Pop ends the pending reset of a group that pops, whose position the broker keeps.
func (m *Machine) Pop() Effects {
	if !m.IsResetPending() {
		return Effects{}
	}
	m.following().hasArrived = true
	return Effects{EndReset: true}
}

// ResetIsEnding notes that the effect EndReset is in the log. Commits count from then on.
func (m *Memory) ResetIsEnding() { m.following.isEnding = true }

// ResetHasEnded notes whether the log has confirmed the effect EndReset. If it has not, the next pull repeats it.
func (m *Memory) ResetHasEnded(isConfirmed bool) {
	switch {
	case !m.following.isEnding: // A newer reset has replaced it.
	case isConfirmed:
		m.following = following{}
	default:
		m.following.isEnding = false
	}
}

// Jump reports the messages that a consumer has left out by a pull from an offset. jumpedFrom is the result of
// Reading.Serve.
func (m *Machine) Jump(jumpedFrom, offset int64) (e Effects) {
	if m.Offset != None {
		e.skip(max(jumpedFrom, m.Offset, m.Queue.Min), offset, adminext.Seek)
	}
	return e
}

// Start reports the messages before the offset at which a group without one begins to read. pullsCount is as for
// Expired.
func (m *Machine) Start(offset int64, pullsCount bool) (e Effects) {
	begin, end := m.Expired(offset, pullsCount)
	e.skip(begin, end, adminext.Retention)
	e.skip(0, offset, adminext.StartedLater)
	return e
}
