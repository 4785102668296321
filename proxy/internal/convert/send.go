package convert

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/header"
)

// Outgoing is a message in the form that a broker stores. Its queue is not chosen yet.
type Outgoing struct {
	Header header.SendMessageRequestV2
	Body   []byte
	Type   mqv2.MessageType
}

// ToBroker validates and translates a producer's message. The producer group is the topic.
func ToBroker(m *mqv2.Message, limits *conf.ProxyMessaging, from netip.AddrPort, now time.Time) (*Outgoing, error) {
	sys := m.GetSystemProperties()
	if err := cmp.Or(checkBody(m, limits), checkProperties(m, limits), checkSystem(sys, limits, now)); err != nil {
		return nil, err
	}
	born := now.UnixMilli()
	if sys.BornTimestamp.IsValid() {
		born = sys.BornTimestamp.AsTime().UnixMilli()
	}
	props := encodeProperties(m, from, born)
	if len(props) > message.MaxProperties {
		return nil, mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE.Errorf(
			"user and system properties have %d bytes, the limit is %d", len(props), message.MaxProperties)
	}
	topic := m.GetTopic().GetName()
	out := &Outgoing{Body: m.Body, Type: typeOf(props), Header: header.SendMessageRequestV2{
		ProducerGroup: topic, Topic: topic, BornTimestamp: born, Properties: string(props),
	}}
	if out.Type == mqv2.MessageType_TRANSACTION {
		out.Header.SysFlag |= message.FlagPrepared
	}
	if sys.BodyEncoding == mqv2.Encoding_GZIP { // Remoting consumers cannot read gzip.
		var err error
		if out.Body, err = decompress(m.Body, int(limits.MaxMessageSize)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func encodeProperties(m *mqv2.Message, from netip.AddrPort, born int64) message.Props {
	sys, props := m.SystemProperties, make([]byte, 0, 256)
	add := func(name, value string) { props = message.AppendProp(props, name, value) }
	for name, value := range m.UserProperties {
		add(name, value)
	}
	add(message.PropUniqueKey, sys.MessageId)
	add(message.PropTags, sys.GetTag())
	add(message.PropKeys, strings.Join(sys.Keys, " "))
	add(message.PropShardingKey, sys.GetMessageGroup())
	add(message.PropProducerGroup, m.GetTopic().GetName())
	add(rocketmq.PropTraceContext, sys.GetTraceContext())
	add(rocketmq.PropBornTimestamp, strconv.FormatInt(born, 10))
	if add(rocketmq.PropBornHost, sys.BornHost); sys.BornHost == "" {
		add(rocketmq.PropBornHost, from.String())
	}
	if sys.MessageType == mqv2.MessageType_TRANSACTION {
		add(message.PropTransaction, "true")
		if recovery := sys.OrphanedTransactionRecoveryDuration; recovery != nil {
			add(rocketmq.PropCheckImmunity, strconv.FormatInt(recovery.Seconds, 10))
		}
	}
	if sys.DeliveryTimestamp != nil {
		add(message.PropTimerDeliverMs, strconv.FormatInt(sys.DeliveryTimestamp.AsTime().UnixMilli(), 10))
	}
	if sys.Priority != nil {
		add(rocketmq.PropPriority, strconv.Itoa(int(*sys.Priority)))
	}
	return props
}

// typeOf derives a message's type from its properties.
func typeOf(props message.Props) mqv2.MessageType {
	kind, priority := mqv2.MessageType_NORMAL, false
	props.Each(func(name, value []byte) bool { // Of these types, a higher number takes precedence.
		switch string(name) {
		case message.PropTransaction:
			if string(value) == "true" {
				kind = mqv2.MessageType_TRANSACTION
			}
		case message.PropDelay, message.PropTimerDeliverMs, message.PropTimerDelaySec, message.PropTimerDelayMs:
			kind = max(kind, mqv2.MessageType_DELAY)
		case message.PropShardingKey:
			kind = max(kind, mqv2.MessageType_FIFO)
		case rocketmq.PropPriority:
			priority = true
		}
		return true
	})
	if priority && kind == mqv2.MessageType_NORMAL {
		return mqv2.MessageType_PRIORITY
	}
	return kind
}

func checkBody(m *mqv2.Message, limits *conf.ProxyMessaging) error {
	switch {
	case len(m.Body) == 0:
		return mqv2.Code_MESSAGE_BODY_EMPTY.Errorf("the message body is empty")
	case len(m.Body) > int(limits.MaxMessageSize):
		return mqv2.Code_MESSAGE_BODY_TOO_LARGE.Errorf(
			"the message body has %d bytes, maxMessageSize is %d", len(m.Body), limits.MaxMessageSize)
	}
	return nil
}

func checkProperties(m *mqv2.Message, limits *conf.ProxyMessaging) error {
	if len(m.UserProperties) > int(limits.UserPropertyMaxNum) {
		return mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE.Errorf(
			"the message has %d properties, userPropertyMaxNum is %d", len(m.UserProperties), limits.UserPropertyMaxNum)
	}
	tag := m.GetSystemProperties().GetTag()
	size := len(tag)
	for name, value := range m.UserProperties {
		if rocketmq.Properties[name].Access != rocketmq.ByUser || hasControl(name) || hasControl(value) {
			return mqv2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY.Errorf(
				"the property %.200q is reserved or has a control character", name)
		}
		size += len(name) + len(value)
	}
	if malformed(tag) || strings.Contains(tag, "|") {
		return mqv2.Code_ILLEGAL_MESSAGE_TAG.Errorf("the tag %.200q is blank, or has | or a control character", tag)
	}
	for _, key := range m.GetSystemProperties().GetKeys() {
		if malformed(key) {
			return mqv2.Code_ILLEGAL_MESSAGE_KEY.Errorf("the key %.200q is blank or has a control character", key)
		}
		size += len(key)
	}
	if size > int(limits.MaxUserPropertySize) {
		return mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE.Errorf(
			"properties, tag and keys have %d bytes, maxUserPropertySize is %d", size, limits.MaxUserPropertySize)
	}
	return nil
}

func checkSystem(sys *mqv2.SystemProperties, limits *conf.ProxyMessaging, now time.Time) error {
	group, due := sys.GetMessageGroup(), sys.GetDeliveryTimestamp()
	switch {
	case sys.GetMessageId() == "" || malformed(sys.MessageId):
		return mqv2.Code_ILLEGAL_MESSAGE_ID.Errorf("the message id is blank or has a control character")
	case Exceeds(sys.OrphanedTransactionRecoveryDuration.GetSeconds(), limits.MaxRecoverySeconds):
		return mqv2.Code_BAD_REQUEST.Errorf(
			"the recovery duration exceeds maxTransactionRecoverySecond, %d", limits.MaxRecoverySeconds)
	case due != nil && (!due.IsValid() || Exceeds(due.AsTime().Sub(now).Milliseconds(), limits.MaxDelayMs)):
		return mqv2.Code_ILLEGAL_DELIVERY_TIME.Errorf(
			"the delivery time is invalid or later than maxDelayTimeMills, %d", limits.MaxDelayMs)
	case malformed(group) || Exceeds(int64(len(group))+1, int64(limits.MaxMessageGroupSize)):
		return mqv2.Code_ILLEGAL_MESSAGE_GROUP.Errorf(
			"the message group is blank, has a control character, or has %d bytes or more", limits.MaxMessageGroupSize)
	case hasControl(sys.BornHost) || hasControl(sys.GetTraceContext()):
		return mqv2.Code_BAD_REQUEST.Errorf("the born host or the trace context has a control character")
	case sys.GetPriority() < 0:
		return mqv2.Code_BAD_REQUEST.Errorf("the priority is negative")
	case sys.GetLiteTopic() != "":
		return mqv2.Code_NOT_IMPLEMENTED.Errorf("lite topics are not supported")
	}
	return nil
}

// Exceeds reports whether a value is above a limit. A limit of 0 or less is no limit.
func Exceeds(value, limit int64) bool { return limit > 0 && value > limit }

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

func malformed(s string) bool { return s != "" && strings.TrimSpace(s) == "" || hasControl(s) }

// QueueOfGroup returns the index of a message group's queue. It computes Guava's consistentHash of
// the Java hash code, as Apache's proxy does, so a migration moves no group.
func QueueOfGroup(group string, queues int32) int32 {
	state := uint64(filter.HashCode(group))
	for index := int32(0); ; {
		state = state*2862933555777941757 + 1
		next := float64(index+1) / (float64(int32(state>>33)+1) / (1 << 31))
		if next < 0 || next >= float64(queues) {
			return index
		}
		index = int32(next)
	}
}
