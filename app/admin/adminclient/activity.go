package adminclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// RecentElections merges the histories of the controllers that respond, newest first.
func (c *Client) RecentElections(ctx context.Context, controllers []string) (all []adminext.Election, _ error) {
	err := ForEach(controllers, func(addr string) error {
		part, err := cluster.Body[adminext.Elections](c.Call(ctx, addr, request{Code: code.GetRecentElections}))
		if err == nil {
			all = append(all, part.Elections...)
		}
		return err
	})
	slices.SortStableFunc(all, func(a, b adminext.Election) int { return cmp.Compare(b.TimeMs, a.TimeMs) })
	return all, err
}

// PendingTimers returns a Castor broker's next timers. An empty topic means all topics.
func (c *Client) PendingTimers(ctx context.Context, addr, topic string) (*adminext.PendingList, error) {
	req := request{Code: code.ListPendingTimers, Body: []byte(topic)}
	return cluster.Body[adminext.PendingList](c.Call(ctx, addr, req))
}

// OpenTransactions returns a Castor broker's oldest transactions. An empty topic means all topics.
func (c *Client) OpenTransactions(ctx context.Context, addr, topic string) (*adminext.PendingList, error) {
	req := request{Code: code.ListOpenTransactions, Body: []byte(topic)}
	return cluster.Body[adminext.PendingList](c.Call(ctx, addr, req))
}

// LagAges returns the age of a group's oldest unconsumed message in each queue of a topic.
func (c *Client) LagAges(ctx context.Context, addr, group, topic string) (map[body.MessageQueue]time.Duration, error) {
	req := request{Code: code.QueryConsumeTimeSpan, Header: &header.QueryConsumeTimeSpanRequest{
		Group: group, Topic: topic,
	}}
	spans, err := cluster.Body[body.QueryConsumeTimeSpanBody](c.Call(ctx, addr, req))
	if err != nil {
		return nil, err
	}
	ages := map[body.MessageQueue]time.Duration{}
	for _, span := range spans.ConsumeTimeSpanSet {
		ages[span.MessageQueue] = time.Duration(max(span.DelayTime, 0)) * time.Millisecond
	}
	return ages, nil
}

// GroupLags is BrokerConsumeStats for callers that need only the lag of each group and topic.
func (c *Client) GroupLags(ctx context.Context, addr string) (*body.ConsumeStatsList, error) {
	h := rocketmq.WithFields(nil, "isOrder", "false", adminext.PerTopicField, "true")
	req := request{Code: code.GetBrokerConsumeStats, Header: h, Timeout: statsTimeout}
	return cluster.Body[body.ConsumeStatsList](c.Call(ctx, addr, req))
}
