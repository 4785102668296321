package adminclient

import (
	"cmp"
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// PullStatus is the outcome of a pull, named as in Java.
type PullStatus string

// The outcomes of a pull.
const (
	Found         PullStatus = "FOUND"
	NoNewMessage  PullStatus = "NO_NEW_MSG"
	NoMatch       PullStatus = "NO_MATCHED_MSG"
	OffsetIllegal PullStatus = "OFFSET_ILLEGAL"
)

var pullStatuses = map[code.Response]PullStatus{
	code.Success: Found, code.PullNotFound: NoNewMessage,
	code.PullRetryImmediately: NoMatch, code.PullOffsetMoved: OffsetIllegal,
}

// PullOptions selects the messages of a pull.
type PullOptions struct {
	Offset int64
	Limit  int32
	Group  string // Empty means rocketmq.ToolsGroup.
	Tags   string // An expression such as "TagA || TagB". Empty means all messages.
}

// PullResult is the result of Pull.
type PullResult struct {
	Status     PullStatus
	NextOffset int64
	MaxOffset  int64 // The end of the queue.
	Messages   []*Message
}

// Pull reads messages from a queue. It does not wait for new ones and commits no offset.
func (c *Client) Pull(ctx context.Context, q Queue, o PullOptions) (*PullResult, error) {
	addressing := q.addressing()
	addressing.BName = q.BrokerName // A proxy needs it.
	r, err := c.Call(ctx, q.Addr, request{Code: code.PullMessage, Header: &header.PullMessageRequest{
		ConsumerGroup: cmp.Or(o.Group, rocketmq.ToolsGroup), Topic: q.Topic, QueueID: q.QueueID, QueueOffset: o.Offset,
		MaxMsgNums: o.Limit, SysFlag: rocketmq.PullSubscription, Subscription: cmp.Or(o.Tags, "*"),
		ExpressionType: "TAG", TopicRequest: addressing,
	}})
	if r == nil {
		return nil, err
	}
	status, ok := pullStatuses[code.Response(r.Code)]
	if !ok {
		return nil, err
	}
	var h header.PullMessageResponse
	if err := r.Decode(&h); err != nil {
		return nil, err
	}
	mustAdvance := status == Found || status == NoMatch
	if h.NextBeginOffset <= o.Offset && mustAdvance {
		return nil, fmt.Errorf("broker %s answered a pull at offset %d without a later offset to go on from",
			q.Addr, o.Offset)
	}
	result := &PullResult{Status: status, NextOffset: h.NextBeginOffset, MaxOffset: h.MaxOffset}
	if status != Found {
		return result, nil
	}
	list, err := parseMessages(r.Body, Broker{Name: q.BrokerName, Addr: q.Addr})
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		if m.MatchesTags(o.Tags) {
			m.offsetDelta = h.OffsetDelta.V
			// Java's consumer adds these two properties.
			m.Properties[rocketmq.PropMinOffset] = fmt.Sprint(h.MinOffset)
			m.Properties[rocketmq.PropMaxOffset] = fmt.Sprint(h.MaxOffset)
			result.Messages = append(result.Messages, m)
		}
	}
	return result, nil
}
