// Package copies is what the store knows of the copies that keep unread messages beyond their segment.
// broker/internal/kind/waiting makes and finds them.
package copies

import (
	"errors"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

const (
	// Topic holds the copies, in its queue 0.
	Topic = rocketmq.InternalPrefix + "waiting"
	// UnreadBit is set in the queue id of a copy that consumers read. It needs format level 6.
	UnreadBit = 1 << 30
)

// ErrLost means that a message was given up, and that its copy only holds its place.
var ErrLost = errors.New("the kept message is lost")

// Reader finds the copies of unread messages. Its views show each record as it was first stored, and
// alias the returned buffers. It is safe for concurrent use.
type Reader interface {
	// Span returns the longest row of copies that has an offset, or an empty range. It does not block.
	Span(topic string, queueID int32, offset int64) (from, to int64)
	// Next returns the first offset from a given one on that has a copy, or math.MaxInt64. It passes over
	// the rows that all readers have left behind. It does not block.
	Next(topic string, queueID int32, offset int64) int64
	// CopiedTopics returns the topics that have copies of unread or delayed messages. It does not
	// block.
	CopiedTopics() map[string]bool
	// ReadCopy reads the message at an offset within a Span.
	ReadCopy(topic string, queueID int32, offset int64, buf []byte, v *message.View) ([]byte, error)
	// FindCopy reads the unread or delayed message that was first stored at a log offset.
	FindCopy(phy int64, buf []byte, v *message.View) (_ []byte, found bool, _ error)
}

// Original points v at the unread or delayed message in the body of a record of Topic, if there is
// one.
func Original(body []byte, v *message.View) bool {
	r := codec.NewReader(body, ErrLost)
	topic := r.Text()
	id, _, _ := r.Int(), r.Int(), r.Int()
	isSearched := id&UnreadBit != 0 || topic == rocketmq.ScheduleTopic
	return isSearched && r.Err() == nil && v.Parse(r.Bytes(uint64(r.Len()))) == nil
}
