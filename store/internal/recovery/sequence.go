package recovery

import (
	"bytes"
	"maps"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// sequence predicts the queue offsets of the records that recovery reads after a power loss,
// because no checksum covers them.
type sequence struct {
	from    int64      // Records below this log offset are in queues.
	queues  *queue.Set // It is nil if the queues cannot be trusted.
	next    map[queueName]int64
	deleted map[string]bool // These topics have been deleted at or above from.
}

type queueName struct {
	topic string
	id    int32
}

// unpredictable is the next offset of a queue of which nothing is known.
const unpredictable = -1

// newSequence cuts the queues back to the part that the plan trusts, as the rebuild would.
func newSequence(plan recoveryPlan, queues *queue.Set) (*sequence, error) {
	s := &sequence{from: plan.queues, next: map[queueName]int64{}, deleted: map[string]bool{}}
	if plan.reset || !plan.powerLoss {
		return s, nil
	}
	s.queues = queues
	return s, queues.Truncate(plan.queues)
}

// expect returns the queue offset that a record should have, or a negative number if that is not
// known. It must see the records in order.
func (s *sequence) expect(at int64, v *message.View) int64 {
	switch {
	case at < s.from || !units.IsQueued(v):
		return unpredictable
	case bytes.HasPrefix(v.Topic(), []byte(rocketmq.LMQPrefix)): // An LMQ starts over without a record that says so.
		return unpredictable
	case string(v.Topic()) == state.Topic:
		_ = state.EachDeletion(v.Body(), s.forget) // Dispatch reports a bad record.
		return unpredictable
	}
	name := queueName{string(v.Topic()), v.QueueID()}
	props := units.PropsOf(v.Properties())
	expected, seen := s.next[name]
	if !seen {
		expected = s.stored(name)
	}
	s.next[name] = v.QueueOffset() + units.Count(v, &props)
	if expected != unpredictable && expected != v.QueueOffset() {
		s.next[name] = unpredictable // This record or the previous one is damaged.
	}
	return expected
}

func (s *sequence) stored(name queueName) int64 {
	if s.queues != nil && !s.deleted[name.topic] {
		if q := s.queues.Get(name.topic, name.id); q != nil {
			return q.Max()
		}
	}
	return unpredictable
}

func (s *sequence) forget(topic string) {
	s.deleted[strings.Clone(topic)] = true
	maps.DeleteFunc(s.next, func(name queueName, _ int64) bool { return name.topic == topic })
}
