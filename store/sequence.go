package store

import (
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// sequence follows the queue offsets of the records that recovery reads, because no checksum covers
// them. It maps each queue to the offset that its next record must have.
type sequence map[queueName]int64

type queueName struct {
	topic string
	id    int32
}

// follows reports whether a record continues its queue. It knows nothing before the first record
// of a queue, or after the deletion of a topic, and then reports true.
func (s sequence) follows(v *message.View) bool {
	if string(v.Topic()) == state.Topic {
		_ = state.Each(v.Body(), func(c state.Change) error { // Dispatch reports a bad record.
			if c.Kind == state.KindTopicDelete || c.Kind == state.KindDeletedBefore {
				clear(s)
			}
			return nil
		})
		return true
	}
	if !isQueued(v) {
		return true
	}
	name, props := queueName{string(v.Topic()), v.QueueID()}, keyProps(v.Properties())
	next, known := s[name]
	s[name] = v.QueueOffset() + batchSize(v, &props)
	return !known || next == v.QueueOffset()
}
