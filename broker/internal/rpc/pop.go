package rpc

import (
	"cmp"
	"math"
	"strconv"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

const (
	// initModeMin is Java's ConsumeInitMode.MIN.
	initModeMin = 0
	// pollMargin is how much earlier than asked a long poll ends, so that its answer is in time.
	pollMargin = 50 * time.Millisecond
)

// PopHandlers serves POP consumers.
type PopHandlers struct {
	*Adapter
	Config func() *conf.Broker
	Popper brokerapi.Popper
	Lite   *lite.Service
}

type popCompletion = brokerapi.CompletionFunc[brokerapi.PopResult]

// Pop serves POP_MESSAGE.
func (x *PopHandlers) Pop(r *remoting.Request, h *header.PopMessageRequest) error {
	meter := x.Quotas.Out(r.User, h.Topic, h.ConsumerGroup)
	if debt := meter.Debt(); debt.Wait > 0 && !x.Lanes.repeatsRead(r) {
		return x.postponePop(r, h.ConsumerGroup, debt, h.PollTime, &header.PopMessageResponse{})
	}
	req := brokerapi.PopRequest{
		GroupQueue:  brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		MaxMessages: meter.MaxMessages(h.MaxMsgNums), InvisibleMs: h.InvisibleTime, PollTime: pollTime(r, h.PollTime),
		FromFirst: h.InitMode == initModeMin, Expression: h.Exp, ExpressionType: h.ExpType,
		Ordered: h.Order, AttemptID: h.AttemptID, Waited: waited(r),
	}
	if member, ok := r.Ext(receipt.MemberField); ok {
		joinedMs, err := millisField(r, receipt.JoinedField, 1)
		if err != nil {
			return err
		}
		req.Member = member
		req.JoinedMs = joinedMs
	}
	reply := &popReply{immediate: r.Park(), held: r.Hold(), ordered: h.Order, meter: meter}
	if !x.Config().PopResponseReturnActualRetryTopic {
		reply.topicLen = len(h.Topic)
	}
	call := x.ConsumerCall(r)
	if call.Origin == nil {
		_, req.Unnamed = r.Ext(rocketmq.PollSliceField)
	}
	_, err := x.Popper.Pop(call, &req, reply)
	if r.OnLane() { // No burst ends after a request in the pull lane.
		x.Popper.Flush()
	}
	return x.Finish(r, err, x.Lanes.Pull)
}

func millisField(r *remoting.Request, name string, least int64) (int64, error) {
	text, _ := r.Ext(name)
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < least {
		return 0, code.New(code.InvalidParameter, "%s is %.30q, but must be a time in ms", name, text)
	}
	return ms, nil
}

// keeper is the part that the services for POP and for lite topics share.
type keeper interface {
	Keep(brokerapi.Call, *brokerapi.KeepRequest, brokerapi.Completion[int64]) error
	Flush()
}

// Keep serves KEEP_CONSUMER.
func (x *PopHandlers) Keep(r *remoting.Request, h *header.PopMessageRequest) error {
	client, _ := r.Ext(receipt.MemberField)
	if client == "" {
		return code.New(code.InvalidParameter, "%s is missing", receipt.MemberField)
	}
	joinedMs, joinedErr := millisField(r, receipt.JoinedField, 1)
	keepForMs, err := millisField(r, receipt.KeepForField, 0)
	if err := cmp.Or(joinedErr, err); err != nil {
		return err
	}
	var service keeper = x.Popper
	if x.Lite.Binds(h.ConsumerGroup) {
		service = x.Lite
	}
	ticket := r.Park()
	err = service.Keep(x.Call(r), &brokerapi.KeepRequest{
		Group: h.ConsumerGroup, Topic: h.Topic, Client: client,
		JoinedMs: joinedMs, InvisibleMs: h.InvisibleTime, KeepForMs: keepForMs,
	}, brokerapi.CompletionFunc[int64](func(knownMs *int64, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		text := strconv.FormatInt(cmp.Or(*knownMs, joinedMs), 10)
		ticket.Reply(code.Success, "", rocketmq.WithFields(nil, receipt.JoinedField, text), nil)
	}))
	if r.OnLane() {
		service.Flush()
	}
	return x.Finish(r, err, x.Lanes.Pull)
}

// postponePop makes a pop wait for its quota, or answers it with an empty header once its time is over.
func (a *Adapter) postponePop(
	r *remoting.Request, group string, debt quota.Debt, pollMs int64, empty header.Appender,
) error {
	if maxWait := max(pollTime(r, pollMs), refusalDelay-r.Age()); maxWait > 0 {
		return a.postponeRead(r, group, debt, maxWait)
	}
	_, remark := remoting.Verdict(debt.Refuse(r.Version))
	r.Reply(code.PollingTimeout, remark, empty, nil)
	return nil
}

// Peek serves PEEK_MESSAGE.
func (x *PopHandlers) Peek(r *remoting.Request, h *header.PeekMessageRequest) error {
	meter := x.Quotas.Out(r.User, h.Topic, h.ConsumerGroup)
	if debt := meter.Debt(); debt.Wait > 0 {
		return debt.Refuse(r.Version)
	}
	req := brokerapi.PopRequest{
		GroupQueue:  brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		MaxMessages: h.MaxMsgNums,
	}
	ticket := r.Park()
	return x.Finish(r, x.Popper.Peek(x.Call(r), &req, popCompletion(func(result *brokerapi.PopResult, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		meter.Charge(len(result.Messages), popBody(result.Messages).Len())
		rc := code.Success
		status := store.Found
		if len(result.Messages) == 0 {
			rc = code.PullNotFound
			status = store.NoMessageInQueue
		}
		ticket.Reply(rc, status.String(), &header.PopMessageResponse{RestNum: result.Backlog}, popBody(result.Messages))
	})), x.Lanes.Pull)
}

// Notify serves NOTIFICATION.
func (x *PopHandlers) Notify(r *remoting.Request, h *header.NotificationRequest) error {
	req := brokerapi.PopRequest{
		GroupQueue: brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		PollTime:   pollTime(r, h.PollTime), Expression: h.Exp, ExpressionType: h.ExpType,
		Ordered: h.Order, AttemptID: h.AttemptID,
	}
	ticket := r.Hold()
	done := popCompletion(func(result *brokerapi.PopResult, err error) {
		if err != nil {
			ticket.Fail(err)
			return
		}
		ticket.Reply(code.Success, "", &header.NotificationResponse{
			HasMsg: result.Code == code.Success, PollingFull: result.Code == code.PollingFull,
		}, nil)
	})
	if h.IsLiteConsumer.Or(false) {
		return x.Finish(r, x.Lite.Pop(x.Call(r), &lite.PopRequest{
			Group: h.ConsumerGroup, Parent: h.Topic, Client: h.ClientID, PollTime: req.PollTime, Notify: true,
		}, done), nil)
	}
	_, err := x.Popper.Notify(x.ConsumerCall(r), &req, done)
	return x.Finish(r, err, x.Lanes.Pull)
}

// PollingInfo serves POLLING_INFO.
func (x *PopHandlers) PollingInfo(r *remoting.Request, h *header.PollingInfoRequest) error {
	key := brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID}
	n, err := x.Popper.PollingCount(x.Call(r), key)
	if err != nil {
		return x.Finish(r, err, nil)
	}
	return r.OK(&header.PollingInfoResponse{PollingNum: int32(n)}, nil)
}

