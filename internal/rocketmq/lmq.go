package rocketmq

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/message"
)

// LiteQueuePrefix begins the name of a lite topic's queue, which goes on with "parent$name".
const LiteQueuePrefix = LMQPrefix + "$"

// IsLMQ reports whether a name is that of a light message queue, which may be a lite topic's.
func IsLMQ(name string) bool { return strings.HasPrefix(name, LMQPrefix) }

// LiteQueue returns the name of a lite topic's queue.
func LiteQueue(parent, name string) string { return LiteQueuePrefix + parent + "$" + name }

// SplitLiteQueue reverses LiteQueue. It reports false for the name of any other queue.
func SplitLiteQueue(queue string) (parent, name string, ok bool) {
	rest, ok := strings.CutPrefix(queue, LiteQueuePrefix)
	parent, name, _ = strings.Cut(rest, "$")
	if !ok || parent == "" || name == "" || strings.Contains(name, "$") {
		return "", "", false
	}
	return parent, name, true
}

// FeedsLMQs reports whether the records of a topic enter the LMQs that they name. Retries, dead
// letters and messages that wait for their time or their commit do not.
func FeedsLMQs(topic string) bool { return !IsGroupTopic(topic) && !TopicIs(topic, NoSends) }

// EachListed calls f for the items of a value of message.PropMultiDispatch. As in Java, commas at
// its end do not count.
func EachListed(list []byte, f func(item []byte)) {
	for list = bytes.TrimRight(list, ","); len(list) > 0; {
		var item []byte
		item, list, _ = bytes.Cut(list, []byte{','})
		f(item)
	}
}

// MayNameLMQs is false for most texts that have neither message.PropMultiDispatch nor PropLiteTopic. It
// looks for a letter of both names that the usual properties lack, at a fraction of the cost of a search.
func MayNameLMQs(props message.Props) bool { return bytes.IndexByte(props, 'P') >= 0 }

// maxOffsetBits is the width of the offsets that a queue of the store can have. The offsets in a
// record are text, which may name any number.
const maxOffsetBits = 58

// EachLMQ calls f for the LMQs that a stored record names, with its offset in each. A record of a
// topic that is itself an LMQ is in that one too. The name is borrowed, and may be repeated.
func EachLMQ(v *message.View, f func(name []byte, offset int64)) {
	if topic := v.Topic(); bytes.HasPrefix(topic, []byte(LMQPrefix)) && v.QueueID() == 0 {
		f(topic, v.QueueOffset())
	}
	props := v.Properties()
	// This runs for every stored record, so the cheapest test comes first.
	if !MayNameLMQs(props) || !bytes.Contains(props, []byte(PropMultiOffsets)) || !FeedsLMQs(string(v.Topic())) {
		return
	}
	offsets := props.Lookup(PropMultiOffsets)
	EachListed(props.Lookup(message.PropMultiDispatch), func(name []byte) {
		var text []byte
		text, offsets, _ = bytes.Cut(offsets, []byte{','})
		offset, err := strconv.ParseUint(string(text), 10, maxOffsetBits)
		if err == nil && bytes.HasPrefix(name, []byte(LMQPrefix)) {
			f(name, int64(offset))
		}
	})
}

// AppendWithoutQueues appends props to dst, without the names of the record's LMQs.
func AppendWithoutQueues(dst []byte, props message.Props) []byte {
	return props.Without(dst, func(name []byte) bool { return string(name) == message.PropMultiDispatch })
}

// AppendWithoutOffsets appends props to dst, without the record's offsets in its LMQs.
func AppendWithoutOffsets(dst []byte, props message.Props) []byte {
	return props.Without(dst, func(name []byte) bool { return string(name) == PropMultiOffsets })
}

// MQTTGroup is the consumer group with which rocketmq-mqtt pulls.
const MQTTGroup = SystemGroupPrefix + "LMQ_PULL"

// IsLMQGroup reports whether a consumer group exists without having been created.
func IsLMQGroup(name string) bool { return IsLMQ(name) || name == MQTTGroup }

// GoverningTopic returns the topic whose rules apply to a topic: its parent if it is the queue of a
// lite topic, and otherwise itself.
func GoverningTopic(topic string) string {
	if parent, _, ok := SplitLiteQueue(topic); ok {
		return parent
	}
	return topic
}

// OffsetInLMQ returns the offset of a stored record in one of its LMQs, or -1.
func OffsetInLMQ(v *message.View, queue string) int64 {
	found := int64(-1)
	EachLMQ(v, func(name []byte, offset int64) {
		if found < 0 && string(name) == queue {
			found = offset
		}
	})
	return found
}

// IllegalInName reports whether the name of a topic or a consumer group must not have a character.
func IllegalInName(r rune) bool { return IllegalInLiteName(r) && r != '%' && r != '|' }

// IllegalInLiteName reports whether the name of a lite topic must not have a character.
func IllegalInLiteName(r rune) bool {
	switch {
	case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return false
	}
	return r != '_' && r != '-'
}
