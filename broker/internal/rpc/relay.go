package rpc

import (
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// relayTimeout is how long a consumer may take to answer a relayed request.
const relayTimeout = 10 * time.Second

// RelayHandlers relays the requests of administrative tools to consumers.
type RelayHandlers struct {
	*Adapter
	Config  func() *conf.Broker
	Journal *journal.Journal
	Meta    *meta.Catalog
}

// RunningInfo serves GET_CONSUMER_RUNNING_INFO.
func (x *RelayHandlers) RunningInfo(r *remoting.Request, h *header.GetConsumerRunningInfoRequest) error {
	if host := x.hostOf(r, h.ConsumerGroup, h.ClientID); host != "" {
		return x.passOn(r, host, h)
	}
	m, err := x.findConsumer(h.ConsumerGroup, h.ClientID)
	if err != nil {
		return err
	}
	x.relay(r.Park(), h.ConsumerGroup, m, brokerapi.Event{Code: code.GetConsumerRunningInfo, Header: h})
	return nil
}

// ConsumeDirectly serves CONSUME_MESSAGE_DIRECTLY, which has a client consume one stored message.
func (x *RelayHandlers) ConsumeDirectly(r *remoting.Request, h *header.ConsumeMessageDirectlyResultRequest) error {
	if host := x.hostOf(r, h.ConsumerGroup, h.ClientID); host != "" {
		return x.passOn(r, host, h)
	}
	m, err := x.findConsumer(h.ConsumerGroup, h.ClientID)
	if err != nil {
		return err
	}
	_, offset, err := message.ParseID(h.MsgID)
	if err != nil {
		return code.New(code.InvalidParameter, "msgId %s: %v", meta.Clip(h.MsgID), err)
	}
	var v message.View
	if found, err := x.Journal.ReadNamed(limits.OwnerOf(r.User, peerAddr(r).Addr()), offset, true, &v); err != nil {
		return err
	} else if !found {
		return code.New(code.SystemError, "there is no message at the log offset %d", offset)
	}
	h.BrokerName = x.Config().BrokerName
	if t := x.Meta.Topic(h.Topic); t != nil {
		h.TopicSysFlag = header.Some(t.TopicSysFlag)
	}
	if g := x.Meta.Group(h.ConsumerGroup); g != nil {
		h.GroupSysFlag = header.Some(g.GroupSysFlag)
	}
	event := brokerapi.Event{Code: code.ConsumeMessageDirectly, Header: h, Body: v.Bytes()}
	x.relay(r.Park(), h.ConsumerGroup, m, event)
	return nil
}

// ConsumerStatus serves INVOKE_BROKER_TO_GET_CONSUMER_STATUS.
func (x *RelayHandlers) ConsumerStatus(r *remoting.Request, h *header.GetConsumerStatusRequest) error {
	if host := x.hostOf(r, h.Group, h.ClientAddr); host != "" {
		return x.passOn(r, host, h)
	}
	ticket := r.Park()
	return x.Sessions.CollectOffsets(h.Group, h.Topic, h.ClientAddr, func(offsets session.ClientOffsets) {
		encoded := fastjson.Marshal(&body.GetConsumerStatusBody{ConsumerTable: offsets})
		ticket.Reply(code.Success, "", nil, remoting.Bytes(encoded))
	})
}

func (x *RelayHandlers) findConsumer(group, id string) (session.Member, error) {
	m, ok := x.Sessions.Consumer(group, id)
	if !ok {
		return m, code.New(code.SystemError, "The Consumer <%s> <%s> not online", meta.Clip(group), meta.Clip(id))
	}
	if m.Version < code.V3_1_8Snapshot {
		return m, code.New(code.SystemError,
			"The Consumer <%s> Version <%s> too low to finish, please upgrade it to %s",
			m.ClientID, m.Version, code.V3_1_8Snapshot)
	}
	return m, nil
}

// relay passes on the consumer's reply undecoded: the Go client's stack dumps are not valid JSON.
func (x *RelayHandlers) relay(ticket remoting.Ticket, group string, m session.Member, e brokerapi.Event) {
	consumer := fmt.Sprintf("consumer <%s> <%s>", group, m.ClientID)
	x.Sessions.Call(m.Session, e, relayTimeout, func(reply *brokerapi.EventReply, err error) {
		switch {
		case err == nil:
			ticket.Reply(reply.Code, reply.Remark, nil, remoting.Bytes(reply.Body))
		case errors.Is(err, session.ErrTooManyCalls):
			ticket.Fail(err)
		case errors.Is(err, session.ErrCallTimeout):
			ticket.Fail(code.New(code.ConsumeMsgTimeout, "%s Timeout: no answer in %v", consumer, relayTimeout))
		default:
			ticket.Fail(code.New(code.SystemError, "%s: %v", consumer, err))
		}
	})
}
