package produce

import (
	"unsafe"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// divertToTimer holds a message back until its time. A time in the past makes an ordinary message.
func (s *Service) divertToTimer(p *pendingSend, call *brokerapi.Call, d *message.Draft, props *clientProps) error {
	props.timer.Owner = call.Owner()
	plan, err := s.deps.Timers.Schedule(d.Topic, props.timer, call.MayBlock)
	if err != nil || plan.DueMs == 0 {
		return err
	}
	if props.timer.DeleteKey == nil {
		if err := s.own(p, call, quota.Timers, s.deps.Timers.PendingOf); err != nil {
			return err
		}
	}
	if !message.IsRetryTopic(d.Topic) {
		p.setRecallHandle(d.Topic, plan.DueMs)
	}
	p.props = redirect(plan.Mark(d, p.props), d, rocketmq.TimerTopic, 0)
	return nil
}

func (p *pendingSend) setRecallHandle(topic string, dueMs int64) {
	p.handle = rocketmq.RecallHandle{
		Topic: topic, BrokerName: p.service.deps.Config().BrokerName, DueMs: dueMs,
		UniqueKey: unsafe.String(unsafe.SliceData(p.uniqueKey), len(p.uniqueKey)),
	}.Append(p.handle[:0])
	p.result.RecallHandle = unsafe.String(unsafe.SliceData(p.handle), len(p.handle))
}
