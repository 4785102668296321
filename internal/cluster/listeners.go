package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// askFor is a header that asks a Castor server for ext fields of these names. Others ignore it.
type askFor []string

func (h askFor) AppendFields(w *header.Writer) {
	for _, name := range h {
		w.Bool(name, true)
	}
}

// Listeners is ClusterInfo, and also returns the name server's report on its named listeners. The
// report is empty if it has none.
func (c *Client) Listeners(ctx context.Context) (info *body.ClusterInfo, report routeext.Listeners, err error) {
	info, err = c.ClusterInfoWith(ctx, map[string]any{routeext.ListenersField: &report})
	return info, report, err
}

// ClusterInfoWith is ClusterInfo, and also asks for ext fields with JSON. It decodes those that the
// name server knows into the pointers that fields has under their names.
func (c *Client) ClusterInfoWith(ctx context.Context, fields map[string]any) (*body.ClusterInfo, error) {
	return c.askClusterInfo(ctx, askFor(slices.Sorted(maps.Keys(fields))), fields)
}

func (c *Client) askClusterInfo(
	ctx context.Context, question header.Appender, fields map[string]any,
) (*body.ClusterInfo, error) {
	r, err := c.Lookup(ctx, Request{Code: code.GetBrokerClusterInfo, Header: question})
	info, err := Body[body.ClusterInfo](r, err)
	if err != nil {
		return nil, err
	}
	for name, into := range fields {
		if text, ok := r.Ext(name); ok {
			if err := json.Unmarshal([]byte(text), into); err != nil {
				return nil, fmt.Errorf("the name server sent a malformed response to GET_BROKER_CLUSTER_INFO: %w", err)
			}
		}
	}
	return info, nil
}

// RequireInside fails if a name server answers at a named listener. It is for commands that talk to
// controllers, or that pass the addresses of brokers to other servers. A name server that does not
// answer is left to the command.
func (c *Client) RequireInside(ctx context.Context) error {
	errs := make([]error, len(c.NameServers))
	Parallel(c.NameServers, func(i int, addr string) {
		if _, report, _ := c.At(addr).Listeners(ctx); report.Asked != "" {
			errs[i] = fmt.Errorf("%s is the named listener %.32q: "+
				"run this in the cluster's network, with the name servers' listenPort", addr, report.Asked)
		}
	})
	return errors.Join(errs...)
}

// DepartedBrokers returns the sorted addresses at which, as far as any name server knows, a group
// has had brokers: those of the name's owner, and those that have left within the last day. A name
// server that does not answer adds none.
func (c *Client) DepartedBrokers(ctx context.Context, clusterName, name string) []string {
	addrs := make([][]string, len(c.NameServers))
	question := rocketmq.WithFields(askFor{routeext.HealthField}, routeext.OwnerField, name)
	Parallel(c.NameServers, func(i int, addr string) {
		var health routeext.Health
		_, _ = c.At(addr).askClusterInfo(ctx, question,
			map[string]any{routeext.HealthField: &health, routeext.OwnerField: &addrs[i]})
		for _, left := range health.Departed {
			if left.Cluster == clusterName && left.Name == name && left.Addr != "" {
				addrs[i] = append(addrs[i], left.Addr)
			}
		}
	})
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(addrs...))))
}
