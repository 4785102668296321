package pop

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/longlock"
)

type groupTopic struct{ group, topic string }

// Counts holds the totals of one group in one topic, for the time that this process was master.
type Counts struct {
	Group, Topic string
	// Checkpoints counts takes from a queue and changes of the invisible time.
	Checkpoints int64
	Acks        int64
	// Retries, Failures and Dropped count expired messages that were copied to the retry topic,
	// could not be copied, or were deleted or damaged.
	Retries, Failures, Dropped int64
	// FirstFailures is the part of Retries that were first deliveries, and were not put off for long.
	FirstFailures int64
	// ExtendedMs is the time of the last change of an invisible time.
	ExtendedMs int64
	// Unordered means that the last take was not ordered.
	Unordered bool
}

func (s *State) countsLocked(k lease.Key) *Counts {
	if m := s.master.Load(); m != nil {
		k.Group = m.Meta.StatsName(k.Group)
		k.Topic = m.Meta.StatsName(k.Topic)
	}
	c := s.counts[groupTopic{k.Group, k.Topic}]
	if c == nil {
		c = &Counts{Group: strings.Clone(k.Group), Topic: strings.Clone(k.Topic)}
		s.counts[groupTopic{c.Group, c.Topic}] = c
	}
	return c
}

// countLocked counts an operation that was applied to a queue with the given progress.
func (s *State) countLocked(op *lease.Op, before lease.Progress) {
	switch {
	case op.Kind == lease.Ack && before.Ordered: // It may repeat the offsets of earlier acks.
		s.countsLocked(op.Key).Acks += before.InFlight - s.table.Progress(op.Key).InFlight
	case op.Kind == lease.Ack:
		s.countsLocked(op.Key).Acks += op.Offsets.Len()
	case len(op.Offsets) > 0 && op.Deadline > lease.AckedEarly+1:
		c := s.countsLocked(op.Key)
		c.Checkpoints++
		if op.Kind == lease.Take || op.Kind == lease.TakeOrdered || op.Kind == lease.TakeByKey {
			c.Unordered = op.Kind == lease.Take
		}
		changesDeadline := op.Kind == lease.Extend || op.Kind == lease.Suspend
		if m := s.master.Load(); m != nil && changesDeadline {
			c.ExtendedMs = m.Clock.NowMs()
		}
	}
}

// Counts returns the totals of all groups and topics.
func (s *Service) Counts() []Counts {
	all := map[groupTopic]Counts{} // A row that is deleted and created again can come twice.
	for k, c := range longlock.Walk(&s.State.mu, &s.State.counts) {
		all[k] = *c
	}
	return slices.Collect(maps.Values(all))
}

// Gauges describes the present load. A replica knows only InFlight.
type Gauges struct {
	InFlight int64
	// Overdue counts the expired messages that await their retry copy, the oldest for OverdueMs.
	Overdue, OverdueMs int64
	UnconfirmedTakes   int64
	Waiting            int64
}

// Gauges returns the present load.
func (s *Service) Gauges() Gauges {
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	g := Gauges{InFlight: s.State.table.Len()}
	if m := s.State.master.Load(); m != nil {
		now := m.now()
		g.Overdue = int64(m.table.CountExpired(now))
		g.OverdueMs = now - min(now, m.table.NextDeadline())
		g.UnconfirmedTakes = int64(m.planner.Pending())
		g.Waiting = int64(m.polls.Len())
	}
	return g
}

// ReviveTimes returns the durations of the reviver's rounds in ms.
func (s *Service) ReviveTimes() stats.Histogram {
	return s.reviveTimes.Snapshot()[stats.DurationClass{Status: "success"}]
}

// Progress implements kind.Service.Progress. It adds the leases.
func (s *Service) Progress(group, topic string, rows []kind.Position) []kind.Position {
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	for i := range rows {
		p := &rows[i]
		k := lease.Key{Group: group, Topic: topic, QueueID: p.QueueID}
		leases := s.State.table.Progress(k)
		p.Leased = leases.InFlight
		p.OldestLease = s.State.table.Oldest(k)
		p.Popped = leases.Cursor
		p.AskedBelow = s.State.master.Load().askedBelowLocked(k, leases, p.OldestLease)
		if !leases.Ordered { // The offset of an ordered queue stays before its leases.
			p.PassedLeases = p.Leased
		}
	}
	return rows
}

// OldestLease returns the first offset that a group has popped and not acknowledged, or math.MaxInt64.
func (s *State) OldestLease(group, topic string, queueID int32) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := lease.Key{Group: group, Topic: topic, QueueID: queueID}
	if s.table.Progress(k).InFlight == 0 {
		return math.MaxInt64
	}
	return s.table.Oldest(k)
}

// Delivery describes one message of a group that pops.
type Delivery struct {
	// Leased is set while a consumer has the message, until UntilMs on the wall clock.
	Leased                bool
	UntilMs, Redeliveries int64
	// Acknowledged is set for a message that has been settled ahead of the group's offset.
	Acknowledged bool
	// Behind is nil unless the message waits for an earlier one of its key, whose offset it then holds.
	Behind *int64
	// QueueFull is set if the message is not read yet, because its queue waits at lease.MaxWaiting.
	QueueFull bool
}

// Delivery returns the state of the message at an offset.
func (s *Service) Delivery(group, topic string, queueID int32, offset int64) Delivery {
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	k := lease.Key{Group: group, Topic: topic, QueueID: queueID}
	if head, waits := s.State.table.HeadBefore(k, offset); waits {
		return Delivery{Behind: &head}
	}
	if p := s.State.table.Progress(k); isFull(p) && offset >= p.Cursor {
		return Delivery{QueueFull: true}
	}
	l, leased, settled := s.State.table.At(k, offset)
	if !leased {
		return Delivery{Acknowledged: settled}
	}
	return Delivery{Leased: true, UntilMs: s.State.table.WallTime(l.Deadline), Redeliveries: l.Redeliveries}
}

// Leased returns the offsets that a group has popped from a queue and not acknowledged, and the offset
// of its next pop, which is negative before the first.
func (s *State) Leased(k brokerapi.GroupQueue) (offsets []int64, cursor int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.table.Leases(lease.Key(k)) {
		if l.Deadline != lease.AckedEarly {
			offsets = append(offsets, l.Offset)
		}
	}
	return offsets, s.table.Progress(lease.Key(k)).Cursor
}
