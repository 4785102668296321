package adminclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// ErrBroadcasts and ErrUnsubscribed say why a consumer group would not receive a message again.
var (
	ErrBroadcasts   = errors.New("the consumer group broadcasts, and so reads no retries")
	ErrUnsubscribed = errors.New("the consumer group does not subscribe to the message's topic")
)

// FilteredError returns the error for a message that a consumer group's filter excludes.
func FilteredError(expression string) error {
	return fmt.Errorf("the consumer group's filter %.40q excludes the message", expression)
}

// Redelivery is the plan to put a copy of one message into the retry topic of one consumer group.
type Redelivery struct {
	Group, Topic string
	Message      *Message
	DeadLetter   *Span // The group's dead letter of the message, if it has one.
	Warnings     []string

	queue Queue
}

// PlanRedelivery fails unless the group would receive a message of a topic from its retry topic.
func (c *Client) PlanRedelivery(ctx context.Context, group, topic string, m *Message) (*Redelivery, error) {
	r, err := c.retryReaders(ctx, group, topic, m.Broker)
	if err != nil {
		return nil, err
	}
	if err := r.checkRedelivery(m.Record.Properties()); err != nil {
		return nil, err
	}
	queues, err := r.queues()
	if err != nil {
		return nil, err
	}
	return &Redelivery{Group: group, Topic: topic, Message: m, Warnings: r.warnings(), queue: queues[0]}, nil
}

// checkRedelivery is stricter than check, because the group may never have received the message.
func (r *retryReaders) checkRedelivery(props message.Props) error {
	switch {
	case Code(r.membersErr) == code.NoPermission:
		return fmt.Errorf("this needs Get on the consumer group: %w", r.membersErr)
	case r.membersErr != nil && Code(r.membersErr) != code.ConsumerNotOnline:
		return fmt.Errorf("list the group's consumers: %w", r.membersErr)
	case r.config == nil:
		return r.check()
	case r.config.Attributes[schema.LiteParent] != "" || rocketmq.IsLMQGroup(r.group):
		return errors.New("the consumer group reads only lite topics or LMQs")
	case schema.Broadcasts(r.config.Attributes):
		return ErrBroadcasts
	case r.members == nil:
		return r.check()
	}
	switch subscription := r.members.SubscriptionTable[r.topic]; {
	case r.members.MessageModel == body.Broadcasting:
		return ErrBroadcasts
	case subscription.Topic == "":
		return ErrUnsubscribed
	case !r.pulls() && r.members.ConsumeType == body.ConsumeActively:
		return errors.New("the group's pull consumers read no retries; reset its offsets instead")
	case !r.pulls() && !selects(subscription, props): // A pop applies its filter to retries too.
		return FilteredError(subscription.SubString)
	}
	return r.check()
}

func selects(s body.SubscriptionData, props message.Props) bool {
	takes, err := Selector(s)
	return err == nil && takes(props)
}

func (r *retryReaders) warnings() (list []string) {
	if r.members == nil {
		list = append(list, "no consumer is online; the message waits for a push, POP or gRPC consumer, not a pull one")
	}
	if !r.config.ConsumeEnable {
		list = append(list, "the consumer group is disabled; the message waits until it is enabled")
	}
	if r.config.ConsumeMessageOrderly {
		list = append(list, "the consumer group is ordered, but this message arrives out of its order")
	}
	return list
}

// Redeliver sends the copy at least once, and then marks the dead letter as resent.
func (c *Client) Redeliver(ctx context.Context, r *Redelivery) error {
	out := r.Message.Copy(r.queue.Topic)
	out.Properties[message.PropRetryTopic] = r.Topic
	out.Properties[message.PropUniqueKey] = r.Message.ID()
	// These would lead the copy to the queues of other groups, or make it count as their retry.
	for _, name := range []string{message.PropMultiDispatch, rocketmq.PropLiteTopic, rocketmq.PropOriginGroup} {
		delete(out.Properties, name)
	}
	if err := c.Deliver(ctx, &r.queue, out); err != nil || r.DeadLetter == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastMarkTimeout)
	defer cancel()
	if err := c.markDeadLetters(ctx, r.Group, r.DeadLetter, adminext.Resent); err != nil {
		return MadeInPart(fmt.Errorf("the message was sent, but its dead letter still counts as open: %w", err))
	}
	return nil
}
