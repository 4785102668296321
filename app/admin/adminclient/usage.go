package adminclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/code"
)

// ErrNoUsage is the error for a broker that cannot tell what its topics hold.
var ErrNoUsage = errors.New("the broker is Apache RocketMQ or an older Castor, and does not tell the sizes of topics")

// TopicUsage sums by topic the messages, the estimated size and the rate that some brokers report,
// of which each group must have only one. topic is a name or usage.All. It sends one request to
// each broker, and returns only topics that the user may see. If a broker fails, it returns the
// sums of the others with the error.
func (c *Client) TopicUsage(ctx context.Context, brokers []Broker, topic string) (map[string]usage.Topic, error) {
	h := rocketmq.WithFields(nil, usage.Field, topic)
	req := request{Code: code.ListOwnTopics, Header: h, Timeout: statsTimeout}
	parts := make([]map[string]usage.Topic, len(brokers))
	failures := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		reply, err := c.Call(ctx, b.Addr, req)
		listsNames := err == nil && bytes.HasPrefix(reply.Body, []byte("["))
		if listsNames || Code(err) == code.RequestCodeNotSupported {
			failures[i] = fmt.Errorf("%s: %w", b.Name, ErrNoUsage)
			return
		}
		parts[i], failures[i] = decodeValue[map[string]usage.Topic](reply, err)
	})
	sums := map[string]usage.Topic{}
	for _, part := range parts {
		for name, share := range part {
			sum := sums[name]
			sum.Add(share)
			sums[name] = sum
		}
	}
	return sums, ForEach(failures, func(err error) error { return err })
}

// TopicWaiting sums what waits for a topic on some brokers. It returns nil if none of them tells,
// and a partial sum if some do not.
func (c *Client) TopicWaiting(ctx context.Context, brokers []Broker, topic string) *usage.Waiting {
	h := rocketmq.WithFields(nil, usage.Field, topic, usage.WaitingField, "true")
	req := request{Code: code.ListOwnTopics, Header: h, Timeout: statsTimeout}
	parts := make([]*usage.Waiting, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		reports, err := decodeValue[map[string]usage.Report](c.Call(ctx, b.Addr, req))
		parts[i] = reports[topic].Waiting
		if err == nil && len(reports) == 0 { // It does not have the topic.
			parts[i] = &usage.Waiting{}
		}
	})
	var sum *usage.Waiting
	for _, part := range parts {
		if part != nil {
			sum = cmp.Or(sum, &usage.Waiting{Partial: slices.Contains(parts, nil)})
			sum.Add(*part)
		}
	}
	return sum
}
