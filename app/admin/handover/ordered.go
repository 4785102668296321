package handover

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// TopicsToHold returns the ordered ones of some topics whose keys a change of broker groups moves.
func (run *Runner) TopicsToHold(
	ctx context.Context, groups []*adminclient.Settings, topics []string, o Options,
) map[string]planner.Order {
	orders := planner.OrderQuery{Groups: groups, Topics: topics, Named: o.Ordered}.Read(ctx, run.Client)
	for _, topic := range sortedSet(topics) {
		order := orders[topic]
		if order.Unknown != nil {
			run.Printf("Warning: the keys of %q move without a hold, unless -ordered names it. "+
				"Whether it is ordered is unknown: %v.\n", topic, order.Unknown)
		}
		if order.Reason == "" {
			delete(orders, topic)
		}
	}
	return orders
}

// NewHold returns a command's hold of some ordered topics.
func NewHold(command string, orders map[string]planner.Order) Hold {
	return Hold{Command: command, Topics: slices.Sorted(maps.Keys(orders))}
}

// apacheNameServers returns the name servers that ignore a hold.
func (run *Runner) apacheNameServers(ctx context.Context) (addrs []string, _ error) {
	err := run.Client.ForEachNameServer(func(addr string) error {
		var health json.RawMessage
		_, err := run.Client.At(addr).ClusterInfoWith(ctx, map[string]any{routeext.HealthField: &health})
		if err == nil && health == nil {
			addrs = append(addrs, addr)
		}
		return err
	})
	return addrs, err
}
