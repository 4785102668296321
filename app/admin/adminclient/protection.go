package adminclient

import (
	"cmp"
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// checkUnprotected fails if any of the brokers protects a topic, so that a tool deletes or empties it on
// none. A broker that does not answer is left to refuse the change itself.
func (c *Client) checkUnprotected(ctx context.Context, brokers []Broker, topic string) error {
	brokers = OnePerName(WithoutStandbys(brokers))
	refusals := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		if t, err := c.TopicConfig(ctx, b.Addr, topic); err == nil && rocketmq.IsProtected(t.Attributes) {
			refusals[i] = fmt.Errorf("%s: %s", b.Name, rocketmq.ProtectionRemark(topic))
		}
	})
	return cmp.Or(refusals...)
}
