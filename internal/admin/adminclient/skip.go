package adminclient

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Skip is the plan to move a consumer group past one message, which becomes a dead letter.
type Skip struct {
	OffsetMove
	Group   string
	Message *Message
}

// PlanSkip fails unless the message at an offset is the oldest of its queue that a group has not consumed. So a
// repeated command skips no second message.
func (c *Client) PlanSkip(ctx context.Context, b Broker, group, topic string, id int32, offset int64) (*Skip, error) {
	list, err := c.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{group}, Queues: true})
	if err != nil && Code(err) != code.RequestCodeNotSupported {
		return nil, err
	}
	if len(list) == 0 || !list[0].TracksResets || b.Static {
		return nil, fmt.Errorf("%s cannot skip one message; that needs a Castor after 0.6 with "+
			"useServerSideResetOffset, and neither a static topic nor a broadcast", b.Name)
	}
	i := slices.IndexFunc(list[0].Queues, func(q adminext.QueueBacklog) bool { return q.Topic == topic && q.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("%s does not read queue %d of %s on %s", group, id, topic, b.Name)
	}
	if at := list[0].Queues[i].Offset; at != offset {
		return nil, fmt.Errorf("%s is at offset %d of that queue, not at %d", group, at, offset)
	}
	q := Queue{body.MessageQueue{Topic: topic, BrokerName: b.Name, QueueID: id}, b.Addr}
	pulled, err := c.Pull(ctx, q, PullOptions{Offset: offset, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(pulled.Messages) == 0 || pulled.Messages[0].QueueOffset() != offset {
		return nil, fmt.Errorf("that queue has no message at offset %d", offset)
	}
	return &Skip{OffsetMove{Queue: q, From: offset, To: offset + 1}, group, pulled.Messages[0]}, nil
}

// ApplySkip stores the dead letter before it moves the offset, so that a failure loses nothing.
func (c *Client) ApplySkip(ctx context.Context, s *Skip) error {
	err := c.Do(ctx, s.Queue.Addr, request{Code: code.ConsumerSendMsgBack, Header: &header.ConsumerSendMsgBackRequest{
		Group: s.Group, Offset: s.Message.Record.PhyOffset(), DelayLevel: -1,
		OriginMsgID: s.Message.ID(), OriginTopic: s.Queue.Topic,
	}})
	if err != nil {
		return fmt.Errorf("store the dead letter: %w", err)
	}
	if err := c.resetQueueOffset(ctx, s.Queue, s.Group, s.To, adminext.DeadLetteredField, "true"); err != nil {
		return fmt.Errorf("the dead letter is stored, but the reset has failed: %w", err)
	}
	return nil
}
