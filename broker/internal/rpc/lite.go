package rpc

import (
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// The defaults of Java's headers.
const (
	defaultLiteTopics = 1000
	defaultTopK       = 10
)

// LiteHandlers serves the consumers of lite topics and their operators.
type LiteHandlers struct {
	*Adapter
	Lite *lite.Service
}

// Pop serves POP_LITE_MESSAGE.
func (x *LiteHandlers) Pop(r *remoting.Request, h *header.PopLiteMessageRequest) error {
	meter := x.Quotas.Out(r.User, h.Topic, h.ConsumerGroup)
	if debt := meter.Debt(); debt.Wait > 0 {
		return x.postponePop(r, h.ConsumerGroup, debt, h.PollTime, &header.PopLiteMessageResponse{})
	}
	req := lite.PopRequest{
		Group: h.ConsumerGroup, Parent: h.Topic, Client: h.ClientID, MaxMessages: meter.MaxMessages(h.MaxMsgNum),
		InvisibleMs: h.InvisibleTime, PollTime: pollTime(r, h.PollTime), AttemptID: h.AttemptID,
	}
	err := x.Lite.Pop(x.Call(r), &req, &litePopReply{immediate: r.Park(), held: r.Hold(), meter: meter})
	return x.finishLite(r, x.Lite, err)
}

// finishLite is Finish for a request of the lite service, after which no burst may end.
func (a *Adapter) finishLite(r *remoting.Request, s *lite.Service, err error) error {
	if r.OnLane() {
		s.Flush()
	}
	return a.Finish(r, err, nil)
}

// litePopReply encodes the result of one pop. The tickets are as in pullReply.
type litePopReply struct {
	immediate, held remoting.Ticket
	meter           quota.Meter
}

// Done implements brokerapi.Completion.
func (p *litePopReply) Done(result *brokerapi.PopResult, err error) {
	if err != nil {
		p.immediate.Fail(err)
		return
	}
	p.meter.Charge(len(result.Messages), popBody(result.Messages).Len())
	ticket := p.immediate
	status := store.Found
	if result.Held {
		ticket = p.held
	}
	if len(result.Messages) == 0 {
		status = store.NoMessageInQueue
	}
	ticket.Reply(result.Code, status.String(), &header.PopLiteMessageResponse{
		PopTime: result.PopTimeMs, InvisibleTime: result.InvisibleMs, ReviveQid: receipt.OrderedQueue,
		OrderCountInfo: liteCountInfo(result.Messages),
	}, popBody(result.Messages))
}

// liteCountInfo lists the redeliveries of every message, such as "0;0 qo0%7 2".
func liteCountInfo(messages []brokerapi.PoppedMessage) string {
	info := make([]byte, 0, 2*len(messages))
	for i := range messages {
		if m := &messages[i]; m.Redeliveries > 0 {
			key := "qo0%" + strconv.FormatInt(m.Handle.Offset, 10)
			info = appendInfo(info, receipt.Original, key, int64(m.Redeliveries))
		} else if i > 0 {
			info = append(info, ";0"...)
		} else {
			info = append(info, '0')
		}
	}
	return string(info)
}

// Subscribe serves LITE_SUBSCRIPTION_CTL.
func (x *LiteHandlers) Subscribe(r *remoting.Request, req *body.LiteSubscriptionCtlRequestBody) error {
	if len(r.Body) == 0 {
		return code.New(code.IllegalOperation, "Request body is null.")
	}
	if len(req.SubscriptionSet) == 0 {
		return code.New(code.IllegalOperation, "LiteSubscriptionCtlRequestBody is empty.")
	}
	for i := range req.SubscriptionSet { // Java reads the names of an enum in any case.
		change := &req.SubscriptionSet[i]
		change.Action = strings.ToUpper(change.Action)
		if change.OffsetOption != nil {
			change.OffsetOption.Type = strings.ToUpper(change.OffsetOption.Type)
		}
	}
	ticket := r.Park()
	return x.finishLite(r, x.Lite, x.Lite.Subscribe(x.Call(r), req.SubscriptionSet, func(err error) {
		if err != nil {
			ticket.Fail(err)
		} else {
			x.Replies.succeed(ticket, "", nil, nil)
		}
	}))
}

// BrokerInfo serves GET_BROKER_LITE_INFO.
func (x *LiteHandlers) BrokerInfo(r *remoting.Request) error {
	return replyJSON(r, x.Lite.BrokerInfo())
}

// ParentInfo serves GET_PARENT_TOPIC_INFO.
func (x *LiteHandlers) ParentInfo(r *remoting.Request, h *header.GetParentTopicInfoRequest) error {
	info, err := x.Lite.ParentInfo(h.Topic)
	return replyJSONUnless(r, info, err)
}

// TopicInfo serves GET_LITE_TOPIC_INFO. It needs a lane.
func (x *LiteHandlers) TopicInfo(r *remoting.Request, h *header.GetLiteTopicInfoRequest) error {
	info, err := x.Lite.TopicInfo(h.ParentTopic, h.LiteTopic)
	return replyJSONUnless(r, info, err)
}

// ClientInfo serves GET_LITE_CLIENT_INFO.
func (x *LiteHandlers) ClientInfo(r *remoting.Request, h *header.GetLiteClientInfoRequest) error {
	info, err := x.Lite.ClientInfo(h.ParentTopic, h.Group, h.ClientID, int(h.MaxCount.Or(defaultLiteTopics)))
	return replyJSONUnless(r, info, err)
}

// GroupInfo serves GET_LITE_GROUP_INFO. It needs a lane.
func (x *LiteHandlers) GroupInfo(r *remoting.Request, h *header.GetLiteGroupInfoRequest) error {
	k := h.TopK.Or(0)
	if k <= 0 {
		k = defaultTopK
	}
	info, err := x.Lite.GroupInfo(h.Group, h.LiteTopic, int(k))
	return replyJSONUnless(r, info, err)
}

// Dispatch serves TRIGGER_LITE_DISPATCH.
func (x *LiteHandlers) Dispatch(r *remoting.Request, h *header.TriggerLiteDispatchRequest) error {
	return replyEmpty(r, x.Lite.Dispatch(h.Group, h.ClientID))
}

// replyJSONUnless is replyJSON if err is nil, and otherwise returns err.
func replyJSONUnless(r *remoting.Request, v any, err error) error {
	if err != nil {
		return err
	}
	return replyJSON(r, v)
}
