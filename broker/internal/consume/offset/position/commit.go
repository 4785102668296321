package position

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// longestPoll is the longest time for which a client lets the broker hold its pull.
const longestPoll = 20 * time.Second

// Commit is an offset that a client asks the master to store.
type Commit struct {
	From   Sender
	Offset int64
	// PullsThere is set for the commit in a pull that reads from the same offset, as after a seek.
	PullsThere bool
	// IsOfTool is set if no running consumer can have sent it.
	IsOfTool bool
	Now      time.Time
}

// Commit decides whether an offset is stored. Store has the effects of storing it.
func (m *Machine) Commit(c Commit, last LastReset) (e Effects) {
	switch {
	case m.IsResetPending():
		e.Ignore = true
		e.Remind = m.isStuck(c, last)
	case m.isFromBeforeReset(c, last) || m.isFromBeforeSendingBack(c):
		e.Ignore = true
		e.Offset = m.deferCommit(c.Offset)
	case !m.Doubt.IsZero():
		e = m.commitInDoubt(c)
	}
	return e
}

// deferCommit remembers an ignored commit. It returns an earlier one if its messages have been served since.
func (m *Machine) deferCommit(offset int64) (served Optional) {
	switch earlier := m.Memory.deferred; {
	case !earlier.IsSet || earlier.Offset <= m.Offset:
	case m.Reading.Explains(m.Offset, earlier.Offset):
		served = earlier
	default: // Frequent commits would otherwise always replace it before its report arrives.
		offset = min(offset, earlier.Offset)
	}
	m.Memory.deferred = Optional{}
	if offset > m.Offset {
		m.Memory.deferred = some(offset)
	}
	return served
}

// followsPulls reports whether a commit agrees with what its consumer has pulled since it was moved.
func (m *Machine) followsPulls(c Commit) bool {
	return c.PullsThere || m.Reading.Explains(m.Offset, c.Offset)
}

// isFromBeforeReset reports whether a commit would take back a reset that its consumer has followed. A lite pull
// consumer pulls from the target at once, but commits old offsets until its application has polled a message from
// there.
func (m *Machine) isFromBeforeReset(c Commit, last LastReset) bool {
	isAtTarget := last.Exists && m.Offset == last.New
	// A consumer holds nothing from below the offset at which the reset has found the group. The trail has the start
	// of the queue in place of an expired offset.
	canBeBuffered := max(c.Offset, m.Queue.Min) >= min(last.Low, last.New)
	return isAtTarget && !m.followsPulls(c) && canBeBuffered && last.Fence.holds(c.From)
}

// isStuck reports whether a push consumer is stuck at a message that the pending reset skips. With a full buffer it
// goes on committing the offset of that message, and never pulls. So only a reminder can free it.
//
// Java's client ends the pause of a reminder with resume(), also if its application has suspended it. A suspended
// consumer does not pull either, but it finishes what it has been served. It follows the reset when it resumes.
func (m *Machine) isStuck(c Commit, last LastReset) bool {
	f := m.following()
	holdsSkippedMessage := c.Offset < min(last.Served, max(m.Target, last.LeftOutEnd))
	if !holdsSkippedMessage {
		return false
	}
	if f.stuckSince.IsZero() || f.stuck != c.From.Conn {
		f.stuck = c.From.Conn
		f.stuckSince = c.Now
		f.wasReminded = false
	}
	return f.awaitsReminder(c.From) && c.Now.Sub(f.stuckSince) >= longestPoll
}

func (f *following) awaitsReminder(to Sender) bool {
	isStuck := !f.stuckSince.IsZero() && f.stuck == to.Conn
	knowsTarget := f.wasTold || f.wasReminded || f.hasArrived
	return isStuck && !knowsTarget
}

// TakeReminder returns the target if a consumer that is about to be reminded is stuck in this queue. A reminder
// pauses the whole client for ten seconds, so one names all its queues of the topic.
func (m *Memory) TakeReminder(to Sender) Optional {
	if !m.following.awaitsReminder(to) {
		return Optional{}
	}
	m.following.wasReminded = true
	return m.following.target
}

// Store returns the effects of a commit that is about to be written. seesAllPulls is set if this replica has served
// every pull since the last one of its reading. Otherwise the consumer may have read the messages elsewhere.
func (m *Machine) Store(offset int64, seesAllPulls bool) (e Effects) {
	if m.IsResetPending() { // The reset has overtaken the commit.
		return Effects{Ignore: true}
	}
	begin, end := m.Expired(offset, true)
	e.skip(begin, end, adminext.Retention)
	if r := &m.Reading; m.Offset != None && r.Next != None && seesAllPulls {
		e.skip(max(r.End, r.Next, m.Offset), min(offset, m.Queue.End), adminext.Seek)
	}
	e.Offset = some(offset)
	m.Memory.deferred = Optional{}
	if offset > m.Memory.sentFrom {
		m.Memory.sentBack = nil
		m.Memory.sentFrom = 0
	}
	e.EndSentBack = m.SentBack.From > 0 && offset > m.SentBack.From
	if m.Doubt.IsOfLoss() && m.Doubt.holds(offset) && offset <= m.Reading.End {
		e.Doubt = DoubtAfter(offset) // The next master will not know that this one has served those messages.
	}
	return e
}
