package produce

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ReplyTimeout is how long a requester may take to acknowledge a pushed reply.
const ReplyTimeout = 10 * time.Second

// Reply implements brokerapi.Producer. A replica pushes to requesters that are still connected to
// it, and stores nothing. For other requesters it returns brokerapi.ErrNotMaster.
func (s *Service) Reply(
	call brokerapi.Call, req *brokerapi.SendRequest, done brokerapi.Completion[brokerapi.SendResult],
) error {
	term := s.deps.Journal.Accepting()
	address, addressed := replyAddress(&call, req.Properties)
	clientID := address.ClientID
	requester := s.deps.Sessions.Producer(address.ClientID, address.Owner)
	if term == nil && requester == nil {
		return brokerapi.ErrNotMaster
	}
	topic, err := s.resolveTopic(&call, req)
	if term == nil && errors.Is(err, brokerapi.ErrWouldCreate) {
		// A replica stores no reply, so it needs no topic. The master cannot reach the requester.
		topic = &body.TopicConfig{TopicName: strings.Clone(req.Topic)}
	} else if err != nil {
		return err
	}
	queueID := chooseQueue(req, topic)
	p := s.newPending(call.Owner(), queueID)
	p.reply = true
	if err := s.draftSingle(p, &call, req, topic); err != nil {
		p.release()
		return err
	}

	reply := &pendingReply{done: done, result: brokerapi.SendResult{MsgID: "0", QueueID: queueID}}
	switch {
	case !addressed:
		reply.pushFailed("reply message properties[%s] is null", message.PropReplyToClient)
	case requester == nil:
		reply.pushFailed("push reply message fail, channel of <%s> not found.", clientID)
	default:
		event := s.replyEvent(&call, req, queueID, clientID)
		event.RequestTopic = address.Topic
		s.deps.Sessions.CallUnlimited(requester, event, ReplyTimeout, func(ack *brokerapi.EventReply, err error) {
			if err != nil || ack.Err() != nil {
				reply.pushFailed("push reply message to %sfail.", clientID)
				return
			}
			reply.stepDone()
		})
	}
	s.storeReply(term, p, reply)
	return nil
}

// LacksRequester implements brokerapi.Producer.
func (s *Service) LacksRequester(call brokerapi.Call, props message.Props) bool {
	address, addressed := replyAddress(&call, props)
	return addressed && s.deps.Sessions.Producer(address.ClientID, address.Owner) == nil
}

func replyAddress(call *brokerapi.Call, props message.Props) (_ rocketmq.ReplyAddress, addressed bool) {
	to, addressed := props.Get(message.PropReplyToClient)
	address := rocketmq.ParseReplyAddress(to)
	if call.User == "" { // This broker may have no access control yet, and then knows no users.
		address.Owner = ""
	}
	return address, addressed
}

// storeReply stores a reply if the broker is configured to, and releases p. A failure only leaves
// the result without a position, because the push decides the outcome of the call.
func (s *Service) storeReply(term *journal.Term, p *pendingSend, reply *pendingReply) {
	finish := func(stored bool) {
		if stored {
			p.fillResult()
			reply.result.MsgID = strings.Clone(p.result.MsgID)
			reply.result.QueueOffset = p.result.QueueOffset
		}
		p.release()
		reply.stepDone()
	}
	if term == nil || !s.deps.Config().StoreReplyMessageEnable {
		finish(false)
		return
	}
	if err := p.append(term, journal.WaiterFunc(func(err error) { finish(err == nil) })); err != nil {
		s.deps.Log.Warn("a reply message could not be stored; this does not affect its push to the requester",
			zap.Error(err))
		finish(false)
	}
}

func (s *Service) replyEvent(
	call *brokerapi.Call, req *brokerapi.SendRequest, queueID int32, clientID string,
) brokerapi.Event {
	cfg := s.deps.Config()
	now := s.deps.Clock.NowMs()
	props := rocketmq.Send.Props(make([]byte, 0, len(req.Properties)+96),
		rocketmq.WithReplyAddress(req.Properties, clientID))
	props = message.AppendProp(props, message.PropMsgRegion, cfg.RegionId)
	props = message.AppendProp(props, message.PropTraceOn, strconv.FormatBool(cfg.TraceOn))
	props = message.AppendProp(props, message.PropPushReplyTime, strconv.FormatInt(now, 10))
	return brokerapi.Event{Code: code.PushReplyMessageToClient, Body: req.Body, Header: &header.ReplyMessageRequest{
		ProducerGroup: req.ProducerGroup, Topic: req.Topic, QueueID: queueID,
		DefaultTopic: req.DefaultTopic, DefaultTopicQueueNums: req.DefaultQueues, UnitMode: req.UnitMode,
		SysFlag: req.SysFlag, Flag: req.Flag, Properties: string(props), ReconsumeTimes: req.ReconsumeTimes,
		BornTimestamp: req.BornTimestamp, BornHost: call.Peer.String(),
		StoreTimestamp: now, StoreHost: s.deps.Journal.StoreHost().String(),
	}}
}

// pendingReply completes a call after its two concurrent steps, the push and the append.
type pendingReply struct {
	done     brokerapi.Completion[brokerapi.SendResult]
	result   brokerapi.SendResult // written by the append
	err      error                // written by the push
	finished atomic.Int32
}

func (r *pendingReply) pushFailed(format, arg string) {
	r.err = code.New(code.SystemError, format, arg)
	r.stepDone()
}

func (r *pendingReply) stepDone() {
	if r.finished.Add(1) == 2 {
		r.done.Done(&r.result, r.err)
	}
}
