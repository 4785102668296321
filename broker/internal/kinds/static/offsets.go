package static

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// settleTimeout bounds the part of a commit that a later commit can make up for.
const settleTimeout = 500 * time.Millisecond

// consumed is a logical queue as one consumer group reads it.
type consumed struct {
	group string
	id    int32
}

// ownerTask returns the task of a request for a logical queue. serve runs if this group owns it.
func (s *Service) ownerTask(
	o Origin, v *view, id int32, h header.Appender, serve func(context.Context, Items) (*Answer, error),
) *Task {
	return &Task{run: func(ctx context.Context) (*Answer, error) {
		if items := s.owned(v, id); items != nil {
			return serve(ctx, items)
		}
		return s.forward(ctx, &o, v, id, cluster.Request{Code: o.Code, Header: h})
	}}
}

// only returns the shift of a queue that has a single item, which is on this group.
func (s *Service) only(v *view, id *int32) (Shift, bool) {
	if v == nil {
		return Shift{}, true
	}
	items := s.owned(v, *id)
	if len(items) != 1 {
		return Shift{}, false
	}
	*id = items[0].QueueID
	return Shift{active: true, item: items[0]}, true
}

func offsetAnswer(offset int64, err error) (*Answer, error) {
	if err != nil {
		return nil, err
	}
	return &Answer{Header: &header.GetMaxOffsetResponse{Offset: offset}}, nil // All such headers are alike.
}

// Commit translates a commit. Unless it returns a task, h names a physical queue.
func (s *Service) Commit(o Origin, h *header.UpdateConsumerOffsetRequest) *Task {
	v := s.view(h.Topic)
	id := h.QueueID.V
	offset := h.CommitOffset.V
	if v == nil || offset < 0 {
		return nil
	}
	t := o.turn(v.Topic, id, true)
	if items := s.owned(v, id); items != nil {
		_, settled := v.settled.Load(consumed{h.ConsumerGroup, id})
		item := items.last()
		onlyLastItem := len(items) == 1
		if !onlyLastItem {
			onlyLastItem = settled && offset >= item.LogicOffset && !s.awaited(t)
		}
		if onlyLastItem {
			h.QueueID.V, h.CommitOffset.V = item.QueueID, physical(item, offset)
			return nil
		}
	}
	own := &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: strings.Clone(h.ConsumerGroup), Topic: v.Topic, QueueID: h.QueueID, CommitOffset: h.CommitOffset,
	}
	var marks []string
	if o.Oneway { // The fence of a reset takes an awaited commit for a tool's.
		marks = []string{rocketmq.OnewayField, "true"}
	}
	marked := rocketmq.WithFields(own, marks...)
	task := s.ownerTask(o, v, id, marked, func(ctx context.Context, items Items) (*Answer, error) {
		return s.commitItems(ctx, v, consumed{own.ConsumerGroup, id}, items, offset, marks)
	})
	task.turn = t
	return task
}

