package messaging

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// slowReaderTimeout is how long a client may take to read one message.
	slowReaderTimeout = 30 * time.Second
	// initModeMax starts a new group near the end of its queues.
	initModeMax = 1
)

var (
	errNoMessage = mqv2.Code_MESSAGE_NOT_FOUND.Errorf("no new message")
	// errFilterChanged ends a receive on all brokers.
	errFilterChanged = mqv2.Code_MESSAGE_NOT_FOUND.Errorf("the consumer has changed its filter")
)

// popRequest is a validated ReceiveMessage. As a header it asks for the remaining poll time, which
// is shorter when it is repeated on a new master.
type popRequest struct {
	fields      header.PopMessageRequest
	broker      string // Set by popFrom, as are maxAttempts, liteClient and the field Order.
	began       time.Time
	until       time.Time
	selector    convert.Filter
	maxAttempts int32
	assignment  assignment
	heldAttempt string    // It replaces the attempt id if the brokers are to know who holds the leases.
	pushes      bool      // The client is a push consumer.
	liteClient  string    // The client id, if the consumer group is bound to a parent of lite topics.
	member      string    // The client id, which is sent along with joined.
	joined      *joinTime // Nil unless the consumer group broadcasts.
}

func (p *popRequest) AppendFields(w *header.Writer) {
	h := p.fields
	h.BornTime = time.Now().UnixMilli()
	h.PollTime = max(0, time.Until(p.until).Milliseconds())
	h.AttemptID = cmp.Or(p.heldAttempt, h.AttemptID)
	if !p.began.IsZero() {
		w.String(rocketmq.WaitedField, strconv.FormatInt(time.Since(p.began).Milliseconds(), 10))
	}
	if p.joined != nil {
		w.String(receipt.MemberField, p.member)
		p.joined.AppendFields(w)
	}
	if p.liteClient == "" {
		h.AppendFields(w)
		return
	}
	lite := header.PopLiteMessageRequest{
		ClientID: p.liteClient, ConsumerGroup: h.ConsumerGroup, Topic: h.Topic, MaxMsgNum: h.MaxMsgNums,
		InvisibleTime: h.InvisibleTime, PollTime: h.PollTime, BornTime: h.BornTime, AttemptID: h.AttemptID,
	}
	lite.AppendFields(w)
}

func (p *popRequest) leaseOf(d *convert.Delivery) lease {
	return lease{group: p.fields.ConsumerGroup, topic: p.fields.Topic, handle: d.Handle}
}

func (p *popRequest) parse(reply *remoting.Reply) ([]convert.Delivery, error) {
	if p.liteClient != "" {
		var h header.PopLiteMessageResponse
		if err := cmp.Or(reply.Err(), reply.Decode(&h)); err != nil {
			return nil, err
		}
		return convert.ParseLitePop(&h, reply.Body, p.broker)
	}
	var h header.PopMessageResponse
	if err := cmp.Or(reply.Err(), reply.Decode(&h)); err != nil {
		return nil, err
	}
	return convert.ParsePop(&h, reply.Body, p.broker, p.fields.ConsumerGroup)
}

// receive writes a status, the messages and a timestamp. Clients depend on that order.
func (s *Service) receive(c *call, req *mqv2.ReceiveMessageRequest) error {
	wait := s.pollTime(c, req.LongPollingTimeout)
	cancel := c.limit(wait + backgroundTimeout)
	defer cancel()
	p, err := s.planPop(req, time.Now().Add(wait))
	if err != nil {
		return err
	}
	client, err := s.openSession(c)
	if err != nil {
		return err
	}
	defer client.release()
	defer context.AfterFunc(client.ctx, cancel)()
	if err := client.noteReceive(req); err != nil {
		return err
	}
	p.began = time.Now()
	p.assignment = assignmentOf(req)
	client.noteArrival(c, p)
	list, err := s.popAny(c, client, p, req)
	if err != nil {
		return err
	}
	if req.AutoRenew && s.Config.AutoRenew {
		err = client.startRenewal(c, p, list)
	}
	var suspect *convert.Delivery
	if err == nil {
		suspect, err = s.deliver(c, list, req.MessageQueue.Topic, &mqv2.ReceiveMessageResponse{
			Content: &mqv2.ReceiveMessageResponse_DeliveryTimestamp{DeliveryTimestamp: timestamppb.Now()},
		})
	}
	if err != nil {
		for i := range list {
			client.stopRenewal(p.leaseOf(&list[i]))
		}
		s.giveBackBroken(c.caller, p, list, suspect)
		return err
	}
	client.noteWritten(p, list)
	return nil
}

