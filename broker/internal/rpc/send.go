package rpc

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// SendHandlers serves the requests that store messages.
type SendHandlers struct {
	*Adapter
	Config    func() *conf.Broker
	Producer  brokerapi.Producer
	Forwarder *Forwarder
}

// Send serves SEND_MESSAGE, SEND_MESSAGE_V2 and SEND_BATCH_MESSAGE.
func (x *SendHandlers) Send(r *remoting.Request, h *header.SendMessageRequest) error {
	return x.submit(r, h, false)
}

// checkSize is the remoting.ServerConfig.CheckSend of a broker.
func (x *SendHandlers) checkSize(send *remoting.Command, bodyBytes int) error {
	return brokerapi.CheckBodySize(x.Config(), bodyBytes, auth.IsBatch(send))
}

// Reply serves SEND_REPLY_MESSAGE and SEND_REPLY_MESSAGE_V2.
func (x *SendHandlers) Reply(r *remoting.Request, h *header.SendMessageRequest) error {
	if x.Producer.LacksRequester(x.Call(r), []byte(h.Properties)) {
		if taken, err := x.Forwarder.offerToReplicas(r); taken {
			return err
		}
	}
	return x.submit(r, h, true)
}

// The request and its responder are pooled separately, because the responder can be released on
// another goroutine before the producer has returned.
var (
	sendRequests   = sync.Pool{New: func() any { return new(brokerapi.SendRequest) }}
	sendResponders = sync.Pool{New: func() any { return new(sendResponder) }}
)

func (x *SendHandlers) submit(r *remoting.Request, h *header.SendMessageRequest, isReply bool) (err error) {
	charge := sendCharge{meter: x.Quotas.In(r.User, h.Topic), bytes: len(r.Body) + len(h.Properties)}
	var ackDelay time.Duration
	if charge.meter.Active() {
		var deferred bool
		if ackDelay, deferred, err = x.chargeSend(r, &charge, h.Batch.Or(false)); deferred {
			return err
		}
	}
	var shift static.Shift
	if !isReply && x.Static.Translates(h.Topic, h.Lo) {
		var task *static.Task
		if shift, task = x.Static.Send(x.origin(r), h, r.Body); task != nil {
			return x.startTask(r, task, nil)
		}
		defer x.Static.EndSend()
	}
	req := sendRequests.Get().(*brokerapi.SendRequest)
	*req = brokerapi.SendRequest{
		ProducerGroup: h.ProducerGroup, Topic: h.Topic, QueueID: h.QueueID,
		DefaultTopic: h.DefaultTopic, DefaultQueues: h.DefaultTopicQueueNums, UnitMode: h.UnitMode.Or(false),
		SysFlag: h.SysFlag, Flag: h.Flag, BornTimestamp: h.BornTimestamp,
		ReconsumeTimes: h.ReconsumeTimes, MaxReconsumeTimes: h.MaxReconsumeTimes,
		Properties: unsafe.Slice(unsafe.StringData(h.Properties), len(h.Properties)),
		Batch:      h.Batch.Or(false), Body: r.Body,
		Repeated: r.IsRepeated() || shift.OnlyFinds(), OnlyFind: shift.OnlyFinds(), KeyPrefix: r.KeyPrefix(),
	}
	if remaining, limited := r.Remaining(); limited {
		req.Deadline = time.Now().Add(remaining)
	}
	responder := sendResponders.Get().(*sendResponder)
	responder.handlers = x
	responder.ticket = r.Park()
	responder.batched = !isReply
	responder.shift = shift
	if ackDelay > 0 {
		responder.ticket = r.Hold()
		responder.notBefore = time.Now().Add(ackDelay)
	}
	if isReply {
		err = x.Producer.Reply(x.Call(r), req, responder)
	} else {
		err = x.Producer.Send(x.Call(r), req, responder)
	}
	*req = brokerapi.SendRequest{}
	sendRequests.Put(req)
	if err != nil {
		if !r.IsOneway() || !errors.Is(err, brokerapi.ErrWouldBlock) { // A one-way send keeps its turn.
			charge.refund()
		}
		responder.release()
		return x.refuse(r, x.Finish(r, err, nil))
	}
	return nil
}

