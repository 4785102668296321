package adminclient

import (
	"context"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/code"
)

// Revival says which replicas a revived controller continues with: those of one zone, or all.
type Revival struct {
	AcceptLoss bool   `json:"acceptLoss,omitempty"`
	AllZones   bool   `json:"allZones,omitempty"`
	Assess     string `json:"assess,omitempty"`
	Zone       string `json:"zone,omitempty"`
}

// RevivalRisks returns the reasons why, by a controller's record, a zone may lack acknowledged messages. It changes
// nothing. A controller of an earlier release names none here, and refuses the revival instead.
func (c *Client) RevivalRisks(ctx context.Context, controller, zone string) ([]string, error) {
	risks, err := c.Revive(ctx, controller, Revival{Assess: zone})
	if Code(err) == code.InvalidParameter {
		return nil, nil
	}
	return slices.DeleteFunc(risks, func(line string) bool { return line == "" }), err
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