// planPop validates a request. The pop reads all queues of the broker, whichever the request names:
// the Node.js client only ever names queue 0. The broker answers an ordered pop from one of them.
func (s *Service) planPop(req *mqv2.ReceiveMessageRequest, until time.Time) (*popRequest, error) {
	topic := req.MessageQueue.GetTopic()
	selector, err := convert.ParseFilter(req.FilterExpression)
	if err := cmp.Or(convert.CheckNames(topic, req.Group), err); err != nil {
		return nil, err
	}
	invisibleMs := int64(s.Config.DefaultInvisibleMs)
	if renewed := req.AutoRenew && s.Config.AutoRenew; !renewed && req.InvisibleDuration != nil {
		if invisibleMs, err = s.invisibleMs(req.InvisibleDuration, s.Config.MinInvisibleMs); err != nil {
			return nil, err
		}
	}
	return &popRequest{until: until, selector: selector, pushes: req.AutoRenew, fields: header.PopMessageRequest{
		ConsumerGroup: req.Group.Name, Topic: topic.Name, QueueID: allQueues, InitMode: initModeMax,
		MaxMsgNums: min(cmp.Or(req.BatchSize, 1), rocketmq.MaxPopMessages), InvisibleTime: invisibleMs,
		ExpType: selector.Type, Exp: selector.Expression, AttemptID: receipt.KeptAttempt(req.GetAttemptId()),
	}}, nil
}

func errNotReadable(topic string) error {
	return mqv2.Code_FORBIDDEN.Errorf("no readable queue in the topic %s", topic)
}

// popFrom polls one broker until it has messages to deliver. It continues across a change of master.
func (s *Service) popFrom(c *call, client *session, request popRequest, broker string) ([]convert.Delivery, error) {
	p := &request
	group, err := s.Cluster.ConsumerGroup(c.ctx, broker, p.fields.ConsumerGroup, false)
	if err != nil {
		return nil, err
	}
	p.broker = broker
	p.maxAttempts = convert.MaxAttempts(group)
	p.fields.Order = group.ConsumeMessageOrderly
	broadcasts := schema.Broadcasts(group.Attributes)
	joined := client.subscribe(p.fields.ConsumerGroup, p.fields.Topic)
	joined.noteModel(broadcasts)
	if broadcasts {
		p.joined = joined
	}
	if p.pushes && isOrdered(group) {
		p.heldAttempt = receipt.AttemptOf(c.caller.ClientID, cmp.Or(p.fields.AttemptID, rand.Text()))
	}
	if p.pushes && p.fields.Order && schema.OrdersByKey(group.Attributes) {
		// A push consumer works through a batch in turn, and retries a failed message before the next.
		p.fields.MaxMsgNums = 1
		if !client.awaitRoom(c.ctx, p) {
			return nil, errNoMessage
		}
	}
	caller := c.caller
	p.member = caller.ClientID
	req := upstream.Request{Caller: caller, Code: code.PopMessage, Header: p, Late: func(reply *remoting.Reply) {
		if list, err := p.parse(reply); err == nil {
			s.giveBack(caller, p, list)
		}
	}}
	if convert.BoundTopic(group) != "" {
		if err := s.admitLitePop(c, client, p, group); err != nil {
			return nil, err
		}
		req.Code = code.PopLiteMessage
		p.liteClient = caller.ClientID
	}
	for {
		if c.conn.Unread.Used() >= c.conn.Unread.Limit {
			s.Refusals.Add(limits.UnreadBytes, c.owner)
			return nil, overLimit(c.owner, limits.UnreadBytes)
		}
		reply, err := client.link().Do(c.ctx, p.broker, req)
		p.joined.learn(reply)
		switch {
		case errors.Is(err, context.Canceled), errors.Is(err, upstream.ErrLinkClosed):
			return nil, errNoMessage
		case upstream.HasCode(err, code.PullNotFound):
			return nil, errFilterChanged
		case upstream.HasCode(err, code.PollingTimeout):
			if time.Now().Before(p.until) {
				time.Sleep(10 * time.Millisecond) // A master that is resigning answers at once.
			}
		case err != nil:
			return nil, err
		default:
			list, err := p.parse(reply)
			if err == nil {
				list, err = s.sift(c, p, list)
			}
			if err != nil || len(list) > 0 {
				return list, err
			}
		}
		if time.Until(p.until) < 2*replyMargin {
			return nil, errNoMessage
		}
	}
}

