package rocketmq

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/castor-mq/castor/message"
)

const (
	// CompressionType has the bits of a system flag that name the codec of a compressed body.
	CompressionType = 0x700
	// SenderFlags has the bits of a system flag that describe a message's content.
	SenderFlags = message.FlagCompressed | CompressionType | message.FlagMultiTags
)

// Content is what a sender decides of a message, in the form in which a broker takes and stores it.
type Content struct {
	Body       []byte // It is compressed if SysFlag says so.
	Flag       int32  // The application's own, which no server reads.
	SysFlag    int32  // Only its SenderFlags belong to the content.
	Properties message.Props
}

// ContentOf returns the content of a record, which it aliases.
func ContentOf(v *message.View) Content {
	return Content{Body: v.Body(), Flag: v.Flag(), SysFlag: v.SysFlag(), Properties: v.Properties()}
}

// Of returns the copy of a stored message that a tool sends or saves. The body stays as it is, because a broker's
// limit applies to the stored form. The copy is never larger than the original, and may alias it.
func (c Copy) Of(stored Content) Content {
	stored.SysFlag &= SenderFlags
	stored.Properties = TrimProperties(c.Filter(stored.Properties))
	return stored
}

// TrimProperties removes the last separator of properties that have no room for it.
func TrimProperties(props message.Props) message.Props {
	if len(props) > message.MaxProperties {
		return bytes.TrimSuffix(props, []byte{message.PropSeparator})
	}
	return props
}

// NeedsBatch reports whether a copy must be sent as a batch of one. A broker stores the messages of
// a batch as they are, while it checks and completes a single message. keepsQueue says that the
// copy must land in the queue to which it is sent.
//
// Sending every copy as a batch would be simpler, but a batch can neither wait for its time nor go
// to a retry topic.
func (c *Content) NeedsBatch(topic string, keepsQueue bool, nowMs int64) bool {
	if c.IsDueAfter(nowMs) || message.IsRetryTopic(topic) {
		return false
	}
	switch {
	case len(c.Body) == 0:
		return true // Most topics refuse a single message without a body.
	case c.Properties.Lookup(message.PropUniqueKey) == nil:
		return true // A single message would get an id that its original does not have.
	case !utf8.Valid(c.Properties):
		return true // A single message has its properties in the header, which carries only text.
	case c.Properties.Lookup(PropPriority) != nil:
		return keepsQueue // A single message would be moved to the queue of its priority.
	}
	return false
}

// IsDueAfter reports whether a copy has a time of delivery that is still to come.
func (c *Content) IsDueAfter(nowMs int64) bool {
	dueMs, _ := strconv.ParseInt(string(c.Properties.Lookup(message.PropTimerDeliverMs)), 10, 64)
	return dueMs > nowMs
}
