package adminclient

import (
	"context"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Deliver is Send that follows a failover, and succeeds only if the message is acknowledged. All
// attempts carry the same id, so a deduplicating topic stores the message once.
func (c *Client) Deliver(ctx context.Context, q *Queue, m Outgoing) error {
	_, err := c.DeliverAll(ctx, q, []Outgoing{m}, true)
	return err
}

// CommittedOffset returns a group's offset in a queue, or -1 if it has none.
func (c *Client) CommittedOffset(ctx context.Context, q Queue, group string) (int64, error) {
	offset, err := c.askOffset(ctx, q, code.QueryConsumerOffset, &header.QueryConsumerOffsetRequest{
		ConsumerGroup: group, Topic: q.Topic, QueueID: q.QueueID, TopicRequest: q.addressing(),
	})
	if Code(err) == code.QueryNotFound {
		return -1, nil
	}
	return offset, err
}

// Diagnostics returns an item of package diagnostics from any kind of server. The duration is that
// of a processor profile.
func (c *Client) Diagnostics(ctx context.Context, addr, item string, d time.Duration) ([]byte, error) {
	req := request{Code: code.GetDiagnostics, Body: []byte(item), Timeout: statsTimeout}
	if item == diagnostics.ItemCPU {
		req.Body = fmt.Append(req.Body, " ", d.String())
		req.Timeout = req.Timeout + d
	}
	r, err := c.Call(ctx, addr, req)
	if err != nil {
		return nil, err
	}
	return r.Body, nil
}
