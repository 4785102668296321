package rpc

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// maxBatchAcks bounds the messages of one BATCH_ACK_MESSAGE.
const maxBatchAcks = 1 << 14

// Ack serves ACK_MESSAGE.
func (x *PopHandlers) Ack(r *remoting.Request, h *header.AckMessageRequest) error {
	handle, err := receipt.ParseLease(h.ExtraInfo)
	if err != nil {
		return code.New(code.SystemError, "%v", err)
	}
	reply := &ackReply{ticket: r.Park(), replies: &x.Replies}
	reply.single[0] = brokerapi.Ack{
		GroupQueue: brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		Offset:     h.Offset, PopTimeMs: handle.PopTimeMs, HandleMs: handle.InvisibleMs, Member: memberOf(r, handle),
	}
	if h.LiteTopic != "" {
		return x.finishLite(r, x.Lite, x.Lite.Ack(&reply.single[0], h.LiteTopic, reply))
	}
	return x.Finish(r, x.Popper.Ack(x.Call(r), reply.single[:], reply), nil)
}

// memberOf returns the member of a broadcasting group to which a handle belongs, or "".
func memberOf(r *remoting.Request, handle receipt.Handle) (member string) {
	if handle.Broadcast() {
		member, _ = r.Ext(receipt.MemberField)
	}
	return member
}

// BatchAck serves BATCH_ACK_MESSAGE.
func (x *PopHandlers) BatchAck(r *remoting.Request, req *body.BatchAckMessageRequestBody) error {
	if len(req.Acks) == 0 {
		return code.New(code.NoMessage, "the batch has no acks")
	}
	acks := make([]brokerapi.Ack, 0, rocketmq.MaxPopMessages)
	for _, a := range req.Acks {
		source, err := strconv.ParseUint(a.Retry, 10, 8)
		if err != nil || receipt.Source(source) > receipt.RetryV2 {
			return code.New(code.SystemError, "the retry mark of an ack is %.20q, but must be 0, 1 or 2", a.Retry)
		}
		topic := receipt.Source(source).Topic(a.ConsumerGroup, a.Topic)
		key := brokerapi.GroupQueue{Group: a.ConsumerGroup, Topic: topic, QueueID: a.QueueID}
		for bit := range a.BitSet.Bits {
			if len(acks) == maxBatchAcks {
				return code.New(code.InvalidParameter, "a batch can acknowledge at most %d messages", maxBatchAcks)
			}
			offset := a.StartOffset + int64(bit)
			acks = append(acks, brokerapi.Ack{
				GroupQueue: key, Offset: offset, PopTimeMs: a.PopTime, HandleMs: a.InvisibleTime,
			})
		}
	}
	reply := &ackReply{ticket: r.Park(), replies: &x.Replies, batch: true}
	return x.Finish(r, x.Popper.Ack(x.Call(r), acks, reply), nil)
}

// ackReply answers an ack or a batch of acks.
type ackReply struct {
	ticket  remoting.Ticket
	replies *ReplyBatch
	batch   bool
	single  [1]brokerapi.Ack // saves an allocation
}

// Done implements brokerapi.Completion. As in Java, a batch skips messages that do not exist.
func (a *ackReply) Done(result *brokerapi.AckResult, err error) {
	for i := 0; err == nil && i < len(result.Outcomes); i++ {
		if outcome := result.Outcomes[i]; !a.batch || !outcome.Stale {
			err = outcome.Err
		}
	}
	if err != nil {
		a.ticket.Fail(err)
		return
	}
	a.ticket.Put(code.Success, "", nil, nil)
	a.replies.Add(a.ticket.Conn)
}

// ChangeInvisible serves CHANGE_MESSAGE_INVISIBLETIME.
func (x *PopHandlers) ChangeInvisible(r *remoting.Request, h *header.ChangeInvisibleTimeRequest) error {
	handle, err := receipt.ParseLease(h.ExtraInfo)
	if err != nil {
		return code.New(code.SystemError, "%v", err)
	}
	req := brokerapi.ChangeInvisibleRequest{InvisibleMs: h.InvisibleTime, Suspend: h.Suspend, Ack: brokerapi.Ack{
		GroupQueue: brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		Offset:     h.Offset, PopTimeMs: handle.PopTimeMs, HandleMs: handle.InvisibleMs, Member: memberOf(r, handle),
	}}
	_, req.Renewal = r.Ext(adminext.RenewalField)
	ticket := r.Park()
	reviveQueue := handle.ReviveQueue
	type result = brokerapi.ChangeInvisibleResult
	done := brokerapi.CompletionFunc[result](func(changed *result, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		remark := ""
		if changed.Stale {
			remark = receipt.StaleRemark
		}
		x.Replies.succeed(ticket, remark, &header.ChangeInvisibleTimeResponse{
			PopTime: changed.PopTimeMs, InvisibleTime: changed.InvisibleMs, ReviveQid: reviveQueue,
		}, nil)
	})
	if h.LiteTopic != "" {
		return x.finishLite(r, x.Lite, x.Lite.ChangeInvisible(&req, h.LiteTopic, done))
	}
	return x.Finish(r, x.Popper.ChangeInvisible(x.Call(r), &req, done), nil)
}
