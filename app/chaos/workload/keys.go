package workload

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// This file holds the consumer groups that order by key, and the check of each key's order.

const (
	// keysPerQueue is the number of sharding keys in each queue of a Sharded flow.
	keysPerQueue = 3
	// switchPause is the mean time for which Switching keeps one kind of order.
	switchPause = 2 * time.Second
)

func (c Consumer) ordersByKey() bool { return c == Keyed || c == Switching }

// shardingKey returns the key of a message of a Sharded flow. Each key stays in one queue.
func (m *Message) shardingKey() int { return m.Number % int(m.Flow.Queues*keysPerQueue) }

// troublesome reports whether the consumers of a Sharded flow fail on the message at first.
func (m *Message) troublesome() bool { return m.Number%7 == 3 }

func orderBy(value string) map[string]string { return map[string]string{"+" + schema.OrderBy: value} }

// keepSwitching changes the order of Switching. A change that fails does no harm.
func (w *Workload) keepSwitching() {
	for turn := 0; clock.Pause(w.producing, w.about(switchPause)); turn++ {
		addr := w.cfg.Target()
		group := newGroup(string(Switching), orderBy([]string{"queue", "key"}[turn%2]))
		w.record(addr, func() error { return w.cfg.Client.PutGroup(w.running, addr, group) })
	}
}

// settleByKey acknowledges the messages of each key up to its first failure. A batch of Switching
// may be ordered by queue. Its messages can then come back with an earlier one.
func (p *popper) settleByKey(leases []lease) {
	failed := map[int]bool{}
	for _, l := range leases {
		key := l.message.shardingKey()
		binding := p.consumer == Keyed || len(failed) == 0
		if failed[key] || p.failsOn(l) || !p.ack(l, binding) {
			failed[key] = true
		}
	}
}

// failsOn reports whether the consumer fails on a delivery. Keyed goes on failing until another key
// has passed the message, so a broker that holds up the whole queue breaks the promise Delivered.
func (p *popper) failsOn(l lease) (fails bool) {
	m := l.message
	if !m.troublesome() || l.earlier == 0 {
		return m.troublesome()
	}
	if p.consumer != Keyed || p.w.rewinds.Load() > 0 { // After a loss, no later message may exist.
		return false
	}
	p.w.Inspect(func(*History) {
		queues := int(m.Flow.Queues)
		later := p.flowLog.Messages[max(0, m.Number+1-p.flowLog.forgotten):]
		passed := slices.ContainsFunc(later, func(other *Message) bool {
			return other.Queue() == m.Queue() && len(other.deliveriesTo(Keyed)) > 0
		})
		if !passed && len(later) >= queues {
			_, fails = later[queues-1].Acknowledgement()
		}
	})
	return fails
}

// checkKeys compares each delivery with the copy that precedes it among those with its key.
func (c *checker) checkKeys(l *FlowLog, consumer Consumer) {
	type stored struct {
		message *Message
		Place
	}
	copies := map[int][]stored{}
	for _, m := range l.Messages {
		for _, p := range m.places(l) {
			copies[m.shardingKey()] = append(copies[m.shardingKey()], stored{m, p})
		}
	}
	for _, m := range l.Messages {
		for _, d := range m.deliveriesTo(consumer) {
			var former stored
			for _, s := range copies[m.shardingKey()] {
				nearer := former.message == nil || s.Offset > former.Offset
				if s.Offset < d.Offset && nearer {
					former = s
				}
			}
			if former.message != nil {
				c.checkFollows(former.message, former.Place, m, d)
			}
		}
	}
}

// checkFollows requires that the consumer has sent an ack for the former copy before it got d. Only
// an order by queue may put both into one reply.
func (c *checker) checkFollows(former *Message, at Place, m *Message, d *Delivery) {
	allows := func(e *Delivery) bool {
		acknowledged := !e.consumedAt.IsZero() && !e.consumedAt.After(d.End)
		sameReply := d.Consumer == Switching && e.Span == d.Span && e.rank < d.rank
		mayPrecede := acknowledged || sameReply
		return e.Place == at && mayPrecede
	}
	missed := slices.ContainsFunc(c.account, func(miss Miss) bool { return miss.holds(d.Consumer, at) })
	if !missed && c.broken(KeyWaits, !slices.ContainsFunc(former.deliveriesTo(d.Consumer), allows)) {
		b := shownBy(KeyWaits, former, d)
		if m.Created.Before(b.Span.Begin) {
			b.Span.Begin = m.Created
		}
		c.add(b, "%s gets %s at offset %d %v, in spite of", d.Consumer, m.Name(), d.Offset, d.Request)
	}
}