// sift acknowledges messages with another tag and moves exhausted ones to the dead-letter topic.
// If that fails, the message returns after its invisible time.
func (s *Service) sift(c *call, p *popRequest, list []convert.Delivery) (kept []convert.Delivery, err error) {
	kept = list[:0]
	for i := range list {
		switch d := &list[i]; {
		case !p.selector.Accepts(&d.Record):
			err = cmp.Or(s.ackLease(c, p.leaseOf(d)), err)
		case d.Retries >= p.maxAttempts && !strings.HasPrefix(p.fields.Topic, message.DLQPrefix):
			err = cmp.Or(s.giveUp(c, p, d), err)
		default:
			kept = append(kept, *d)
		}
	}
	if len(kept) > 0 {
		return s.cutBeforeRefused(c, p, kept), nil
	}
	return nil, err
}

// giveUp makes a dead letter of a message that has had its attempts.
func (s *Service) giveUp(c *call, p *popRequest, d *convert.Delivery) error {
	fields := []string{rocketmq.RetriedField, "true", rocketmq.AttemptsField, strconv.Itoa(int(d.Retries))}
	if s.isRefused(p, d) {
		fields = append(fields, rocketmq.UndeliverableField, "true")
	}
	return s.deadLetter(c, p.leaseOf(d), fields...)
}

// deliver writes the responses of a receive or a pull, which both have the message in field 2. It returns the
// largest message whose writing has begun, or nil.
func (s *Service) deliver(
	c *call, list []convert.Delivery, topic *mqv2.Resource, last proto.Message,
) (largest *convert.Delivery, _ error) {
	if err := s.authorize(c); err != nil {
		return nil, err
	}
	size := 0
	expanded := 0
	for i := range list {
		size += list[i].Record.Size()
		if v := &list[i].Record; v.SysFlag()&message.FlagCompressed != 0 {
			const maxRatio = 1000 // That of zlib. Messages are expanded one at a time.
			expanded = max(expanded, min(v.Size()*maxRatio, int(s.Limits().Config.MaxMessageSize)))
		}
	}
	// A delivery that exceeds a limit takes all of it. Otherwise its queue would stand still.
	charge := func(b *limits.Budget) int { return int(min(int64(size+expanded), b.Limit)) }
	budgets := [...]*limits.Budget{&c.conn.Unread, &s.Unread}
	for _, b := range budgets {
		if !b.Take(c.owner, charge(b)) {
			return nil, overLimit(c.owner, limits.UnreadBytes)
		}
		defer func() { b.Release(c.owner, charge(b)) }()
	}
	stalled := time.AfterFunc(slowReaderTimeout, func() {
		s.Log.Warn("connection closed: the client does not read its messages", zap.Stringer("peer", c.conn.Peer))
		_ = c.conn.Close()
	})
	defer stalled.Stop()
	if err := c.sendStatus(statusOK); err != nil {
		return nil, err
	}
	bodies := 0
	largestBody := 0
	for i := range list {
		m := &mqv2.ReceiveMessageResponse_Message{
			Message: convert.ToClient(&list[i], topic, s.Limits().Config.MaxMessageSize),
		}
		if err := c.stream.SendMsg(&mqv2.ReceiveMessageResponse{Content: m}); err != nil {
			return largest, err
		}
		if n := len(m.Message.Body); largest == nil || n > largestBody {
			largest = &list[i]
			largestBody = n
		}
		s.traceDelivery(c, m.Message)
		bodies += len(m.Message.Body)
		stalled.Reset(slowReaderTimeout)
	}
	if expanded > bodies { // The estimate must not crowd out other deliveries.
		for _, b := range budgets {
			b.Release(c.owner, max(charge(b)-size-bodies, 0))
		}
		expanded = bodies
	}
	return largest, c.sendLast(last)
}

// sendLast sends a response, and waits until it and all earlier ones are written. SendMsg alone
// returns while up to 64 KiB are still queued.
func (c *call) sendLast(response proto.Message) error {
	last := &tracked{response: response, stream: c.stream.Context(), freed: make(chan error, 1)}
	if err := c.stream.SendMsg(last); err != nil {
		return err
	}
	return status.FromContextError(last.wait()).Err()
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
