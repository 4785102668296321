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
	Body          []byte // It is compressed if SysFlag says so.
	Flag, SysFlag int32
	Properties    message.Props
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

// NeedsBatch reports whether a copy must be sent as a batch of one. Only there does a broker take an empty body for
// every topic, add no id, get properties that are not UTF-8, and leave a message with a priority in its queue. But a
// batch can neither go to a retry topic nor wait for its time.
func (c *Content) NeedsBatch(topic string, keepsQueue bool, nowMs int64) bool {
	if c.IsDueAfter(nowMs) || message.IsRetryTopic(topic) {
		return false
	}
	wouldMove := keepsQueue && c.Properties.Lookup(PropPriority) != nil
	return len(c.Body) == 0 || c.Properties.Lookup(message.PropUniqueKey) == nil || !utf8.Valid(c.Properties) ||
		wouldMove
}

// IsDueAfter reports whether a copy has a time of delivery that is still to come.
func (c *Content) IsDueAfter(nowMs int64) bool {
	dueMs, _ := strconv.ParseInt(string(c.Properties.Lookup(message.PropTimerDeliverMs)), 10, 64)
	return dueMs > nowMs
}
