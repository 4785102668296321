package adminclient

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/castor-mq/castor/remoting/code"
)

// ReviveSite makes a controller that has lost its quorum continue alone with the replicas of one
// zone. It returns one line for each broker group.
func (c *Client) ReviveSite(ctx context.Context, controller, zone string, acceptLoss bool) ([]string, error) {
	return c.revive(ctx, controller, map[string]any{"zone": zone, "acceptLoss": acceptLoss})
}

// ReviveQuorum makes a controller that has lost its quorum continue alone with all replicas. It
// returns one line for each broker group.
func (c *Client) ReviveQuorum(ctx context.Context, controller string) ([]string, error) {
	return c.revive(ctx, controller, map[string]any{"allZones": true})
}

func (c *Client) revive(ctx context.Context, controller string, options map[string]any) ([]string, error) {
	data, err := json.Marshal(options)
	if err != nil {
		return nil, err
	}
	reply, err := c.Call(ctx, controller, request{Code: code.ReviveSite, Body: data})
	if err != nil {
		return nil, err
	}
	return strings.Split(string(reply.Body), "\n"), nil
}
