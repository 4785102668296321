package adminclient

import (
	"context"
	"strconv"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// SetRetirement begins, advances or cancels the retirement of a broker's group.
func (c *Client) SetRetirement(ctx context.Context, addr string, r adminext.Retirement) error {
	return c.Do(ctx, addr, request{Code: code.SetRetirement, Body: fastjson.Marshal(&r)})
}

// Retirement returns the stage of a group and what it owes, by the log of one broker.
func (c *Client) Retirement(ctx context.Context, addr string) (*adminext.RetirementReport, error) {
	req := request{Code: code.GetRetirement, Timeout: statsTimeout}
	return cluster.Body[adminext.RetirementReport](c.Call(ctx, addr, req))
}

// PreviewRetirement is Retirement as if SetRetirement had been called with a proposal. It changes nothing.
func (c *Client) PreviewRetirement(
	ctx context.Context, addr string, proposal adminext.Retirement,
) (*adminext.RetirementReport, error) {
	req := request{Code: code.GetRetirement, Body: fastjson.Marshal(&proposal), Timeout: statsTimeout}
	return cluster.Body[adminext.RetirementReport](c.Call(ctx, addr, req))
}

// EachLightQueue calls f for the LMQs and lite topics of a broker.
func (c *Client) EachLightQueue(ctx context.Context, addr string, f func(adminext.LightQueue)) error {
	for from := int64(0); ; {
		req := request{Code: code.ListLightQueues, Body: strconv.AppendInt(nil, from, 10)}
		page, err := cluster.Body[adminext.LightQueues](c.Call(ctx, addr, req))
		if err != nil {
			return err
		}
		for _, q := range page.Queues {
			f(q)
		}
		if page.Next <= from {
			return nil
		}
		from = page.Next
	}
}

// LeaveCluster stops a broker of a retired group for good.
func (c *Client) LeaveCluster(ctx context.Context, addr string) error {
	return c.Do(ctx, addr, request{Code: code.LeaveCluster, Timeout: statsTimeout})
}

// ControllersOf returns the controllers of a broker. There are none outside controller mode.
func (c *Client) ControllersOf(ctx context.Context, addr string) ([]string, error) {
	s, err := c.ReadBroker(ctx, addr)
	return cluster.SplitAddrs(s.ControllerList()), err
}
