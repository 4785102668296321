package unread

import (
	"cmp"
	"context"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// measured is a backlog with its sizes.
type measured struct {
	backlog
	charge    *charge
	uncharged stretch
	end       int64
	// These are the sizes of the charged messages that are owed, and of those that only a grace keeps.
	bytes, released int64
}

// owedFrom returns the first charged message that is owed.
func (m *measured) owedFrom() int64 { return max(m.from, m.charge.from) }

// measure brings the accounts up to date.
func (s *Service) measure(ctx context.Context, t *journal.Term) error {
	s.measuring.Lock()
	defer s.measuring.Unlock()
	s.updateShare()
	before := map[string]int64{}
	for _, topic := range s.keptTopics() {
		before[topic] = s.accountOf(topic).bytes.Load()
	}
	if s.total.Load() > 0 { // The admitted messages must be in their queues.
		s.Journal.AwaitApplied(ctx, s.Copies.CommitLog.Appended())
	}
	at := s.Store.Dispatched()
	charges := map[*queue.Queue]*charge{}
	var all []*measured
	for _, b := range s.backlogs() {
		charges[b.Queue] = s.chargeOf(b)
		m, err := s.measureQueue(ctx, *b, charges[b.Queue])
		if err != nil {
			return err
		}
		all = append(all, m)
	}
	s.charges = charges
	s.measuredAt = at
	limit(all, s.Pins.Capacity(), s.OtherPins())
	err := s.chargeBacklogs(t, all)
	s.publish(all, before)
	return err
}

// chargeOf returns the charge of a queue, which may not have been kept so far.
func (s *Service) chargeOf(b *backlog) *charge {
	if c := s.charges[b.Queue]; c != nil && c.end <= b.Max() {
		return c
	}
	c := &charge{from: s.Tables.KeepFrom(b.Topic, b.ID), end: b.Max()}
	_, copied := s.Copies.Span(b.Topic, b.ID, b.Min()-1)
	if rocketmq.IsGroupTopic(b.Topic) && s.measuredAt > 0 && copied == 0 && !b.hasKeptOffsets {
		c.from, _ = b.Search(func(u queue.Unit) (bool, error) { return u.Phy >= s.measuredAt, nil }) // 0 keeps all.
	}
	return c
}

// uncharge takes up to n of the oldest charged messages below an offset out of the charge, and so out of size.
func (m *measured) uncharge(n, below int64, size *int64) {
	if n = min(n, below-m.charge.from); n > 0 {
		bytes := *size / (below - m.charge.from) * n
		*size -= bytes
		m.charge.from += n
		m.uncharged.to += n
		m.uncharged.bytes += bytes
	}
}

func sumBytes(list []*measured) (owed, released int64) {
	for _, m := range list {
		owed += m.bytes
		released += m.released
	}
	return owed, released
}

// limit bounds the messages that nothing can refuse. Beyond the ceiling, each new retry or dead letter displaces
// the oldest of its queue, unless that is within its equal part of a share. Beyond the room for graces, the largest
// lose their oldest messages.
func limit(all []*measured, capacity, otherPins int64) {
	owed, _ := sumBytes(all)
	room := graceRoom(capacity, otherPins+owed)
	lacksLetters := func(m *measured) bool { return m.bytes == 0 || !rocketmq.IsGroupTopic(m.Topic) }
	letterQueues := int64(len(slices.DeleteFunc(slices.Clone(all), lacksLetters)))
	bySize := slices.SortedStableFunc(slices.Values(all), func(a, b *measured) int {
		return cmp.Compare(a.released, b.released)
	})
	for i, m := range bySize {
		if part := room / int64(len(all)-i); m.released > part {
			excess := float64(m.released-part) / float64(m.released)
			m.uncharge(int64(math.Ceil(excess*float64(m.from-m.charge.from))), m.from, &m.released)
			m.uncharged = stretch{from: m.charge.from, to: m.charge.from} // Only what is owed is charged again.
		}
		room = max(room-m.released, 0)
		if owed > ceiling(capacity) && !lacksLetters(m) && m.bytes > share(capacity, otherPins)/letterQueues {
			m.uncharge(m.end-m.charge.end, m.end, &m.bytes)
		}
		m.charge.end = m.end
	}
}

func (s *Service) updateShare() {
	capacity := s.Pins.Capacity()
	s.lacksCapacity.Store(capacity == 0)
	s.share.Store(share(capacity, s.OtherPins()))
	s.equalPart.Store(max(s.share.Load()/int64(max(len(s.keptTopics()), 1)), 1))
}

func (s *Service) measureQueue(ctx context.Context, b backlog, c *charge) (*measured, error) {
	low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet cannot be kept.
	m := &measured{backlog: b, charge: c, end: b.Max()}
	m.from = min(max(b.from, low), m.end)
	if b.hasKeptOffsets { // It also keeps what a command has hidden.
		low = min(low, b.Min(), s.Copies.Next(b.Topic, b.ID, 0))
	}
	m.kept = min(max(b.kept, low), m.from)
	c.from = min(max(c.from, m.kept), m.end)
	first := min(m.from, c.from)
	var err error
	if first < c.from {
		first, err = s.Copies.FirstKeepable(b.Queue, first)
		first = min(first, c.from)
	}
	size := func(from, to int64, meter *waiting.Meter) int64 {
		w := waiting.Queue{Queue: b.Queue, Ranges: []waiting.Range{{From: from, To: to}}, Unread: true}
		bytes, failure := s.Copies.Measure(ctx, w, meter)
		err = cmp.Or(err, failure, ctx.Err())
		return bytes
	}
	m.uncharged = stretch{first, c.from, size(first, c.from, &c.uncharged)}
	m.released = size(c.from, m.owedFrom(), &c.released)
	m.bytes = size(m.owedFrom(), m.end, &c.charged)
	return m, err
}

// chargeBacklogs charges as much as fits of what has become owed without a send, and logs where that begins.
func (s *Service) chargeBacklogs(t *journal.Term, all []*measured) error {
	var stretches []stretch
	var left int64
	for _, m := range all {
		stretches = append(stretches, m.uncharged)
	}
	owed, _ := sumBytes(all)
	offsets := cut(stretches, s.share.Load(), owed)
	changes := map[*body.TopicConfig][]state.Change{}
	for i, m := range all {
		old := s.Tables.KeepFrom(m.Topic, m.ID)
		next := offsets[i]
		switch {
		case next == m.kept:
			next = 0
		case m.charge.isCut && old == m.uncharged.to && next > m.from: // It moves again only when all fits.
			next = old
			offsets[i] = old
		default:
			left += next - m.kept
		}
		m.charge.isCut = next > 0
		if config := s.Meta.Topic(m.Topic); next != old && config != nil {
			changes[config] = append(changes[config], state.KeepFromPut(m.Topic, m.ID, next))
		}
	}
	if len(changes) > 0 {
		if skipped, err := s.Meta.CommitWhileCurrent(t, changes); err != nil || skipped > 0 {
			return err
		}
	}
	if left > 0 {
		s.Log.Warn("keep.unread cannot hold all of a backlog, so its oldest messages expire as usual",
			zap.Int64("messages", left))
	}
	for i, m := range all {
		if u := m.uncharged; offsets[i] < u.to {
			m.bytes += u.bytes / (u.to - u.from) * (u.to - offsets[i])
			m.charge.from = offsets[i]
		}
	}
	return nil
}
