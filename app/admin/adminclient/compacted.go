package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// IsCompacted reports whether a queue belongs to a compacted topic. It is false if the broker does not
// tell, as for a user who may only send.
func (c *Client) IsCompacted(ctx context.Context, q Queue) bool {
	config, err := c.TopicMapping(ctx, q.Addr, q.Topic)
	return err == nil && rocketmq.IsCompacted(config.Attributes)
}
