package static

import (
	"context"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// maxForwardedHold bounds the wait of a forwarded pull, whose client the owner cannot see.
	maxForwardedHold = 5 * time.Second
	// undecidedHold is the wait of a pull that has read all there is before an undecided item.
	undecidedHold = 200 * time.Millisecond
)

// Pull translates a pull. Unless it returns a task or an error, h names a physical queue.
func (s *Service) Pull(o Origin, h *header.PullMessageRequest) (Shift, *Task, error) {
	v := s.view(h.Topic)
	id := h.QueueID
	if v == nil {
		return Shift{}, nil, nil
	}
	// Such a client takes the physical queues of the route for the topic's, and would miss messages.
	if !v.plain && o.Version < code.V5_0_0 && !h.Lo.Ok && !strings.HasPrefix(h.BName, cluster.StaticBrokerPrefix) {
		return Shift{}, nil, code.New(code.VersionNotSupported,
			"%s is a static topic; consume it with a Java client of version 5 or with a gRPC client", v.Topic)
	}
	items := s.owned(v, id)
	if items != nil && items.last().LogicOffset >= 0 && h.QueueOffset >= items.last().LogicOffset {
		item := items.last()
		if _, reset := s.deps.Tables.Reset(h.ConsumerGroup, v.Topic, item.QueueID); !reset || len(items) == 1 {
			if h.CommitOffset < item.LogicOffset { // Clients also commit with requests of their own.
				h.SysFlag &^= rocketmq.PullCommit
			}
			h.QueueID = item.QueueID
			h.QueueOffset = physical(item, h.QueueOffset)
			h.CommitOffset = physical(item, h.CommitOffset)
			return Shift{active: true, first: len(items) == 1, item: item}, nil, nil
		}
	}
	task, err := s.pullTask(o, v, items, *h)
	return Shift{}, task, err
}

func (s *Service) pullTask(o Origin, v *view, items Items, h header.PullMessageRequest) (*Task, error) {
	keep(&h.ConsumerGroup, &h.Subscription, &h.ExpressionType, &h.ProxyFrowardClientID)
	h.Topic = v.Topic
	h.LiteTopic = ""
	h.TopicRequest = header.TopicRequest{}
	if err := s.attachSubscription(&o, &h); err != nil {
		return nil, err
	}
	return &Task{Polls: true, bytes: len(h.Subscription), run: func(ctx context.Context) (*Answer, error) {
		if items != nil {
			return s.pullItem(ctx, o.Code, v, items, h)
		}
		h.SuspendTimeoutMillis = min(h.SuspendTimeoutMillis, maxForwardedHold.Milliseconds())
		return s.forward(ctx, &o, v, h.QueueID, cluster.Request{Code: o.Code, Header: &h})
	}}, nil
}

// attachSubscription puts the subscription of the member's heartbeats into a pull, because the other
// group may have had none.
func (s *Service) attachSubscription(o *Origin, h *header.PullMessageRequest) error {
	if h.SysFlag&rocketmq.PullSubscription != 0 {
		return nil
	}
	if !s.deps.Meta.Readable(h.ConsumerGroup, h.Topic) {
		return code.New(code.NoPermission, "the consumer group[%s] is forbidden for topic[%s]",
			meta.Clip(h.ConsumerGroup), h.Topic)
	}
	group := s.deps.Sessions.Group(h.ConsumerGroup)
	consumer, err := s.deps.Sessions.Puller(group, o.Consumer(), h.Topic, h.SubVersion)
	if err != nil {
		return err
	}
	sub := s.deps.Sessions.Subscription(group, consumer, h.Topic)
	switch {
	case sub == nil:
		return session.ErrNoSubscription
	case sub.Data.SubVersion >= h.SubVersion:
		h.Subscription = sub.Data.SubString
		h.ExpressionType = sub.Data.ExpressionType
	case session.IsTag(h.ExpressionType) && sub.Tags != nil: // Clients also filter by tag themselves.
		h.Subscription = "*"
		h.ExpressionType = session.TypeTag
	default:
		return code.New(code.SubscriptionNotLatest, "the consumer's subscription not latest")
	}
	h.SysFlag |= rocketmq.PullSubscription
	return nil
}