// refuse answers a rejected send. Clients read the region and trace switch from such replies too.
func (x *SendHandlers) refuse(r *remoting.Request, err error) error {
	var refusal *code.Error
	if !errors.As(err, &refusal) || refusal.Code == code.SystemError || errors.Is(err, brokerapi.ErrNotMaster) {
		return err
	}
	fields := x.sendContext()
	r.Reply(refusal.Code, refusal.Remark, &fields, nil)
	return nil
}

func (x *SendHandlers) sendContext() header.SendContext {
	cfg := x.Config()
	return header.SendContext{MsgRegion: cfg.RegionId, TraceOn: header.Some(cfg.TraceOn)}
}

// SendBack serves CONSUMER_SEND_MSG_BACK.
func (x *SendHandlers) SendBack(r *remoting.Request, h *header.ConsumerSendMsgBackRequest) error {
	req := &brokerapi.SendBackRequest{
		Group: h.Group, Offset: h.Offset, MsgID: h.OriginMsgID,
		DelayLevel: h.DelayLevel, MaxReconsumeTimes: h.MaxReconsumeTimes,
	}
	_, req.Retried = r.Ext(rocketmq.RetriedField)
	_, req.Undeliverable = r.Ext(rocketmq.UndeliverableField)
	if text, ok := r.Ext(rocketmq.AttemptsField); ok {
		if n, err := strconv.ParseInt(text, 10, 32); err == nil { // It only informs, so a wrong one is left out.
			req.Attempts = int32(n)
		}
	}
	ticket := r.Park()
	err := x.Producer.SendBack(x.Call(r), req, brokerapi.CompletionFunc[struct{}](func(_ *struct{}, err error) {
		rc, remark := responseCode(err)
		ticket.Put(rc, remark, nil, nil)
		x.Replies.Add(ticket.Conn)
	}))
	return x.Finish(r, err, x.Lanes.Query)
}

// sendResponder encodes the acknowledgement of one send.
type sendResponder struct {
	handlers  *SendHandlers
	ticket    remoting.Ticket
	result    *brokerapi.SendResult // It is borrowed during Done.
	batched   bool                  // the write can wait for ReplyBatch.Flush
	notBefore time.Time             // set if a quota delays the acknowledgement
	shift     static.Shift
}

// Done implements brokerapi.Completion.
func (s *sendResponder) Done(result *brokerapi.SendResult, err error) {
	s.result = result
	rc, remark := responseCode(err)
	if !s.notBefore.IsZero() {
		s.replyLater(rc, remark)
		return
	}
	s.ticket.Put(rc, remark, s, nil)
	if s.batched {
		s.handlers.Replies.Add(s.ticket.Conn)
	} else {
		s.ticket.Conn.Flush()
	}
	s.release()
}

// AppendFields implements header.Appender.
func (s *sendResponder) AppendFields(w *header.Writer) {
	result := s.result
	h := header.SendMessageResponse{
		MsgID: result.MsgID, QueueID: result.QueueID, QueueOffset: result.QueueOffset,
		TransactionID: result.UniqueKey, RecallHandle: result.RecallHandle, SendContext: s.handlers.sendContext(),
	}
	if result.NamedBatch {
		h.BatchUniqID = result.UniqueKey
		h.MsgID, _, _ = strings.Cut(result.MsgID, ",")
	}
	s.shift.Sent(&h)
	h.AppendFields(w)
	if result.Searched {
		w.Bool(rocketmq.RepeatedField, true)
	}
}

func (s *sendResponder) replyLater(rc code.Response, remark string) {
	s.ticket.Settle()
	s.result = new(*s.result)
	for _, borrowed := range [...]*string{&s.result.MsgID, &s.result.UniqueKey, &s.result.RecallHandle} {
		*borrowed = strings.Clone(*borrowed)
	}
	s.handlers.delayed.add(time.Until(s.notBefore), s.ticket.Conn, func() {
		s.ticket.Put(rc, remark, s, nil)
		s.release()
	})
}

func (s *sendResponder) release() {
	*s = sendResponder{}
	sendResponders.Put(s)
}

func responseCode(err error) (rc code.Response, remark string) {
	if err == nil {
		return code.Success, ""
	}
	return remoting.Verdict(err)
}
