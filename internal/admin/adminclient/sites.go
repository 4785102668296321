package adminclient

import (
	"context"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/code"
)

// Revival says which replicas a revived controller continues with: those of one zone, or all.
type Revival struct {
	AcceptLoss bool   `json:"acceptLoss,omitempty"`
	AllZones   bool   `json:"allZones,omitempty"`
	Zone       string `json:"zone,omitempty"`
}

// Revive makes a controller that has lost its quorum continue alone. It returns one line for each
// broker group.
func (c *Client) Revive(ctx context.Context, controller string, r Revival) ([]string, error) {
	reply, err := c.Call(ctx, controller, request{Code: code.ReviveSite, Body: fastjson.Marshal(&r)})
	if err != nil {
		return nil, err
	}
	return strings.Split(string(reply.Body), "\n"), nil
}
