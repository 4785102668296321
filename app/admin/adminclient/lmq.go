package adminclient

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// A light message queue (LMQ) is read like a topic, but stores nothing: its records are those of a
// parent topic. It therefore has the parent's route and index, and one queue on each broker, and its
// offsets stand in a property of the records.

// OffsetIn returns the offset of a record in the topic or the LMQ from which it was read.
func OffsetIn(record *message.View, topic string) int64 {
	if offset := rocketmq.OffsetInLMQ(record, topic); offset >= 0 {
		return offset
	}
	return record.QueueOffset()
}

// StoredIn returns the topic that has the records of a name: the parent for an LMQ, and otherwise
// the name itself.
func StoredIn(name, parent string) string {
	if rocketmq.IsLMQ(name) {
		return parent
	}
	return name
}

// ListedLMQs returns the LMQs in a value of the property INNER_MULTI_DISPATCH, which a client can set
// to any names.
func ListedLMQs(list string) []string {
	return slices.DeleteFunc(strings.Split(list, ","), func(name string) bool { return !rocketmq.IsLMQ(name) })
}

// CanExist reports whether a topic can have the queue's id, which may come from its parent's route.
func (q Queue) CanExist() bool { return q.QueueID == 0 || !rocketmq.IsLMQ(q.Topic) }
