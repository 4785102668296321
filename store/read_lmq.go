package store

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// withoutHidden returns a filter for the LMQ q that also rejects the messages which cannot be read in
// their own topic. That costs a look at each record, so f is returned unchanged for a lite topic
// whose parent hides nothing.
func (s *Store) withoutHidden(p *Plan, q *queue.Queue, f Filter) Filter {
	if parent, _, lite := rocketmq.SplitLiteQueue(q.Topic); lite && !s.hidesMessages(parent) {
		return f
	}
	accepts := f.Props
	f.Props = func(props message.Props) bool {
		if s.isHidden(&p.view) {
			return false
		}
		return accepts == nil || accepts(props)
	}
	return f
}

func (s *Store) hidesMessages(topic string) bool {
	config, _ := s.State.Topic(topic)
	for id := int32(0); config != nil && id < max(config.ReadQueueNums, config.WriteQueueNums); id++ {
		if expired, emptied := s.State.Hidden(topic, id); expired > 0 || emptied > 0 {
			return true
		}
	}
	return false
}

// isHidden reports whether a record's topic was deleted since, or hides it.
func (s *Store) isHidden(v *message.View) bool {
	topic := string(v.Topic())
	if _, exists := s.State.Topic(topic); !exists {
		return !units.IsLight(s.State, topic)
	}
	expired, emptied := s.State.Hidden(topic, v.QueueID())
	return !s.State.Belongs(topic, v.PhyOffset()) || v.QueueOffset() < max(expired, emptied)
}