// pullItem reads from the item that holds the offset, without waiting for a message there.
func (s *Service) pullItem(
	ctx context.Context, rc code.Request, v *view, items Items, h header.PullMessageRequest,
) (*Answer, error) {
	decided := items.decided()
	offset := h.QueueOffset
	holds := h.SysFlag&rocketmq.PullSuspend != 0
	newest := decided.last().LogicOffset
	goOn := func(rc code.Response, next int64) (*Answer, error) {
		return &Answer{Code: rc, Header: &header.PullMessageResponse{
			NextBeginOffset: next, MinOffset: min(next, items[0].LogicOffset), MaxOffset: max(next, newest),
		}}, nil
	}
	if offset < items[0].LogicOffset { // Its item has been dropped.
		return goOn(code.PullRetryImmediately, items[0].LogicOffset)
	}
	i := items.find(offset)
	item := items[i]
	h.QueueID = item.QueueID
	h.QueueOffset = physical(item, offset)
	h.TopicRequest = physicalMark
	h.SysFlag &^= rocketmq.PullSuspend | rocketmq.PullCommit
	if item.EndOffset >= 0 {
		if h.QueueOffset >= item.EndOffset && i+1 < len(decided) {
			return goOn(code.PullRetryImmediately, items[i+1].LogicOffset)
		}
		h.MaxMsgNums = int32(min(int64(h.MaxMsgNums), item.EndOffset-h.QueueOffset))
	}
	reply, err := s.call(ctx, v.Topic, item.BrokerName, cluster.Request{Code: rc, Header: &h})
	if err != nil {
		return nil, err
	}
	answer := answerOf(reply)
	var pulled header.PullMessageResponse
	switch answer.Code {
	case code.Success, code.PullNotFound, code.PullRetryImmediately, code.PullOffsetMoved:
		if err := reply.Decode(&pulled); err != nil {
			return nil, err
		}
	default:
		return answer, nil
	}

	switch reset := answer.Code == code.PullOffsetMoved && answer.Remark == remarkReset; {
	case reset && i > 0 && pulled.NextBeginOffset <= item.StartOffset:
		// The reset may lead into an older item.
		next, _, err := s.position(ctx, v, h.ConsumerGroup, items[:i+1])
		if err != nil {
			next = items[0].LogicOffset // The reset has been taken, and repeating is safer than skipping.
		}
		return goOn(code.PullOffsetMoved, next)
	case reset || answer.Code == code.Success || h.QueueOffset < pulled.MaxOffset || i == len(items)-1:
	case i == len(decided)-1: // More messages may come before the next item is decided.
		if holds {
			s.awaitChange(ctx, v)
		}
		return goOn(code.PullNotFound, offset)
	default:
		// The answer may come from a replica that is behind.
		end, err := s.end(ctx, v, item)
		if err != nil {
			return nil, err
		}
		if h.QueueOffset >= end {
			return goOn(code.PullRetryImmediately, items[i+1].LogicOffset)
		}
		clock.Sleep(ctx, clock.Real{}, maxPause)
		return goOn(code.PullRetryImmediately, offset)
	}
	shift := Shift{active: true, first: i == 0, item: item}
	answer.Code = shift.Pulled(answer.Code, answer.Remark, &pulled)
	pulled.MaxOffset = max(pulled.MaxOffset, newest)
	pulled.SuggestWhichBrokerID = 0
	answer.Header = &pulled
	return answer, nil
}

// awaitChange waits until a mapping is replaced, or for undecidedHold.
func (s *Service) awaitChange(ctx context.Context, v *view) {
	ctx, cancel := context.WithTimeout(ctx, undecidedHold)
	defer cancel()
	for s.view(v.Topic) == v && clock.Sleep(ctx, clock.Real{}, undecidedHold/10) {
	}
}
