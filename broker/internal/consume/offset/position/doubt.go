package position

import "math"

// An offset belongs to one incarnation of a queue. A consumer keeps its offsets in memory, and nothing tells it that
// its topic was deleted and created again, or that the master lacks messages which it has received. Its next pull
// would skip as many of the new messages.
//
// So both events store the range of offsets that may be outdated, and a pull in that range is sent back. The first
// pull outside of it shows that the group is in the present queue. A consumer that starts afresh never notices it.

// Doubt is the range of offsets that may be outdated. The zero value is the empty range.
type Doubt struct {
	// Low is the first such offset. After a loss, the messages that have survived end at Low-1.
	Low int64
	// High is the last one. It is math.MaxInt64 if nobody knows how far consumers have come.
	High int64
}

// AnyOffset stands for a range that is not known, so that the group repeats messages and skips none.
var AnyOffset = Doubt{High: math.MaxInt64}

// DoubtAfter returns the doubt of a loss, by which the offsets after one may stem from lost messages.
func DoubtAfter(offset int64) Doubt { return Doubt{Low: offset + 1, High: math.MaxInt64} }

// IsZero reports whether there is no doubt.
func (d Doubt) IsZero() bool { return d == Doubt{} }

func (d Doubt) holds(offset int64) bool { return d.Low <= offset && offset <= d.High }

// IsOfLoss reports whether the messages below Low are still those that the group has read.
func (d Doubt) IsOfLoss() bool { return d.Low > 0 && d.High == math.MaxInt64 }

// SentBack names the consumers that were sent back from outdated offsets. A lite pull consumer goes on committing
// such an offset until its application has polled a message, however long that takes.
type SentBack struct {
	// From is the highest of those offsets.
	From int64 `json:"from"`
	Fence
}

// with adds a consumer that is sent back from an offset.
func (s SentBack) with(consumer Sender, from int64) SentBack {
	var fence Fence
	if consumer.ClientID != "" {
		fence = NewFence([]string{consumer.ClientID})
	}
	if s.From > 0 {
		fence = fence.With(s.Fence)
	}
	return SentBack{From: max(s.From, from), Fence: fence}
}

// Delete records that the topic is about to be deleted. Its consumers can be anywhere between the group's offset and
// the end of the queue.
func (m *Machine) Delete() Effects {
	lowest := m.Queue.End
	for _, offset := range []int64{m.Offset, m.Reading.Next} {
		if offset != None {
			lowest = min(lowest, offset)
		}
	}
	isRead := m.Offset != None || m.Reading.Next != None
	switch {
	case m.IsResetPending() || m.Doubt.IsOfLoss(): // The consumers may be anywhere.
		return Effects{Doubt: AnyOffset}
	case !isRead || m.Queue.End == 0:
		return Effects{Doubt: m.Doubt}
	case m.Doubt.IsZero():
		return Effects{Doubt: Doubt{Low: lowest, High: m.Queue.End}}
	}
	// A consumer may not have pulled since an earlier deletion.
	return Effects{Doubt: Doubt{Low: min(lowest, m.Doubt.Low), High: max(m.Queue.End, m.Doubt.High)}}
}

// Lead makes this replica the master. followsLoss is set if its log may lack messages that consumers have received.
func (m *Machine) Lead(followsLoss bool) (e Effects) {
	m.Memory = Memory{}
	switch {
	case m.Doubt.IsOfLoss(): // This replica may have served the lost messages before its log was truncated.
		m.Reading.cut(m.Doubt.Low - 1)
	case !followsLoss:
	case m.Doubt.IsZero():
		m.Reading.cut(m.Queue.End)
		e.Doubt = DoubtAfter(m.Queue.End)
	default: // A consumer may still be in the deleted topic, or have gone on in the lost part of its successor.
		m.Reading.cut(m.Queue.End)
		e.Doubt = AnyOffset
	}
	return e
}

// Report adds the range that a follower has served to the master's reading. It ignores what a reset or a loss has
// made void. Followers pass on the pulls of a queue that is in doubt, so whatever they have served of that range is
// from the lost log.
//
// lowest is the lowest offset that the follower was asked for since the last reset.
func (m *Machine) Report(first, end int64, lowest Optional) Effects {
	isInQueue := 0 <= first && first <= end && end <= m.Queue.End
	mayBeOfLostLog := m.Doubt.IsOfLoss() && end >= m.Doubt.Low
	if !isInQueue || mayBeOfLostLog || m.IsResetPending() {
		return Effects{Ignore: true}
	}
	m.Reading.extend(first, end, m.Offset)
	if lowest.IsSet {
		m.Reading.noteAsked(lowest.Offset)
	}
	return Effects{}
}

