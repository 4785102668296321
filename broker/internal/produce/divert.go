package produce

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

// divert decides whether a message is held back in a system topic. A branch may change the draft's
// topic, queue and flags, replace props.text, and append properties to p.props.
func (s *Service) divert(p *pendingSend, call *brokerapi.Call, d *message.Draft, props *clientProps) error {
	// A message that is due cannot be refused any more, so an outbox is bounded by refusing what
	// may enter it.
	if props.delayLevel > 0 || s.mayEnterOutbox(d, props) {
		bytes := len(d.Body) + len(props.text)
		delay := s.deps.Store.DelayOf(props.delayLevel)
		if err := s.deps.AdmitWaiting(call.Owner(), bytes, delay, message.IsRetryTopic(d.Topic)); err != nil {
			return err
		}
	}
	switch {
	case beginsTransaction(d, props):
		return s.divertToHalfTopic(p, call, d, props)
	case props.delayLevel > 0:
		p.props = s.divertToDelayLevel(p.props, d, props.delayLevel)
	case props.timer.Timed():
		return s.divertToTimer(p, call, d, props)
	case props.divertTo != "":
		p.props = redirect(p.props, d, props.divertTo, 0)
	}
	return nil
}

// mayEnterOutbox reports whether a message is held back for a topic whose outbox is not empty.
func (s *Service) mayEnterOutbox(d *message.Draft, props *clientProps) bool {
	return props.held() && s.deps.InTransit(d.Topic)
}

// divertToDelayLevel redirects a message to the queue of a delay level.
func (s *Service) divertToDelayLevel(added []byte, d *message.Draft, level int) []byte {
	return redirect(added, d, store.ScheduleTopic, int32(min(level, s.deps.Store.MaxDelayLevel())-1))
}

// redirect moves a draft to a system queue and appends its real destination to the properties.
func redirect(added []byte, d *message.Draft, topic string, queueID int32) []byte {
	added = rocketmq.AppendDestination(added, d.Topic, d.QueueID)
	d.Topic = topic
	d.QueueID = queueID
	return added
}
