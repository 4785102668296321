package adminclient

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// NewTopic returns a topic with the defaults of mqadmin updateTopic, for one broker group.
func NewTopic(name string) body.TopicConfig {
	const queues = 8
	return body.TopicConfig{
		TopicName: name, ReadQueueNums: queues, WriteQueueNums: queues, Perm: rocketmq.PermReadWrite,
		TopicFilterType: "SINGLE_TAG",
	}
}

// FirstOffsets returns the queues that a change of a topic opens on this broker group, and in which
// a subscription has no offset. Most consumers would start at their end, and miss what is sent
// before they find them.
func (s *Settings) FirstOffsets(sub Subscription, want body.TopicConfig) (offsets []FirstOffset) {
	have, _ := s.Topic(sub.Topic)
	for id := range want.ReadQueueNums {
		becomesWritable := id >= have.WriteQueueNums && id < want.WriteQueueNums
		opens := id >= have.ReadQueueNums || becomesWritable
		if _, has := s.Offsets[sub][id]; opens && !has {
			offsets = append(offsets, FirstOffset{Subscription: sub, QueueID: id})
		}
	}
	return offsets
}

// Placeholder returns a topic without queues and permission. A tool that creates a topic on several
// broker groups first gives each of them this, so that after an interruption it can tell where the
// topic belongs, and that nobody has used it there.
func Placeholder(t body.TopicConfig) body.TopicConfig {
	t.ReadQueueNums = 0
	t.WriteQueueNums = 0
	t.Perm = 0
	t.Attributes = AttributeChanges(nil, t.Attributes)
	return t
}

// IsPlaceholder reports whether a topic has neither queues nor a permission.
func IsPlaceholder(t body.TopicConfig) bool {
	return t.ReadQueueNums == 0 && t.WriteQueueNums == 0 && t.Perm == 0
}

// Places reports whether the group has more of a topic than a placeholder, or than WriteSettings
// gives it before it opens.
func (s *Settings) Places(topic string) bool {
	t, _ := s.Topic(topic)
	return t.WriteQueueNums > 0 || t.Perm != 0
}
