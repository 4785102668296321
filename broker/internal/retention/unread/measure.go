package unread

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/retention/waiting"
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
	bytes     int64 // Of the charged messages.
}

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
	backlogs := s.backlogs()
	byTopic := map[string][]*measured{}
	var all []*measured
	for _, topic := range slices.Sorted(maps.Keys(backlogs)) {
		a := s.accountOf(topic)
		queues := map[*queue.Queue]*charge{}
		for _, b := range backlogs[topic] {
			queues[b.Queue] = s.chargeOf(a, b.Queue)
			m, err := s.measureQueue(ctx, b, queues[b.Queue])
			if err != nil {
				return err
			}
			byTopic[topic] = append(byTopic[topic], m)
		}
		if a.inherited {
			s.limitInherited(byTopic[topic])
		}
		a.queues = queues
		a.inherited = false
		a.measuredAt = at
		all = append(all, byTopic[topic]...)
	}
	s.limitLetters(all)
	err := s.chargeBacklogs(t, all)
	s.publish(byTopic, before)
	return err
}

// chargeOf returns the charge of a queue, which may be new to its account.
func (s *Service) chargeOf(a *account, q *queue.Queue) *charge {
	if c := a.queues[q]; c != nil {
		return c
	}
	c := &charge{from: s.Tables.KeepFrom(q.Topic, q.ID), end: q.Max()}
	_, copied := s.Copies.Span(q.Topic, q.ID, q.Min()-1)
	if rocketmq.IsGroupTopic(q.Topic) && !a.inherited && copied == 0 {
		c.from, _ = q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= a.measuredAt, nil }) // 0 keeps all.
	}
	return c
}

// release takes the oldest n charged messages out of the charge.
func (m *measured) release(n int64) {
	if n = min(n, m.end-m.charge.from); n > 0 {
		bytes := m.bytes / (m.end - m.charge.from) * n
		m.bytes -= bytes
		m.charge.from += n
		m.uncharged.to += n
		m.uncharged.bytes += bytes
	}
}

func sumBytes(list []*measured) (bytes int64) {
	for _, m := range list {
		bytes += m.bytes
	}
	return bytes
}

// limitInherited handles a backlog that arose just before a term ended. No sends can take half of the whole
// disk, and a quarter covers their share.
func (s *Service) limitInherited(list []*measured) {
	bytes := sumBytes(list)
	if disk, _, err := s.LogCapacity(); err == nil && 0 < disk && disk/2 < bytes {
		for _, m := range list {
			m.release(int64(float64(m.end-m.charge.from) * float64(bytes-disk/4) / float64(bytes)))
		}
	}
}

// limitLetters lets each new retry or dead letter displace the oldest of its queue, beyond the ceiling.
func (s *Service) limitLetters(all []*measured) {
	isFull := sumBytes(all) > ceiling(s.Pins.Capacity())
	for _, m := range all {
		if isFull && rocketmq.IsGroupTopic(m.Topic) {
			m.release(m.end - m.charge.end)
		}
		m.charge.end = m.end
	}
}

func (s *Service) updateShare() { s.share.Store(share(s.Pins.Capacity(), s.OtherPins())) }

func (s *Service) measureQueue(ctx context.Context, b backlog, c *charge) (*measured, error) {
	low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet cannot be kept.
	m := &measured{backlog: b, charge: c, end: b.Max()}
	m.from = min(max(b.from, low), m.end)
	c.from = min(max(c.from, m.from), m.end)
	first := m.from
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
	m.bytes = size(c.from, m.end, &c.charged)
	return m, err
}

// chargeBacklogs charges as much as fits of what has become owed without a send, and logs where that begins.
func (s *Service) chargeBacklogs(t *journal.Term, all []*measured) error {
	var stretches []stretch
	var left int64
	for _, m := range all {
		stretches = append(stretches, m.uncharged)
	}
	offsets := cut(stretches, s.share.Load(), sumBytes(all))
	changes := map[*body.TopicConfig][]state.Change{}
	for i, m := range all {
		old := s.Tables.KeepFrom(m.Topic, m.ID)
		next := offsets[i]
		switch {
		case next == m.from:
			next = 0
		case old > 0 && old == m.uncharged.to: // It moves again only when all fits, so that few records are needed.
			next = old
			offsets[i] = old
		default:
			left += next - m.from
		}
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
