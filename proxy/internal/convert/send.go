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
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// Outgoing is a message in the form that a broker stores. Its queue is not chosen yet.
type Outgoing struct {
	Header header.SendMessageRequestV2
	Body   []byte
	Type   mqv2.MessageType
	// OffsetID is set when a broker has stored the message.
	OffsetID string
}

// Batchable reports whether a broker treats the message in a batch as it would treat it alone. It
// applies delays, transactions and priorities only to single messages, and a batch has one system flag.
func (o *Outgoing) Batchable() bool {
	props := message.Props(o.Header.Properties)
	plain := o.Type == mqv2.MessageType_NORMAL || o.Type == mqv2.MessageType_FIFO
	special := props.Lookup(rocketmq.PropPriority) != nil || props.Lookup(rocketmq.PropLiteTopic) != nil
	return plain && !special && o.Header.SysFlag == 0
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
		if plain, err := decompress(m.Body, int(limits.MaxMessageSize)); err == nil {
			out.Body = plain
		} else { // The body is the application's own affair, and is delivered as it was sent.
			out.Header.SysFlag |= message.FlagCompressed
		}
	}
	return out, nil
}

func encodeProperties(m *mqv2.Message, from netip.AddrPort, born int64) message.Props {
	sys := m.SystemProperties
	props := make([]byte, 0, 256)
	add := func(name, value string) { props = message.AppendProp(props, name, value) }
	for name, value := range m.UserProperties {
		add(name, value)
	}
	add(message.PropUniqueKey, sys.MessageId)
	add(message.PropTags, sys.GetTag())
	add(message.PropKeys, strings.Join(sys.Keys, " "))
	add(message.PropShardingKey, sys.GetMessageGroup())
	add(rocketmq.PropLiteTopic, sys.GetLiteTopic())
	add(message.PropProducerGroup, m.GetTopic().GetName())
	add(rocketmq.PropTraceContext, sys.GetTraceContext())
	add(rocketmq.PropBornTimestamp, strconv.FormatInt(born, 10))
	add(rocketmq.PropBornHost, sys.BornHost)
	if sys.BornHost == "" {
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
	// This note of Apache's proxy must not cause a refusal, by its size or in a probe.
	if len(props) < message.MaxProperties/2 && m.GetTopic().GetName() != probe.Topic {
		add(message.PropReconsumeTime, "0")
	}
	return props
}

// typeOf derives a message's type from its properties.
func typeOf(props message.Props) mqv2.MessageType {
	kind := mqv2.MessageType_NORMAL
	otherwise := mqv2.MessageType_NORMAL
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
			otherwise = mqv2.MessageType_PRIORITY
		case rocketmq.PropLiteTopic:
			otherwise = max(otherwise, mqv2.MessageType_LITE)
		}
		return true
	})
	if kind == mqv2.MessageType_NORMAL {
		return otherwise
	}
	return kind
}

func checkBody(m *mqv2.Message, limits *conf.ProxyMessaging) error {
	switch {
	case len(m.Body) == 0:
		return mqv2.Code_MESSAGE_BODY_EMPTY.Errorf("message body cannot be empty")
	case len(m.Body) > int(limits.MaxMessageSize):
		return mqv2.Code_MESSAGE_BODY_TOO_LARGE.Errorf(
			"message body cannot exceed the max %d (maxMessageSize), but has %d bytes",
			limits.MaxMessageSize, len(m.Body))
	}
	return nil
}

