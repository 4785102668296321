package convert

import (
	"crypto/md5"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/header"
)

// Delivery is a stored message on its way to a consumer.
type Delivery struct {
	Record message.View
	// Handle is empty for a message that is not leased.
	Handle string
	// Retries counts the earlier deliveries.
	Retries int32
	// OffsetDelta turns the record's queue offset into the logical one of a static topic, or into
	// that of a lite topic.
	OffsetDelta int64
}

// ParseRecords splits the body of a pull or a pop. The deliveries alias data.
func ParseRecords(data []byte) (list []Delivery, _ error) {
	for len(data) > 0 {
		var d Delivery
		if err := d.Record.Parse(data); err != nil {
			return nil, fmt.Errorf("the broker has sent a malformed message: %w", err)
		}
		d.Retries = d.Record.ReconsumeTimes()
		list = append(list, d)
		data = data[d.Record.Size():]
	}
	return list, nil
}

// ParsePop returns the messages of a pop with their receipt handles. A handle is that of the
// remoting protocol followed by the CommitLog offset, so every proxy can use it.
func ParsePop(h *header.PopMessageResponse, data []byte, broker, group string) ([]Delivery, error) {
	list, err := ParseRecords(data)
	for i := range list {
		d := &list[i]
		v := &d.Record
		handle := Handle{LogOffset: v.PhyOffset(), Handle: receipt.Handle{
			StartOffset: v.QueueOffset(), PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid,
			BrokerName: broker, QueueID: v.QueueID(), Offset: v.QueueOffset(),
		}}
		handle.Source, _ = receipt.SplitTopic(group, string(v.Topic()))
		// A retry has its original topic and a handle. Any other handle was stored with the message.
		if text, ok := v.Properties().Get(message.PropPopCK); ok {
			if retry, err := receipt.Parse(text); err == nil && retry.PopTimeMs == h.PopTime {
				handle.Source = retry.Source
			}
		}
		d.Handle = handle.String()
		if handle.Ordered() || handle.Broadcast() {
			d.Retries = orderedRetries(h.OrderCountInfo, v)
		}
	}
	return list, err
}

// orderedRetries finds a message's entry in orderCountInfo, such as "0 qo3%120 2".
func orderedRetries(info string, v *message.View) int32 {
	_, rest, _ := strings.Cut(info, fmt.Sprintf(" qo%d%%%d ", v.QueueID(), v.QueueOffset()))
	count, _, _ := strings.Cut(rest, ";")
	n, _ := strconv.ParseInt(count, 10, 32) // A first delivery has no entry.
	return int32(n)
}

// MessageID returns the id by which clients know a message.
func MessageID(v *message.View) string {
	if id := v.Properties().Lookup(message.PropUniqueKey); id != nil {
		return validText(id)
	}
	return string(message.AppendID(nil, v.StoreHost(), v.PhyOffset()))
}

// ToClient translates a delivery. It decompresses bodies of up to maxBody bytes, because no
// compression format is common to all clients.
func ToClient(d *Delivery, topic *mqv2.Resource, maxBody int32) *mqv2.Message {
	v := &d.Record
	sys := &mqv2.SystemProperties{
		MessageId: MessageID(v), MessageType: typeOf(v.Properties()), BodyEncoding: mqv2.Encoding_IDENTITY,
		BornTimestamp: timestamp(v.BornTimestamp()), StoreTimestamp: timestamp(v.StoreTimestamp()),
		StoreHost: v.StoreHost().String(), QueueId: v.QueueID(), QueueOffset: new(v.QueueOffset() + d.OffsetDelta),
		DeliveryAttempt: new(d.Retries + 1),
	}
	if d.Handle != "" {
		sys.ReceiptHandle = &d.Handle
	}
	m := &mqv2.Message{Topic: topic, SystemProperties: sys, Body: v.Body()}
	v.Properties().Each(func(name, value []byte) bool {
		setSystemProperty(sys, v, name, value)
		if rocketmq.Properties[string(name)].Access == rocketmq.ByUser {
			if m.UserProperties == nil {
				m.UserProperties = map[string]string{}
			}
			m.UserProperties[validText(name)] = validText(value)
		}
		return true
	})
	if sys.BornHost == "" {
		sys.BornHost = v.BornHost().Addr().String()
	}
	if v.SysFlag()&message.FlagCompressed != 0 {
		if plain, err := decompress(m.Body, int(maxBody)); err == nil {
			m.Body = plain
		} else {
			sys.BodyEncoding = mqv2.Encoding_GZIP
		}
	}
	sum := md5.Sum(m.Body)
	sys.BodyDigest = &mqv2.Digest{Type: mqv2.DigestType_MD5, Checksum: fmt.Sprintf("%X", sum[:])}
	return m
}

func setSystemProperty(sys *mqv2.SystemProperties, v *message.View, name, value []byte) {
	switch string(name) {
	case message.PropTags:
		sys.Tag = new(validText(value))
	case message.PropKeys:
		message.EachKey(value, func(key []byte) { sys.Keys = append(sys.Keys, validText(key)) })
	case message.PropShardingKey:
		sys.MessageGroup = new(validText(value))
	case rocketmq.PropLiteTopic:
		sys.LiteTopic = new(validText(value))
	case rocketmq.PropTraceContext:
		sys.TraceContext = new(validText(value))
	case rocketmq.PropBornHost:
		sys.BornHost = validText(value)
	case rocketmq.PropBornTimestamp: // The records of a batch have the time of its first message.
		if ms, err := strconv.ParseInt(string(value), 10, 64); err == nil {
			sys.BornTimestamp = timestamp(ms)
		}
	case message.PropTimerDeliverMs, message.PropTimerOutMs:
		ms, err := strconv.ParseInt(string(value), 10, 64)
		takesPrecedence := sys.DeliveryTimestamp == nil || string(name) == message.PropTimerDeliverMs
		if err == nil && takesPrecedence {
			sys.DeliveryTimestamp = timestamp(ms)
		}
	case rocketmq.PropPriority:
		if n, err := strconv.ParseInt(string(value), 10, 32); err == nil {
			sys.Priority = new(int32(n))
		}
	case message.PropDLQOriginTopic:
		sys.DeadLetterQueue = &mqv2.DeadLetterQueue{
			Topic: validText(value), MessageId: validText(v.Properties().Lookup(message.PropDLQOriginID)),
		}
	}
}

// timestamp clamps a time to the years 1970 to 9999. Clients drop a whole batch for an invalid one.
func timestamp(ms int64) *timestamppb.Timestamp {
	const maxMs = 253402300799999
	return timestamppb.New(time.UnixMilli(min(max(ms, 0), maxMs)))
}

// validText replaces invalid UTF-8, which protocol buffers cannot carry in a string.
func validText(b []byte) string { return strings.ToValidUTF8(string(b), "\uFFFD") }
