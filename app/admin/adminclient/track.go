package adminclient

import (
	"context"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Track is the state of a message in one consumer group.
type Track struct {
	Group string
	State string // The name of Java's TrackType, such as CONSUMED or NOT_ONLINE.
	Err   error  // The reason why the group's progress is unknown, or nil.
}

// Tracks reports for every consumer group of a message's topic whether it has consumed the message.
func (c *Client) Tracks(ctx context.Context, m *Message) ([]Track, error) {
	brokers := []Broker{m.Broker}
	groups, err := c.TopicGroups(ctx, brokers, m.Topic())
	if Code(err) == code.TopicNotExist {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var tracks []Track
	for _, group := range groups {
		state, err := c.track(ctx, brokers, m, group)
		tracks = append(tracks, Track{Group: group, State: state, Err: err})
	}
	return tracks, ctx.Err()
}

func (c *Client) track(ctx context.Context, brokers []Broker, m *Message, group string) (string, error) {
	members, err := c.Consumers(ctx, brokers, group)
	switch {
	case Code(err) == code.ConsumerNotOnline:
		return "NOT_ONLINE", err
	case err != nil:
		return "UNKNOWN", err
	case members.ConsumeType == body.ConsumeActively:
		return "PULL", nil
	case members.MessageModel == body.Broadcasting:
		return "CONSUME_BROADCASTING", nil
	}
	stats, err := c.ConsumeStats(ctx, brokers, group, m.Topic())
	if err != nil {
		return "UNKNOWN", err
	}
	return trackState(m, members, stats), nil
}

// trackState derives a message's state from a group's offsets and subscription.
func trackState(m *Message, members *body.ConsumerConnection, stats *body.ConsumeStats) string {
	if IsLite(stats) {
		return "UNKNOWN"
	}
	for q, o := range stats.OffsetTable {
		sameBroker := m.Broker.Name == "" || q.BrokerName == m.Broker.Name
		sameQueue := sameBroker && q.Topic == m.Topic() && q.QueueID == m.Record.QueueID()
		if !sameQueue || o.ConsumerOffset <= m.Record.QueueOffset() {
			continue
		}
		if s := members.SubscriptionTable[q.Topic]; s.ExpressionType == "TAG" && !m.MatchesTags(s.SubString) {
			return "CONSUMED_BUT_FILTERED"
		}
		return "CONSUMED"
	}
	return "NOT_CONSUME_YET"
}