func checkProperties(m *mqv2.Message, limits *conf.ProxyMessaging) error {
	if len(m.UserProperties) > int(limits.UserPropertyMaxNum) {
		return mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE.Errorf(
			"too many user properties, max is %d (userPropertyMaxNum)", limits.UserPropertyMaxNum)
	}
	tag := m.GetSystemProperties().GetTag()
	size := len(tag)
	for name, value := range m.UserProperties {
		if err := unsupported.Property([]byte(name)); err != nil {
			_, remark := remoting.Verdict(err)
			return mqv2.Code_NOT_IMPLEMENTED.Errorf("%s", remark)
		}
		switch illegal := mqv2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY; {
		case rocketmq.Properties[name].Access != rocketmq.ByUser:
			return illegal.Errorf("property is used by system: %s", name)
		case hasControl(name):
			return illegal.Errorf("the key of property cannot contain control character: %.200q", name)
		case hasControl(value):
			return illegal.Errorf("the value of property cannot contain control character: see %.200q", name)
		}
		size += len(name) + len(value)
	}
	if strings.Contains(tag, "|") {
		return mqv2.Code_ILLEGAL_MESSAGE_TAG.Errorf("tag cannot contain '|': %.200q", tag)
	}
	if err := checkText(mqv2.Code_ILLEGAL_MESSAGE_TAG, "tag", tag); err != nil {
		return err
	}
	for _, key := range m.GetSystemProperties().GetKeys() {
		if err := checkText(mqv2.Code_ILLEGAL_MESSAGE_KEY, "key", key); err != nil {
			return err
		}
		size += len(key)
	}
	if size > int(limits.MaxUserPropertySize) {
		return mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE.Errorf(
			"the total size of user property is too large, max is %d (maxUserPropertySize); with the tag and "+
				"the keys it is %d", limits.MaxUserPropertySize, size)
	}
	return nil
}

func checkSystem(sys *mqv2.SystemProperties, limits *conf.ProxyMessaging, now time.Time) error {
	group := sys.GetMessageGroup()
	due := sys.GetDeliveryTimestamp()
	switch {
	case strings.TrimSpace(sys.GetMessageId()) == "":
		return mqv2.Code_ILLEGAL_MESSAGE_ID.Errorf("message id cannot be empty")
	case Exceeds(sys.OrphanedTransactionRecoveryDuration.GetSeconds(), limits.MaxRecoverySeconds):
		return mqv2.Code_BAD_REQUEST.Errorf("the max transaction recovery time of message is too large, "+
			"max is %d (maxTransactionRecoverySecond)", limits.MaxRecoverySeconds)
	case due != nil && Exceeds(due.AsTime().Sub(now).Milliseconds(), limits.MaxDelayMs):
		return mqv2.Code_ILLEGAL_DELIVERY_TIME.Errorf("the max delay time of message is too large, "+
			"max is %d (maxDelayTimeMills, or else timerMaxDelaySec)", limits.MaxDelayMs)
	case due != nil && !due.IsValid():
		return mqv2.Code_ILLEGAL_DELIVERY_TIME.Errorf("the delivery time is invalid")
	case Exceeds(int64(len(group))+1, int64(limits.MaxMessageGroupSize)):
		return mqv2.Code_ILLEGAL_MESSAGE_GROUP.Errorf(
			"message group exceed the max size %d: it must be shorter than maxMessageGroupSize",
			limits.MaxMessageGroupSize)
	case hasControl(sys.BornHost) || hasControl(sys.GetTraceContext()):
		return mqv2.Code_BAD_REQUEST.Errorf("the born host or the trace context has a control character")
	case sys.GetPriority() < 0:
		return mqv2.Code_BAD_REQUEST.Errorf("the priority is negative")
	case sys.GetLiteTopic() != "" || sys.GetMessageType() == mqv2.MessageType_LITE:
		if err := checkLiteTopic(sys.GetLiteTopic(), limits); err != nil {
			return err
		}
	}
	return cmp.Or(checkText(mqv2.Code_ILLEGAL_MESSAGE_ID, "message id", sys.MessageId),
		checkText(mqv2.Code_ILLEGAL_MESSAGE_GROUP, "message group", group))
}

// Exceeds reports whether a value is above a limit. A limit of 0 or less is no limit.
func Exceeds(value, limit int64) bool { return limit > 0 && value > limit }

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// checkText refuses text that is blank without being empty, or has a control character.
func checkText(failure mqv2.Code, field, text string) error {
	switch {
	case text != "" && strings.TrimSpace(text) == "":
		return failure.Errorf("%s cannot be the char sequence of whitespace", field)
	case hasControl(text):
		return failure.Errorf("%s cannot contain control character: %.200q", field, text)
	}
	return nil
}
