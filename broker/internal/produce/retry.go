package produce

import (
	"fmt"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func retryLimit(group *body.SubscriptionGroupConfig, version code.Version, requested header.Opt[int32]) int32 {
	if version >= code.V3_4_9 {
		return requested.Or(group.RetryMaxTimes)
	}
	return group.RetryMaxTimes
}

// deadLetterIfExhausted handles a message that a consumer sends directly to its retry topic. After
// the last attempt it goes to the dead-letter topic instead (Java: handleRetryAndDLQ).
func (s *Service) deadLetterIfExhausted(
	p *pendingSend, call *brokerapi.Call, req *brokerapi.SendRequest, d *message.Draft, props *clientProps,
) error {
	name, _, _ := strings.Cut(strings.TrimPrefix(req.Topic, message.RetryPrefix), "+")
	group, err := s.deps.Meta.GroupFor(call, name)
	if err == nil {
		err = s.deps.Meta.AdmitRetries(name)
	}
	// A dead letter that an operator resends has failed no attempt yet.
	isResent := req.ProducerGroup == rocketmq.ToolsProducer && d.ReconsumeTimes == 0
	if err != nil || isResent {
		return err
	}
	// An orderly consumer retries locally and sends the message only after the last attempt. It is
	// recognized by its locks or, since these can expire, by the group's configuration.
	limit := retryLimit(group, call.Version, req.MaxReconsumeTimes)
	exhaustedInOrder := group.ConsumeMessageOrderly && d.ReconsumeTimes >= limit
	exhausted := d.ReconsumeTimes > limit || exhaustedInOrder
	if !exhausted && !s.deps.HoldsLocks(name) {
		return nil
	}
	dlq, err := s.deps.Meta.EnsureTopic(message.DLQPrefix+name, 1, call.MayBlock)
	if err != nil {
		return fmt.Errorf("create the dead letter topic: %w", err)
	}
	d.Topic = dlq.TopicName
	d.QueueID = 0
	from := props.text.Lookup(message.PropRetryTopic)
	p.deadOf = group.GroupName
	p.deadFrom = s.countedOrigin(call, string(from))

	text := rocketmq.DeadLetter.Props(nil, props.text)
	text = message.AppendProp(text, message.PropDelay, "-1")
	text = message.AppendProp(text, message.PropDLQOriginTopic, from)
	text = message.AppendProp(text, message.PropDLQOriginID, props.uniqueKey)
	props.text = text
	props.delayLevel = 0
	return nil
}