// Rollback serves POP_ROLLBACK, which moves Java's POP state from RocksDB into the CommitLog.
// Castor's is always there.
func (x *PopHandlers) Rollback(r *remoting.Request) error { return r.OK(nil, nil) }

// pollTime returns how long a request may still wait. It ignores bornTime, which is the reading of
// another machine's clock, or 0.
func pollTime(r *remoting.Request, askedMs int64) time.Duration {
	remaining := time.Duration(min(max(askedMs, 0), math.MaxInt32))*time.Millisecond - pollMargin - r.Age()
	if text, ok := r.Ext(rocketmq.PollSliceField); ok {
		sliceMs, _ := strconv.ParseInt(text, 10, 32)
		remaining = min(remaining, time.Duration(sliceMs)*time.Millisecond-r.Age())
	}
	return remaining
}

// waited returns the time since a consumer has sent a pop, which followers and proxies may have repeated.
func waited(r *remoting.Request) time.Duration {
	sum := r.Age()
	for _, field := range [...]string{rocketmq.WaitedField, rocketmq.HopWaitedField} {
		if text, ok := r.Ext(field); ok {
			ms, _ := strconv.ParseUint(text, 10, 31) // A malformed time counts as none.
			sum += time.Duration(ms) * time.Millisecond
		}
	}
	return sum
}

// popReply encodes the result of one pop. The tickets are as in pullReply.
type popReply struct {
	immediate, held remoting.Ticket
	ordered         bool
	meter           quota.Meter
	// topicLen is the length of the requested topic, with which the names of its retry topics end.
	// It is 0 if retries keep their topic.
	topicLen int
}

