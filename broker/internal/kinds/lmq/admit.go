package lmq

import (
	"bytes"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// Admission checks the sends that name light message queues.
type Admission struct {
	Config func() *conf.Broker
	Meta   *meta.Catalog
	Table  *Table
	// Journal and Level serve to state the users of new queues. They are not needed for a send without a user.
	Journal *journal.Journal
	Level   func() format.Level
}

// admission is that of one message.
type admission struct {
	Admission
	user string
	// created lists the queues that do not exist yet, if there is a user.
	created []Item
}

// Admit implements kind.Service.Admit. It checks the queues that a message names. It turns a lite
// topic into the name of its queue, in m.Props. In retries and dead letters they have no effect.
func (a Admission) Admit(m *kind.Send) error {
	one := admission{Admission: a}
	if m.User != "" && a.Level() >= format.Level8 {
		one.user = m.User
	}
	if err := one.admit(m); err != nil || len(one.created) == 0 {
		return err
	}
	// The message follows this record in the log, and flushes it. Whatever refuses the record refuses the message too.
	if term := a.Journal.Writable(); term != nil {
		op := Op{Kind: Create, User: one.user, Items: one.created}
		_ = term.AppendBody(state.Append(nil, op.Change()), nil)
	}
	return nil
}

func (a *admission) admit(m *kind.Send) error {
	topic := m.Topic.TopicName
	var queues, liteTopic []byte
	if rocketmq.MayNameLMQs(m.Props) {
		queues = m.Lookup(message.PropMultiDispatch)
		liteTopic = m.Lookup(rocketmq.PropLiteTopic)
	}
	direct := a.Meta.IsImplied(topic)
	namesLMQ := queues != nil || liteTopic != nil || direct
	if !namesLMQ || rocketmq.IsGroupTopic(topic) {
		return nil
	}
	if a.Meta.QueueMapping(topic) != nil {
		return code.New(code.MessageIllegal, "the static topic %s can have neither LMQs nor lite topics", topic)
	}
	if direct {
		if err := a.admitLMQ(topic, topic); err != nil {
			return err
		}
	}
	if liteTopic != nil {
		name := borrow(liteTopic)
		if err := meta.ValidateLiteTopic(topic, name); err != nil {
			return code.New(code.MessageIllegal, "%s", err.Remark)
		}
		queue := rocketmq.LiteQueue(topic, name)
		text := rocketmq.AppendWithoutQueues(make([]byte, 0, len(m.Props)+len(queue)+32), m.Props)
		m.Props = message.AppendProp(text, message.PropMultiDispatch, queue)
		queues = m.Props[len(m.Props)-1-len(queue) : len(m.Props)-1]
	}
	if len(m.Props)+OffsetsSize(queues) > message.MaxProperties-kind.AddedBytes {
		return code.New(code.MessageIllegal, "the properties leave no room for the offsets of %d LMQs (19 bytes each)",
			bytes.Count(queues, []byte{','})+1)
	}
	if liteTopic != nil { // Its queue is the only one, and has a valid name.
		return a.checkLimits(borrow(queues))
	}
	var err error
	rocketmq.EachListed(queues, func(name []byte) {
		if err == nil {
			err = a.admitLMQ(topic, borrow(name))
		}
	})
	return err
}

// admitLMQ checks that a message for a topic may enter a queue that its sender has named.
func (a *admission) admitLMQ(topic, queue string) error {
	parent, name, lite := rocketmq.SplitLiteQueue(queue)
	switch {
	case !rocketmq.IsLMQ(queue) || queue == rocketmq.LMQPrefix:
		return code.New(code.MessageIllegal, "%s lists %.255q, but an LMQ's name is %s followed by a name",
			message.PropMultiDispatch, queue, rocketmq.LMQPrefix)
	case len(queue) > meta.MaxNameLen:
		return code.New(code.MessageIllegal, "the name of the LMQ %.64q… exceeds %d bytes", queue, meta.MaxNameLen)
	case !meta.FitsProperty(queue):
		return code.New(code.MessageIllegal, "the name of the LMQ %.255q holds U+0000, U+0001 or U+0002", queue)
	case strings.HasPrefix(queue, rocketmq.LiteQueuePrefix) && parent != topic:
		return code.New(code.MessageIllegal, "%.255q is reserved for a lite topic, which gets only the messages "+
			"of its parent topic", queue)
	case !lite && a.Meta.IsStored(queue):
		return code.New(code.MessageIllegal, "%.255q is an ordinary topic, and cannot be an LMQ", queue)
	}
	if lite {
		if err := meta.ValidateLiteTopic(topic, name); err != nil {
			return code.New(code.MessageIllegal, "%s", err.Remark)
		}
	}
	return a.checkLimits(queue)
}

// checkLimits checks that the table has room for a message in a queue whose name is valid.
func (a *admission) checkLimits(queue string) error {
	quota := maxQueues
	if c := a.Config(); c.EnableLmqQuota {
		quota = min(quota, int(c.MaxLmqConsumeQueueNum))
	}
	isNew, err := a.Table.Admit(queue, a.user, quota)
	if isNew && a.user != "" {
		a.created = append(a.created, Item{Name: queue})
	}
	return err
}
