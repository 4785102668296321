package produce

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// maxHalfNameLen bounds the names that stay in memory while a transaction is open.
const maxHalfNameLen = 255

// beginsTransaction reports whether d is a half message. A consumer's retry of a committed message
// is not, although it still carries the transaction property.
func beginsTransaction(d *message.Draft, props *clientProps) bool {
	isRetry := d.ReconsumeTimes > 0 && props.delayLevel > 0
	if !props.transaction || isRetry {
		return false
	}
	return !rocketmq.IsGroupTopic(d.Topic)
}

// dropEndedTransaction makes a plain message of a committed one that a consumer sends on with its
// properties, which no producer would commit again. Such a message has the id of its transaction and
// the group of its first producer, whereas a client that begins a transaction names its own group.
func (p *clientProps) dropEndedTransaction(req *brokerapi.SendRequest) {
	if !p.transaction || rocketmq.IsGroupTopic(req.Topic) {
		return
	}
	group := p.text.Lookup(message.PropProducerGroup)
	if group != nil && string(group) != req.ProducerGroup && p.text.Lookup(rocketmq.PropTransactionID) != nil {
		p.transaction = false
		p.text = p.text.Without(nil, func(name []byte) bool { return string(name) == message.PropTransaction })
	}
}

// divertToHalfTopic holds a message back until its transaction is committed.
func (s *Service) divertToHalfTopic(p *pendingSend, call *brokerapi.Call, d *message.Draft, props *clientProps) error {
	if err := s.deps.AdmitTransaction(call.Owner()); err != nil {
		return err
	}
	switch group := props.text.Lookup(message.PropProducerGroup); {
	case props.delayLevel > 0 || props.timer.Timed():
		return code.New(code.MessageIllegal, "Transactional messages do not support delayed delivery")
	case group == nil:
		return code.New(code.MessageIllegal, "a transactional message needs the property PGROUP")
	case max(len(group), len(p.uniqueKey)) > maxHalfNameLen:
		return code.New(code.MessageIllegal,
			"PGROUP and UNIQ_KEY of a transactional message are limited to %d bytes", maxHalfNameLen)
	}
	if err := s.own(p, call, quota.Transactions, s.deps.OpenTransactions); err != nil {
		return err
	}
	// A message that was consumed or sent before can carry the broker's properties.
	props.text = rocketmq.Half.Filter(props.text)
	p.props = redirect(message.AppendProp(p.props, rocketmq.PropTransactionID, p.uniqueKey), d, rocketmq.HalfTopic, 0)
	return nil
}