// commitItems stores a logical offset in the item that holds it. Newer items are set to their start
// and older ones to their end, so that the lags of the physical queues add up to the logical one.
func (s *Service) commitItems(
	ctx context.Context, v *view, c consumed, items Items, offset int64, marks []string,
) (*Answer, error) {
	v.settled.Delete(c)
	i := items.find(offset)
	reply, err := s.commitAt(ctx, v, c.group, items[i], physical(items[i], offset), marks...)
	if err != nil {
		return nil, err
	}
	answer := answerOf(reply)
	if rocketmq.CommitIgnored(answer.Remark) {
		return answer, nil
	}
	for _, item := range items[i+1:] {
		at, ok, err := s.committed(ctx, v, c.group, item)
		isAtStart := ok && at <= item.StartOffset
		if err == nil && !isAtStart {
			_, err = s.commitAt(ctx, v, c.group, item, item.StartOffset)
		}
		if err != nil && !hasCode(err, code.SubscriptionGroupNotExist) {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	settled := i == len(items)-1
	for _, item := range slices.Backward(items[:i]) {
		end, err := s.end(ctx, v, item)
		if err == nil {
			_, err = s.commitAt(ctx, v, c.group, item, end)
		}
		if err != nil && !hasCode(err, code.SubscriptionGroupNotExist) {
			settled = false
		}
	}
	if settled {
		v.settled.Store(c, true)
	}
	return answer, nil
}

func (s *Service) position(ctx context.Context, v *view, group string, items Items) (int64, bool, error) {
	return items.position(func(item Item) (int64, bool, error) { return s.committed(ctx, v, group, item) })
}

// Query translates the query of a consumer offset. Unless it returns a task, h names a physical queue.
func (s *Service) Query(o Origin, h *header.QueryConsumerOffsetRequest) (Shift, *Task) {
	v := s.view(h.Topic)
	if shift, ok := s.only(v, &h.QueueID); ok {
		return shift, nil
	}
	own := &header.QueryConsumerOffsetRequest{
		ConsumerGroup: strings.Clone(h.ConsumerGroup), Topic: v.Topic, QueueID: h.QueueID,
		SetZeroIfNotFound: h.SetZeroIfNotFound,
	}
	task := s.ownerTask(o, v, own.QueueID, own, func(ctx context.Context, items Items) (*Answer, error) {
		offset, found, err := s.position(ctx, v, own.ConsumerGroup, items)
		if err == nil && !found {
			err = code.New(code.QueryNotFound, "Not found, maybe this group consumer boot first")
		}
		return offsetAnswer(offset, err)
	})
	task.turn = o.turn(v.Topic, own.QueueID, true)
	return Shift{}, task
}

// Max translates GET_MAX_OFFSET, like Query.
func (s *Service) Max(o Origin, h *header.GetMaxOffsetRequest) (Shift, *Task) {
	v := s.view(h.Topic)
	if shift, ok := s.only(v, &h.QueueID); ok {
		return shift, nil
	}
	own := &header.GetMaxOffsetRequest{Topic: v.Topic, QueueID: h.QueueID}
	return Shift{}, s.ownerTask(o, v, own.QueueID, own, func(ctx context.Context, items Items) (*Answer, error) {
		item := items.decided().last()
		offset, err := s.high(ctx, v, item)
		return offsetAnswer(logical(item, offset), err)
	})
}

// Min translates GET_MIN_OFFSET, like Query.
func (s *Service) Min(o Origin, h *header.GetMinOffsetRequest) (Shift, *Task) {
	v := s.view(h.Topic)
	if shift, ok := s.only(v, &h.QueueID); ok {
		return shift, nil
	}
	own := &header.GetMinOffsetRequest{Topic: v.Topic, QueueID: h.QueueID}
	return Shift{}, s.ownerTask(o, v, own.QueueID, own, func(ctx context.Context, items Items) (*Answer, error) {
		offset, err := s.low(ctx, v, items[0])
		return offsetAnswer(logical(items[0], offset), err)
	})
}

// Search translates SEARCH_OFFSET_BY_TIMESTAMP, like Query.
func (s *Service) Search(o Origin, h *header.SearchOffsetRequest) (Shift, *Task) {
	v := s.view(h.Topic)
	if shift, ok := s.only(v, &h.QueueID); ok {
		return shift, nil
	}
	own := &header.SearchOffsetRequest{
		Topic: v.Topic, QueueID: h.QueueID, Timestamp: h.Timestamp, BoundaryType: strings.Clone(h.BoundaryType),
	}
	return Shift{}, s.ownerTask(o, v, own.QueueID, own, func(ctx context.Context, items Items) (*Answer, error) {
		return offsetAnswer(s.search(ctx, v, items.decided(), *own))
	})
}

func (s *Service) search(ctx context.Context, v *view, items Items, h header.SearchOffsetRequest) (int64, error) {
	// The last message at or before the time lies in the newest item that had begun by then.
	for h.Upper() && len(items) > 1 {
		first, err := s.earliest(ctx, v, items.last())
		if err != nil {
			return 0, err
		}
		if first >= 0 && first <= h.Timestamp {
			items = items[len(items)-1:]
		} else {
			items = items[:len(items)-1]
		}
	}
	for ; ; items = items[1:] {
		item := items[0]
		h.QueueID = item.QueueID
		h.TopicRequest = physicalMark
		found, err := cluster.Header[header.SearchOffsetResponse](
			s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{Code: code.SearchOffsetByTimestamp, Header: &h}))
		if err != nil || len(items) == 1 {
			return logical(item, found.Offset), err
		}
		if end, err := s.end(ctx, v, item); err != nil || found.Offset < end {
			return logical(item, found.Offset), err
		}
	}
}

// earliest returns the store time in ms of an item's first message, or -1.
func (s *Service) earliest(ctx context.Context, v *view, item Item) (int64, error) {
	h := &header.GetEarliestMsgStoretimeRequest{Topic: v.Topic, QueueID: item.QueueID, TopicRequest: physicalMark}
	found, err := cluster.Header[header.GetEarliestMsgStoretimeResponse](
		s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{Code: code.GetEarliestMsgStoreTime, Header: h}))
	return found.Timestamp, err
}

// EarliestTime translates GET_EARLIEST_MSG_STORETIME, like Commit.
func (s *Service) EarliestTime(o Origin, h *header.GetEarliestMsgStoretimeRequest) *Task {
	v := s.view(h.Topic)
	if _, ok := s.only(v, &h.QueueID); ok {
		return nil
	}
	own := &header.GetEarliestMsgStoretimeRequest{Topic: v.Topic, QueueID: h.QueueID}
	return s.ownerTask(o, v, own.QueueID, own, func(ctx context.Context, items Items) (_ *Answer, err error) {
		found := header.GetEarliestMsgStoretimeResponse{Timestamp: -1}
		for i := 0; i < len(items) && found.Timestamp < 0 && err == nil; i++ {
			found.Timestamp, err = s.earliest(ctx, v, items[i])
		}
		return &Answer{Header: &found}, err
	})
}

// ResetOlder applies a reset of all queues to the groups that hold older items of this group's queues.
// A consumer that takes the reset here then finds its position there. It blocks.
func (s *Service) ResetOlder(h *header.ResetOffsetRequest) error {
	v := s.view(h.Topic)
	if v == nil {
		return nil
	}
	defer v.gates.Clear() // An ordered consumer has to finish the older items again.
	if h.QueueID.Or(-1) >= 0 {
		return nil
	}
	var groups []string
	for id := range v.HostedQueues {
		v.settled.Delete(consumed{h.Group, id})
		if items := s.owned(v, id); items != nil {
			groups = append(groups, items.olderGroups()...)
		}
	}
	slices.Sort(groups)
	own := *h
	own.TopicRequest = physicalMark
	for _, group := range slices.Compact(groups) {
		_, err := s.ask(s.ctx, v.Topic, group, cluster.Request{Code: code.InvokeBrokerToResetOffset, Header: &own})
		if err != nil && !hasCode(err, code.SubscriptionGroupNotExist) {
			return err
		}
	}
	return nil
}
