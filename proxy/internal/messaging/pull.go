package messaging

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// pullRequest asks for the remaining poll time, as popRequest does.
type pullRequest struct {
	fields header.PullMessageRequest
	until  time.Time
}

func (p pullRequest) AppendFields(w *header.Writer) {
	p.fields.SuspendTimeoutMillis = max(0, time.Until(p.until).Milliseconds())
	p.fields.AppendFields(w)
}

// pull writes a status, the messages and the next offset.
func (s *Service) pull(c *call, req *mqv2.PullMessageRequest) error {
	queue := req.MessageQueue
	selector, filterErr := convert.ParseFilter(req.FilterExpression)
	wait := s.pollTime(c, req.LongPollingTimeout)
	err := cmp.Or(checkPulledNames(queue.GetTopic(), req.Group), checkOffset(req.Offset), filterErr)
	if err != nil {
		return err
	}
	cancel := c.limit(wait + backgroundTimeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	h := pullRequest{until: time.Now().Add(wait), fields: header.PullMessageRequest{
		ConsumerGroup: req.Group.Name, Topic: queue.Topic.Name, QueueID: queue.Id, QueueOffset: req.Offset,
		MaxMsgNums: req.BatchSize, Subscription: selector.Expression, ExpressionType: selector.Type,
		SysFlag: rocketmq.PullSuspend | rocketmq.PullSubscription,
	}}
	reply, err := s.do(c, queue.Broker.GetName(), code.PullMessage, h, nil)
	if err != nil && !upstream.HasCode(err, code.PullNotFound, code.PullRetryImmediately) {
		return err
	}
	var pulled header.PullMessageResponse
	list, err := convert.ParseRecords(reply.Body)
	if err := cmp.Or(err, reply.Decode(&pulled)); err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(d convert.Delivery) bool { return !selector.Accepts(&d.Record) })
	for i := range list {
		list[i].OffsetDelta = pulled.OffsetDelta.Or(0)
	}
	_, err = s.deliver(c, list, queue.Topic, &mqv2.PullMessageResponse{
		Content: &mqv2.PullMessageResponse_NextOffset{NextOffset: pulled.NextBeginOffset},
	})
	return err
}

// checkPulledNames also admits the reader of the status's probes.
func checkPulledNames(topic, group *mqv2.Resource) error {
	if topic.GetName() == probe.Topic && topic.GetResourceNamespace() == "" && group.GetName() == probe.Group {
		return nil
	}
	return convert.CheckNames(topic, group)
}

func (s *Service) updateOffset(c *call, req *mqv2.UpdateOffsetRequest) (response, error) {
	queue := req.MessageQueue
	if err := cmp.Or(convert.CheckNames(queue.GetTopic(), req.Group), checkOffset(req.Offset)); err != nil {
		return nil, err
	}
	_, err := s.do(c, queue.Broker.GetName(), code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: req.Group.Name, Topic: queue.Topic.Name,
		QueueID: header.Some(queue.Id), CommitOffset: header.Some(req.Offset),
	}, nil)
	return &mqv2.UpdateOffsetResponse{Status: statusOK}, err
}

func (s *Service) getOffset(c *call, req *mqv2.GetOffsetRequest) (response, error) {
	queue := req.MessageQueue
	if err := convert.CheckNames(queue.GetTopic(), req.Group); err != nil {
		return nil, err
	}
	offset, err := s.askOffset(c, queue, code.QueryConsumerOffset, &header.QueryConsumerOffsetRequest{
		ConsumerGroup: req.Group.Name, Topic: queue.Topic.Name, QueueID: queue.Id,
		SetZeroIfNotFound: header.Some(false),
	})
	return &mqv2.GetOffsetResponse{Status: statusOK, Offset: offset}, err
}

func (s *Service) queryOffset(c *call, req *mqv2.QueryOffsetRequest) (response, error) {
	queue := req.MessageQueue
	if err := convert.CheckTopic(queue.GetTopic()); err != nil {
		return nil, err
	}
	var rc code.Request
	var h header.Appender
	switch topic, policy := queue.Topic.Name, req.QueryOffsetPolicy; {
	case policy == mqv2.QueryOffsetPolicy_BEGINNING:
		rc = code.GetMinOffset
		h = &header.GetMinOffsetRequest{Topic: topic, QueueID: queue.Id}
	case policy == mqv2.QueryOffsetPolicy_END:
		rc = code.GetMaxOffset
		h = &header.GetMaxOffsetRequest{Topic: topic, QueueID: queue.Id}
	case policy == mqv2.QueryOffsetPolicy_TIMESTAMP && req.Timestamp.IsValid():
		rc = code.SearchOffsetByTimestamp
		h = &header.SearchOffsetRequest{
			Topic: topic, QueueID: queue.Id, Timestamp: req.Timestamp.AsTime().UnixMilli(),
		}
	default:
		return nil, mqv2.Code_BAD_REQUEST.Errorf("the QueryOffset policy %s is unknown or needs a timestamp", policy)
	}
	offset, err := s.askOffset(c, queue, rc, h)
	return &mqv2.QueryOffsetResponse{Status: statusOK, Offset: offset}, err
}

func (s *Service) askOffset(c *call, queue *mqv2.MessageQueue, rc code.Request, h header.Appender) (int64, error) {
	reply, err := s.do(c, queue.Broker.GetName(), rc, h, nil)
	if err != nil {
		return 0, err
	}
	text, _ := reply.Ext("offset")
	return strconv.ParseInt(text, 10, 64)
}

func checkOffset(offset int64) error {
	if offset < 0 {
		return mqv2.Code_ILLEGAL_OFFSET.Errorf("the offset %d is negative", offset)
	}
	return nil
}
