package adminclient

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// Reconciliation asks a broker how far its group's definitions agree with those of the other groups.
func (c *Client) Reconciliation(ctx context.Context, addr string) (*adminext.Reconciliation, error) {
	r, err := cluster.Body[adminext.Reconciliation](c.Call(ctx, addr, request{Code: code.GetReconciliation}))
	if Code(err) == code.RequestCodeNotSupported {
		return &adminext.Reconciliation{Off: "its brokers are Apache's, or of an earlier release"}, nil
	}
	return r, err
}

// ForgetBrokerGroup removes a broker group from the list of the cluster's groups, through the master
// of another one. A broker that keeps no such list has nothing to do.
func (c *Client) ForgetBrokerGroup(ctx context.Context, addr, name string) error {
	err := c.Do(ctx, addr, request{Code: code.ForgetBrokerGroup, Body: []byte(name)})
	if Code(err) == code.RequestCodeNotSupported {
		return nil
	}
	return err
}

// JoinCluster makes the broker group with the name yielding give up its history, and join the cluster of
// the group with the name staying.
func (c *Client) JoinCluster(ctx context.Context, yielding, staying string) error {
	masters, err := c.Masters(ctx)
	if err != nil {
		return err
	}
	if masters[yielding] == "" {
		return fmt.Errorf("the name server knows no master of a broker group %q", yielding)
	}
	return c.Do(ctx, masters[yielding], request{Code: code.JoinCluster, Body: []byte(staying), Timeout: statsTimeout})
}