// Done implements brokerapi.Completion.
func (p *popReply) Done(result *brokerapi.PopResult, err error) {
	if err != nil {
		p.immediate.Fail(err)
		return
	}
	p.meter.Charge(len(result.Messages), popBody(result.Messages).Len())
	h := header.PopMessageResponse{
		PopTime: result.PopTimeMs, InvisibleTime: result.InvisibleMs, RestNum: result.Backlog,
	}
	h.StartOffsetInfo, h.MsgOffsetInfo = offsetInfos(result.Messages)
	if p.ordered {
		h.ReviveQid = receipt.OrderedQueue
		h.OrderCountInfo = orderCountInfo(result.Messages)
	}
	var fields header.Appender = &h
	if result.JoinedMs != 0 {
		h.ReviveQid = receipt.BroadcastQueue
		h.OrderCountInfo = orderCountInfo(result.Messages)
		fields = rocketmq.WithFields(&h, receipt.JoinedField, strconv.FormatInt(result.JoinedMs, 10))
	}
	for i := range result.Messages {
		if m := &result.Messages[i]; m.Handle.Source != receipt.Original && p.topicLen > 0 {
			m.Record = restoreTopic(m, p.topicLen)
		}
	}
	ticket := p.immediate
	status := store.Found
	if result.Held {
		ticket = p.held
	}
	if len(result.Messages) == 0 {
		status = store.NoMessageInQueue
	}
	ticket.Reply(result.Code, status.String(), fields, popBody(result.Messages))
}

// restoreTopic returns a retry under the name of its original topic, with its handle in POP_CK. If
// the handle does not fit, the record stays as it is, which clients also accept.
func restoreTopic(m *brokerapi.PoppedMessage, topicLen int) []byte {
	var v message.View
	if v.Parse(m.Record) != nil || len(v.Topic()) < topicLen {
		return m.Record
	}
	d := rocketmq.PopDelivery.Draft(&v, v.StoreHost(), nil)
	d.Topic = string(v.Topic()[len(v.Topic())-topicLen:])
	d.QueueID = v.QueueID()
	d.Properties = message.AppendProp(d.Properties, message.PropPopCK, m.Handle.String())
	d.CRC = false
	if d.Prepare() != nil {
		return m.Record
	}
	return d.Encode(make([]byte, 0, d.Size()), v.QueueOffset(), v.PhyOffset(), v.StoreTimestamp())
}

// offsetInfos returns startOffsetInfo and msgOffsetInfo, such as "0 3 120" and "0 3 120,121,125".
func offsetInfos(messages []brokerapi.PoppedMessage) (string, string) {
	starts := make([]byte, 0, 64)
	offsets := make([]byte, 0, 512)
	for i := range messages {
		if h := &messages[i].Handle; h.Offset == h.StartOffset {
			queue := strconv.Itoa(int(h.QueueID))
			starts = appendInfo(starts, h.Source, queue, h.Offset)
			offsets = appendInfo(offsets, h.Source, queue, h.Offset)
		} else {
			offsets = strconv.AppendInt(append(offsets, ','), h.Offset, 10)
		}
	}
	return string(starts), string(offsets)
}

// orderCountInfo lists the redeliveries of each message that has any, and each queue's minimum.
func orderCountInfo(messages []brokerapi.PoppedMessage) string {
	var info []byte
	least := int32(math.MaxInt32)
	for i, m := range messages {
		queue := strconv.Itoa(int(m.Handle.QueueID))
		if m.Redeliveries > 0 {
			key := "qo" + queue + "%" + strconv.FormatInt(m.Handle.Offset, 10)
			info = appendInfo(info, m.Handle.Source, key, int64(m.Redeliveries))
		}
		least = min(least, m.Redeliveries)
		if i+1 == len(messages) || messages[i+1].Handle.QueueID != m.Handle.QueueID ||
			messages[i+1].Handle.Source != m.Handle.Source {
			info = appendInfo(info, m.Handle.Source, queue, int64(least))
			least = math.MaxInt32
		}
	}
	return string(info)
}

func appendInfo(info []byte, source receipt.Source, key string, value int64) []byte {
	if len(info) > 0 {
		info = append(info, ';')
	}
	info = append(append(info, '0'+byte(source), ' '), key...)
	return strconv.AppendInt(append(info, ' '), value, 10)
}

// popBody is a remoting.Body that holds the records back to back.
type popBody []brokerapi.PoppedMessage

func (b popBody) Len() (n int) {
	for i := range b {
		n += len(b[i].Record)
	}
	return n
}

func (b popBody) AppendTo(dst []byte) []byte {
	for i := range b {
		dst = append(dst, b[i].Record...)
	}
	return dst
}
