package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// Backlogs returns the work that consumer groups have left on a Castor broker.
func (c *Client) Backlogs(ctx context.Context, addr string, q adminext.BacklogQuery) ([]adminext.Backlog, error) {
	reply, err := c.Call(ctx, addr, request{Code: code.GetBacklogs, Body: fastjson.Marshal(&q), Timeout: statsTimeout})
	if err != nil {
		return nil, err
	}
	var all adminext.Backlogs
	if err := json.Unmarshal(reply.Body, &all); err != nil {
		return nil, fmt.Errorf("malformed response about consumer lag: %w", err)
	}
	return all.Groups, nil
}

// Samples returns what a Castor replica remembers of a consumer group, or of all if group is empty.
func (c *Client) Samples(ctx context.Context, addr, group string) (adminext.Samples, error) {
	query := fastjson.Marshal(&adminext.SampleQuery{Group: group})
	return decodeValue[adminext.Samples](c.Call(ctx, addr, request{Code: code.GetSamples, Body: query}))
}

// Proxies returns the proxies that have recently announced themselves to a Castor broker.
func (c *Client) Proxies(ctx context.Context, addr string) ([]adminext.Proxy, error) {
	return decodeValue[[]adminext.Proxy](c.Call(ctx, addr, request{Code: code.ListProxies}))
}

// OwnTopics names the topics of a Castor broker that the user may see.
func (c *Client) OwnTopics(ctx context.Context, addr string) ([]string, error) {
	return decodeValue[[]string](c.Call(ctx, addr, request{Code: code.ListOwnTopics}))
}

// AwaitsReset reports whether a broker says that a consumer group has yet to follow a reset in a topic. Commits
// do not move it there. A broker that fails or cannot tell, as Apache's, counts as saying no.
func (c *Client) AwaitsReset(ctx context.Context, group, topic string) bool {
	isPending := func(q adminext.QueueBacklog) bool { return q.Topic == topic && q.AwaitsReset }
	brokers, _ := c.TopicBrokers(ctx, topic)
	for _, b := range brokers {
		backlogs, _ := c.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{group}, Queues: true})
		for _, backlog := range backlogs {
			if slices.ContainsFunc(backlog.Queues, isPending) {
				return true
			}
		}
	}
	return false
}
