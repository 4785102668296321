package adminclient

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/internal/rocketmq"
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
	// HasLater is set if the queue has further messages behind this one.
	HasLater bool
}

// IsAhead reports whether the message lies behind others that the group has not consumed. The offset then stays,
// and the broker leaves the message out.
func (s *Skip) IsAhead() bool { return s.From == s.To }

// PlanSkip fails if a group has passed the message at an offset, or has skipped it before. So a repeated command
// makes no second dead letter.
func (c *Client) PlanSkip(ctx context.Context, b Broker, group, topic string, id int32, offset int64) (*Skip, error) {
	list, err := c.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{group}, Queues: true})
	if err != nil && Code(err) != code.RequestCodeNotSupported {
		return nil, err
	}
	if len(list) == 0 || !list[0].TracksResets || b.Static {
		return nil, fmt.Errorf("%s cannot skip one message; that needs Castor with "+
			"useServerSideResetOffset, and neither a static topic nor a broadcast", b.Name)
	}
	i := slices.IndexFunc(list[0].Queues, func(q adminext.QueueBacklog) bool { return q.Topic == topic && q.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("%s does not read queue %d of %s on %s", group, id, topic, b.Name)
	}
	position := list[0].Queues[i]
	q := Queue{body.MessageQueue{Topic: topic, BrokerName: b.Name, QueueID: id}, b.Addr}
	last, err := c.LastReset(ctx, b.Addr, group, topic)
	keepsNoResets := Code(err) == code.RequestCodeNotSupported || Code(err) == code.InvalidParameter
	if err != nil && !keepsNoResets {
		return nil, err
	}
	if err := checkSkip(group, position, offset, &last); err != nil {
		return nil, err
	}
	pulled, err := c.Pull(ctx, q, PullOptions{Offset: offset, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(pulled.Messages) == 0 || pulled.Messages[0].QueueOffset() != offset {
		return nil, fmt.Errorf("that queue has no message at offset %d", offset)
	}
	move := OffsetMove{Queue: q, From: position.Offset, To: position.Offset}
	if offset == position.Offset {
		move.To++
	}
	return &Skip{move, group, pulled.Messages[0], offset+1 < position.Offset+position.Lag}, nil
}

// checkSkip refuses what the broker would refuse only after the dead letter is stored.
func checkSkip(group string, q adminext.QueueBacklog, offset int64, last *adminext.LastReset) error {
	leftOut := 0
	for _, offsets := range last.LeftOut {
		leftOut += len(offsets)
	}
	switch {
	case offset < q.Offset:
		return fmt.Errorf("%s is at offset %d of that queue, and has passed %d", group, q.Offset, offset)
	case slices.Contains(last.LeftOut[q.ID], offset):
		return fmt.Errorf("the message at offset %d is skipped already", offset)
	case offset == q.Offset:
		return nil
	case !last.CanLeaveOut:
		return fmt.Errorf("%s is at offset %d of that queue; skipping a later message needs Castor 0.8",
			group, q.Offset)
	case leftOut >= adminext.MaxLeftOut:
		return fmt.Errorf("%s has yet to pass %d skipped messages of that topic, which is the limit; "+
			"skip the first bad message of a queue first", group, leftOut)
	}
	return nil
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
	if s.IsAhead() {
		err = c.leaveOut(ctx, s)
	} else {
		err = c.resetQueueOffset(ctx, s.Queue, s.Group, s.To, adminext.DeadLetteredField, "true")
	}
	if err != nil {
		return fmt.Errorf("the dead letter is stored, but the reset has failed: %w", err)
	}
	return nil
}

// leaveOut names the present offset as the target, so that a broker which ignores the field skips nothing.
func (c *Client) leaveOut(ctx context.Context, s *Skip) error {
	h := &header.ResetOffsetRequest{
		Group: s.Group, Topic: s.Queue.Topic, QueueID: header.Some(s.Queue.QueueID), Offset: header.Some(s.From),
		Timestamp: Latest,
	}
	offset := strconv.FormatInt(s.Message.QueueOffset(), 10)
	return c.Do(ctx, s.Queue.Addr, request{
		Code: code.InvokeBrokerToResetOffset, Header: rocketmq.WithFields(h, adminext.LeaveOutField, offset),
	})
}
