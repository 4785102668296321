package messaging

import (
	"cmp"
	"errors"
	"strconv"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/tracing"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// errStale means that a broker which accepts late requests has no lease to change.
var errStale = mqv2.Code_INVALID_RECEIPT_HANDLE.Errorf("%s: %s", receipt.Expired, receipt.StaleRemark)

// lease identifies one delivery of a message.
type lease struct{ group, topic, handle string }

// namedLease returns the lease of a request. A handle of Apache's proxy lacks the lite topic, so the
// request's own field completes it.
func namedLease(group, topic *mqv2.Resource, handle, liteTopic string) lease {
	if liteTopic != "" {
		if h, err := convert.ParseHandle(handle); err == nil && h.LiteTopic == "" {
			h.LiteTopic = liteTopic
			handle = h.String()
		}
	}
	return lease{group.Name, topic.Name, handle}
}

func (s *Service) ack(c *call, req *mqv2.AckMessageRequest) (response, error) {
	if err := convert.CheckNames(req.Topic, req.Group); err != nil {
		return nil, err
	}
	if n := len(req.Entries); n == 0 || n > maxEntries {
		return nil, mqv2.Code_BAD_REQUEST.Errorf("an ack must have 1 to %d entries, not %d", maxEntries, n)
	}
	client := s.findSession(c)
	entries := make([]*mqv2.AckMessageResultEntry, len(req.Entries))
	inParallel(len(entries), func(i int) {
		e := req.Entries[i]
		l := namedLease(req.Group, req.Topic, e.ReceiptHandle, e.GetLiteTopic())
		client.stopRenewal(l) // The handle stays valid, so the client can repeat a failed ack.
		err := s.traceOutcome(c, l, e.MessageId, tracing.Consumed, s.ackLease(c, l))
		client.unmarkAfter(err, c, l)
		entries[i] = &mqv2.AckMessageResultEntry{
			MessageId: e.MessageId, ReceiptHandle: e.ReceiptHandle, Status: statusOf(err),
		}
	})
	return &mqv2.AckMessageResponse{Status: commonStatus(entries), Entries: entries}, nil
}

func (s *Service) changeInvisible(c *call, req *mqv2.ChangeInvisibleDurationRequest) (response, error) {
	ms, err := s.invisibleMs(req.InvisibleDuration, 0)
	if err := cmp.Or(convert.CheckNames(req.Topic, req.Group), err); err != nil {
		return nil, err
	}
	l := namedLease(req.Group, req.Topic, req.ReceiptHandle, req.GetLiteTopic())
	client := s.findSession(c)
	renewed := client.stopRenewal(l)
	pushes := renewed || client.pushes()
	// The broker would keep a message that the client gives up.
	wouldMark := pushes && ms > 0 && isMarkedBySuspension(l.handle)
	handle, err := s.changeLease(c, l, ms, req.GetSuspend() && !wouldMark)
	client.unmarkAfter(err, c, l)
	if renewed && !req.GetSuspend() { // A push consumer reports a failure. Others may only want more time.
		err = s.traceOutcome(c, l, req.MessageId, tracing.Failed, err)
	}
	return &mqv2.ChangeInvisibleDurationResponse{Status: statusOK, ReceiptHandle: handle}, err
}

func (s *Service) forwardToDeadLetters(c *call, req *mqv2.ForwardMessageToDeadLetterQueueRequest) (response, error) {
	if err := convert.CheckNames(req.Topic, req.Group); err != nil {
		return nil, err
	}
	l := namedLease(req.Group, req.Topic, req.ReceiptHandle, req.GetLiteTopic())
	client := s.findSession(c)
	client.stopRenewal(l)
	err := s.deadLetter(c, l, rocketmq.AttemptsField, strconv.Itoa(int(req.DeliveryAttempt)))
	client.unmarkAfter(err, c, l)
	return &mqv2.ForwardMessageToDeadLetterQueueResponse{Status: statusOK}, err
}

func (s *Service) invisibleMs(d *durationpb.Duration, shortest int64) (int64, error) {
	ms := d.AsDuration().Milliseconds()
	switch illegal, longest := mqv2.Code_ILLEGAL_INVISIBLE_TIME, s.Config.MaxInvisibleMs; {
	case ms < shortest:
		return 0, illegal.Errorf("the invisibleTime is too small. min is %d ms, not %d", shortest, ms)
	case convert.Exceeds(ms, longest):
		return 0, illegal.Errorf("the invisibleTime is too large. max is %d ms, not %d", longest, ms)
	}
	return ms, nil
}

func (s *Service) ackLease(c *call, l lease) error {
	h, err := convert.ParseHandle(l.handle)
	if err != nil {
		return err
	}
	_, err = s.do(c, h.BrokerName, code.AckMessage, c.forHandle(h, &header.AckMessageRequest{
		ConsumerGroup: l.group, Topic: h.Source.Topic(l.group, l.topic), LiteTopic: h.LiteTopic,
		QueueID: h.QueueID, Offset: h.Offset, ExtraInfo: l.handle,
	}), nil)
	return leaseError(err)
}

// changeLease moves the end of a lease and returns a new handle. The old one stays valid.
func (s *Service) changeLease(c *call, l lease, invisibleMs int64, suspend bool, more ...string) (string, error) {
	h, err := convert.ParseHandle(l.handle)
	if err != nil {
		return "", err
	}
	fields := c.forHandle(h, &header.ChangeInvisibleTimeRequest{
		ConsumerGroup: l.group, Topic: h.Source.Topic(l.group, l.topic), LiteTopic: h.LiteTopic,
		QueueID: h.QueueID, Offset: h.Offset, ExtraInfo: l.handle, InvisibleTime: invisibleMs, Suspend: suspend,
	})
	if len(more) > 0 {
		fields = rocketmq.WithFields(fields, more...)
	}
	reply, err := s.do(c, h.BrokerName, code.ChangeMessageInvisibleTime, fields, nil)
	if err != nil {
		return "", leaseError(err)
	}
	if string(reply.Remark) == receipt.StaleRemark {
		return "", errStale
	}
	var changed header.ChangeInvisibleTimeResponse
	err = reply.Decode(&changed)
	h.PopTimeMs = changed.PopTime
	h.InvisibleMs = changed.InvisibleTime
	return h.String(), err
}

// deadLetter copies a message to its group's dead-letter topic, and then acknowledges it. A broker that
// refuses late requests does so at the extension of the lease, before anything is stored. more holds further
// fields of the request for the copy.
func (s *Service) deadLetter(c *call, l lease, more ...string) error {
	h, err := convert.ParseHandle(l.handle)
	if err != nil {
		return err
	}
	id, err := s.checkLogOffset(c, l, h)
	if err != nil {
		return err
	}
	_, err = s.changeLease(c, l, int64(s.Config.DefaultInvisibleMs), false)
	if err != nil && !errors.Is(err, errStale) {
		return err
	}
	_, err = s.do(c, h.BrokerName, code.ConsumerSendMsgBack, rocketmq.WithFields(&header.ConsumerSendMsgBackRequest{
		Group: l.group, Offset: h.LogOffset, DelayLevel: -1, OriginTopic: l.topic,
	}, more...), nil)
	if err != nil {
		return leaseError(err)
	}
	s.Traces.Finished(c.caller, l.group, l.topic, l.handle, id, tracing.DeadLetter)
	if err := s.ackLease(c, l); statusOf(err).Code != mqv2.Code_INVALID_RECEIPT_HANDLE {
		return err
	}
	return nil // The dead letter is stored, although the message may also be delivered again.
}

// checkLogOffset verifies that a handle's CommitLog offset is that of the leased message. Otherwise
// a client could copy a message of any topic into its own dead-letter topic. It returns the message's id.
func (s *Service) checkLogOffset(c *call, l lease, h convert.Handle) (string, error) {
	if h.LogOffset < 0 {
		return "", mqv2.Code_INVALID_RECEIPT_HANDLE.Errorf(
			"commit log offset is empty: the receipt handle was not issued by a proxy")
	}
	reply, err := s.Cluster.Shared.Do(c.ctx, h.BrokerName, upstream.Request{
		Code: code.ViewMessageByID, Header: &header.ViewMessageRequest{Topic: l.topic, Offset: h.LogOffset},
	})
	if err != nil && !upstream.HasCode(err, code.SystemError) {
		return "", leaseError(err)
	}
	var v message.View
	if err != nil || v.Parse(reply.Body) != nil || !h.Locates(&v, l.group, l.topic) {
		return "", mqv2.Code_INVALID_RECEIPT_HANDLE.Errorf(
			"the receipt handle does not locate a message of %s", l.topic)
	}
	return convert.MessageID(&v), nil
}

// leaseError maps permanent failures to the only status after which clients stop retrying.
func leaseError(err error) error {
	if errors.Is(err, upstream.ErrUnknownBroker) ||
		upstream.HasCode(err, code.NoMessage, code.MessageIllegal, code.TopicNotExist) {
		return mqv2.Code_INVALID_RECEIPT_HANDLE.Errorf("%s", statusOf(err).Message)
	}
	return err
}

// inParallel calls f for 0 to n-1, a pop's worth at a time.
func inParallel(n int, f func(i int)) {
	if n == 1 {
		f(0)
		return
	}
	var wg panics.Group
	for first := range min(n, rocketmq.MaxPopMessages) {
		wg.Go(func() {
			for i := first; i < n; i += rocketmq.MaxPopMessages {
				f(i)
			}
		})
	}
	wg.Wait()
}
