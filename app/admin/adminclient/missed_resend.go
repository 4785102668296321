package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/body"
)

// StoredMisses returns the spans of the missed messages that a master still has, and counts the
// others. A span can include messages that were consumed, if the broker has merged several ranges.
func (c *Client) StoredMisses(ctx context.Context, b Broker, list []adminext.Miss) (spans []Span, gone int64, _ error) {
	for _, m := range list {
		if !m.MayBeStored() {
			gone += m.Count
			continue
		}
		q := b.Queue(m.Topic, m.QueueID)
		first, err := c.MinOffset(ctx, q)
		if err != nil {
			return nil, 0, err
		}
		gone += min(max(first-m.Begin, 0), m.Count)
		if first < m.End {
			spans = append(spans, Span{q, max(first, m.Begin), m.End})
		}
	}
	return spans, gone, nil
}

// Selector returns a test for the messages that a subscription takes.
func Selector(s body.SubscriptionData) (func(message.Props) bool, error) {
	if s.ExpressionType != "SQL92" {
		_, err := filter.ParseTags(s.SubString)
		return func(p message.Props) bool { return (&Message{Properties: p.Map()}).MatchesTags(s.SubString) }, err
	}
	expr, err := filter.Compile(s.SubString)
	return func(p message.Props) bool { return expr.Match(p) }, err
}

// ResendSpans delivers messages to one consumer group through its retry topic, and calls progress
// after each. Push consumers do not apply their filter there.
func (c *Client) ResendSpans(ctx context.Context, group string, spans []Span, progress func()) error {
	var plan *Redelivery
	return c.ScanSpans(ctx, spans, func(m *Message) (err error) {
		_, topic := receipt.SplitTopic(group, m.Topic())
		if topic == message.RetryPrefix+group {
			topic = m.OriginalTopic()
		}
		if plan == nil || plan.Topic != topic {
			if plan, err = c.PlanRedelivery(ctx, group, topic, m); err != nil {
				return err
			}
		}
		plan.Message = m
		err = c.Redeliver(ctx, plan)
		if err == nil {
			progress()
		}
		return err
	})
}
