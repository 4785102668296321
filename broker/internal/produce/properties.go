package produce

import (
	"bytes"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// clientProps holds the properties of a client's message that affect how it is stored.
type clientProps struct {
	text        message.Props // without the reserved properties
	priority    []byte
	uniqueKey   []byte
	replyTo     []byte
	divertTo    string // as in kind.Send
	delayLevel  int
	timer       timer.Request
	transaction bool
	ordered     bool // the message has a sharding key
	proxied     bool // a proxy has sent the message for a gRPC client
}

// scan resets p from text, which it aliases unless reserved properties have to be removed. It
// refuses those of missing features, except in the retries and dead letters of a group: there they
// have no effect on a Java broker either.
func (p *clientProps) scan(topic string, text message.Props) error {
	if bytes.IndexByte(text, 0) >= 0 {
		return code.New(code.MessageIllegal, "the properties hold a zero byte")
	}
	*p = clientProps{text: text}
	hasReserved := false
	var refusal error
	var startDeliverTime []byte
	text.Each(func(name, value []byte) bool {
		switch string(name) {
		case message.PropUniqueKey:
			p.uniqueKey = value
		case message.PropKeys, message.PropTags, message.PropWait: // Most messages have these, which are only stored.
		case message.PropReplyToClient:
			p.replyTo = value
		case message.PropDelay:
			p.delayLevel, _ = strconv.Atoi(string(value))
		case message.PropTransaction:
			p.transaction = string(value) == "true"
		case rocketmq.PropPriority:
			p.priority = value
		case message.PropShardingKey:
			p.ordered = true
		case rocketmq.PropBornHost:
			p.proxied = true
		case message.PropTimerDelaySec:
			p.timer.DelaySec = value
		case message.PropTimerDelayMs:
			p.timer.DelayMs = value
		case message.PropTimerDeliverMs:
			p.timer.DeliverMs = value
		case rocketmq.PropStartDeliverTime:
			startDeliverTime = value
		case message.PropTimerOutMs:
			p.timer.Delivered = true
		case rocketmq.PropTimerDeleteKey:
			p.timer.DeleteKey = value
		default:
			hasReserved = hasReserved || rocketmq.Send.Drops(name)
			if refusal == nil {
				refusal = unsupported.Property(name)
			}
		}
		return true
	})
	if refusal != nil && !rocketmq.IsGroupTopic(topic) {
		return refusal
	}
	if startDeliverTime != nil && p.timer.DeliverMs == nil && !rocketmq.IsGroupTopic(topic) {
		ms, err := strconv.ParseInt(string(startDeliverTime), 10, 64)
		// A transaction cannot have a timer, but may send on a message whose timer has ended.
		hasEnded := p.transaction && ms <= clock.Real{}.NowMs()
		if err == nil && ms > 0 && !hasEnded {
			p.timer.DeliverMs = startDeliverTime
		}
	}
	if hasReserved {
		p.text = rocketmq.Send.Props(nil, text)
	}
	return nil
}

// giveKey gives a unique key to the message at an index of its send, if it has none and the send has a prefix.
func (p *clientProps) giveKey(prefix rocketmq.KeyPrefix, index int) {
	hasRoom := len(p.text) <= message.MaxProperties-kind.AddedBytes // The key must not get the message refused.
	if prefix != 0 && p.uniqueKey == nil && hasRoom {
		p.text, p.uniqueKey = prefix.Keyed(p.text, index)
	}
}

func (p *clientProps) held() bool {
	return p.transaction || p.delayLevel > 0 || p.timer.Timed() || p.divertTo != ""
}

// IsDiverted reports whether a single message asks for a transaction, a delay level or a timer.
func IsDiverted(text message.Props) bool {
	var p clientProps
	return p.scan("", text) == nil && p.held()
}

// kind classifies the message for metrics (Java: TopicMessageType).
func (p *clientProps) kind() stats.Kind {
	switch {
	case p.transaction:
		return stats.Transaction
	case p.delayLevel > 0 || p.timer.Timed():
		return stats.Delay
	case p.ordered:
		return stats.FIFO
	}
	return stats.Normal
}

// cachedProps holds the result of brokerProps for one configuration.
type cachedProps struct {
	cfg  *conf.Broker
	text []byte
}

// brokerProps returns the encoded properties that the broker adds to every single message, and
// to those of a proxy's batch.
func (s *Service) brokerProps(cfg *conf.Broker) []byte {
	if cached := s.addedProps.Load(); cached != nil && cached.cfg == cfg {
		return cached.text
	}
	text := message.AppendProp(nil, message.PropMsgRegion, cfg.RegionId)
	text = message.AppendProp(text, message.PropTraceOn, strconv.FormatBool(cfg.TraceOn))
	text = message.AppendProp(text, message.PropCluster, cfg.BrokerClusterName)
	s.addedProps.Store(&cachedProps{cfg, text})
	return text
}
