package adminclient

import (
	"context"
	"errors"
	"strconv"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// MasterPlan returns the switches that would spread the masters of a quorum's groups over hosts.
// With switchFirst, the controllers also make the first of them.
func (c *Client) MasterPlan(ctx context.Context, controllers []string, switchFirst bool) (*adminext.MasterPlan, error) {
	h := rocketmq.WithFields(nil, adminext.FieldSwitch, strconv.FormatBool(switchFirst))
	req := request{Code: code.RebalanceMasters, Header: h, Timeout: statsTimeout} // A switch includes an election.
	plan, err := cluster.Body[adminext.MasterPlan](c.CallLeader(ctx, controllers, req))
	if cluster.Code(err) == code.RequestCodeNotSupported {
		err = errors.New("their leader is Apache's: move the controllers to Castor first")
	}
	return plan, err
}