// mayBeOutdated reports whether an offset can stem from the deleted topic or from the lost messages.
func (m *Machine) mayBeOutdated(offset int64) bool {
	wasServedSinceLoss := m.Doubt.IsOfLoss() && offset <= m.Reading.End
	skipsNothing := offset <= m.Queue.Min // Wherever it stems from, it passes no stored message.
	isPresent := m.Memory.isInPresentQueue || wasServedSinceLoss || skipsNothing
	return !isPresent && m.Doubt.holds(offset)
}

// pullInDoubt sends a pull back if its offset may be outdated: after a deletion to the start of the queue, and after
// a loss to the group's offset, or to the end of the surviving messages if that offset is beyond them.
func (m *Machine) pullInDoubt(p Pull, e *Effects) {
	if !m.mayBeOutdated(p.Offset) {
		// Such a pull usually ends the doubt. But while a host with the lost log may still run,
		// other members can be reading there, and would come back with outdated offsets.
		othersMayReadLostLog := m.Doubt.IsOfLoss() && p.AwaitsLostHosts
		if !othersMayReadLostLog {
			e.EndDoubt = m.Enter().EndDoubt
		}
		return
	}
	start := m.Queue.Min
	if m.Doubt.IsOfLoss() {
		start = max(start, min(m.Owed, m.Doubt.Low-1))
	}
	e.Redirect = some(start)
	e.Offset = some(start) // The group's offset may be outdated too.
	m.Memory.sentBack = p.From.Conn
	m.Memory.sentFrom = p.Offset
	e.SentBack = m.SentBack.with(p.From, p.Offset)
}

// commitInDoubt keeps an outdated offset from becoming the group's, where it would release messages
// and hide their loss. Ignoring every commit in the range would be simpler, but would also ignore
// the tools, and the consumers that have come that far in the present queue.
func (m *Machine) commitInDoubt(c Commit) Effects {
	if !m.Doubt.holds(c.Offset) {
		return Effects{}
	}
	if c.IsOfTool && c.Offset <= m.Queue.End { // The tool has chosen among the present messages.
		if m.Doubt.IsOfLoss() {
			return Effects{Doubt: DoubtAfter(c.Offset)} // Consumers may still have higher offsets.
		}
		return m.Enter()
	}
	if isOfConsumer := c.From.ClientID != "" || c.From.MayBeMember; !isOfConsumer {
		return Effects{} // The doubt stays, so a consumer that goes on from this offset is sent back.
	}
	// A commit inside a pull from the same offset has passed Machine.Pull.
	if m.Memory.isInPresentQueue || c.PullsThere {
		return Effects{}
	}
	if !m.Doubt.IsOfLoss() {
		// The consumer has read nothing of the new topic. Its group still gets an offset, so that it
		// is owed the queue.
		return Effects{Ignore: true, Offset: some(max(m.Offset, 0))}
	}
	if c.Offset > m.Reading.End {
		// The consumer has read lost messages, and so all of those that have survived.
		return Effects{Ignore: true, Offset: some(m.Doubt.Low - 1)}
	}
	return Effects{}
}

// isFromBeforeSendingBack reports whether a consumer that was sent back commits an offset from
// before that. As after a reset, clients go on committing their old offsets for some seconds. A
// commit is new if the pulls that were served since then explain it.
func (m *Machine) isFromBeforeSendingBack(c Commit) bool {
	isSentBack := m.Memory.HasSentBack() && c.From.Conn == m.Memory.sentBack
	isRemembered := isSentBack && c.Offset <= m.Memory.sentFrom
	isStored := m.SentBack.From > 0 && c.Offset <= m.SentBack.From && m.SentBack.holds(c.From)
	mayBeOld := isRemembered || isStored
	return mayBeOld && !m.followsPulls(c)
}

// Enter records that the group reads the present queue.
func (m *Machine) Enter() Effects {
	if m.Doubt.IsZero() || m.Memory.isInPresentQueue {
		return Effects{}
	}
	m.Memory.isInPresentQueue = true
	return Effects{EndDoubt: true}
}

// IsInPresentQueue reports whether the group is known to read the present queue, whatever the stored doubt says.
func (m Memory) IsInPresentQueue() bool { return m.isInPresentQueue }

// DoubtHasEnded records that the log has confirmed the effect EndDoubt. If the log fails instead, the next master finds
// the doubt, and may send the group back once.
func (m *Memory) DoubtHasEnded() { m.isInPresentQueue = false }
