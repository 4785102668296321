// Package receipt encodes the receipt handles of popped messages and names POP's retry topics.
//
// Java: ExtraInfoUtil, KeyBuilder.
package receipt

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/message"
)

// OrderedQueue is the revive queue id that marks the handles of an ordered pop.
const OrderedQueue = 999

// StaleRemark is the remark of a successful CHANGE_MESSAGE_INVISIBLETIME that changed nothing.
const StaleRemark = "the lease has already ended"

// Expired begins the refusal of a late ack. Java: AbstractProcessor of the proxy.
const Expired = "receipt handle is expired"

// Source says which topic holds a popped message.
type Source uint8

// The sources. Their values appear in handles.
const (
	Original Source = iota // the topic itself
	RetryV1                // %RETRY%group_topic
	RetryV2                // %RETRY%group+topic
)

// Topic returns the name of the source for a group that consumes a topic.
func (s Source) Topic(group, topic string) string {
	switch s {
	case RetryV1:
		return message.RetryPrefix + group + "_" + topic
	case RetryV2:
		return message.RetryPrefix + group + "+" + topic
	}
	return topic
}

// SplitTopic is the inverse of Source.Topic. It needs the group, because both names may contain "_".
func SplitTopic(group, name string) (Source, string) {
	if rest, ok := strings.CutPrefix(name, message.RetryPrefix); ok {
		if rest, ok = strings.CutPrefix(rest, group); ok && len(rest) > 1 {
			switch rest[0] {
			case '_':
				return RetryV1, rest[1:]
			case '+':
				return RetryV2, rest[1:]
			}
		}
	}
	return Original, name
}

// Handle identifies one delivery of a message. Clients know it as POP_CK or extraInfo.
type Handle struct {
	// StartOffset is the first offset that the pop took from the queue.
	StartOffset int64
	PopTimeMs   int64
	InvisibleMs int64
	ReviveQueue int32
	Source      Source
	BrokerName  string
	QueueID     int32
	// Offset is -1 if the text has only seven fields.
	Offset int64
}

// Ordered reports whether the handle is from an ordered pop.
func (h Handle) Ordered() bool { return h.ReviveQueue == OrderedQueue }

// String returns the eight fields, separated by spaces.
func (h Handle) String() string {
	return fmt.Sprintf("%d %d %d %d %d %s %d %d",
		h.StartOffset, h.PopTimeMs, h.InvisibleMs, h.ReviveQueue, h.Source, h.BrokerName, h.QueueID, h.Offset)
}

// Parse reads a handle and ignores fields after the eighth. BrokerName aliases text.
func Parse(text string) (Handle, error) { return parse(text, allFields) }

// ParseLease is Parse for a request that names its queue and offset beside the handle. Only the
// fields up to ReviveQueue must be there, and the others must not be used.
func ParseLease(text string) (Handle, error) { return parse(text, leaseFields) }

const leaseFields, allFields = 4, 8

func parse(text string, needed int) (Handle, error) {
	p := parser{rest: text}
	h := Handle{
		StartOffset: p.number(math.MinInt64, math.MaxInt64),
		PopTimeMs:   p.number(math.MinInt64, math.MaxInt64),
		InvisibleMs: p.number(math.MinInt64, math.MaxInt64),
		ReviveQueue: int32(p.number(math.MinInt32, math.MaxInt32)),
		Source:      Source(p.number(int64(Original), int64(RetryV2))),
		BrokerName:  p.field(),
		QueueID:     int32(p.number(math.MinInt32, math.MaxInt32)),
		Offset:      -1,
	}
	if p.rest != "" {
		h.Offset = p.number(math.MinInt64, math.MaxInt64)
	}
	if p.firstBad > 0 && p.firstBad <= needed {
		return Handle{}, fmt.Errorf("field %d of the receipt handle %.200q is missing or malformed", p.firstBad, text)
	}
	return h, nil
}

type parser struct {
	rest            string
	count, firstBad int
}

func (p *parser) field() (field string) {
	field, p.rest, _ = strings.Cut(p.rest, " ")
	p.count++
	return field
}

func (p *parser) number(low, high int64) int64 {
	n, err := strconv.ParseInt(p.field(), 10, 64)
	invalid := err != nil || n < low || n > high
	if invalid && p.firstBad == 0 {
		p.firstBad = p.count
	}
	return n
}
