package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// TopicsToHold returns the ordered ones of some topics whose keys a change of broker groups moves. It leaves out
// those of Hold.Observed that could not be held now, or are held already.
func (run *Runner) TopicsToHold(
	ctx context.Context, groups []*adminclient.Settings, topics []string, o Options,
) map[string]planner.Order {
	orders := planner.OrderQuery{Groups: groups, Topics: topics, Named: o.Ordered}.Read(ctx, run.Client)
	holdable := run.holdable(ctx, NewHold("", orders).Observed, o)
	for _, topic := range sortedSet(topics) {
		order := orders[topic]
		if order.Unknown != nil {
			run.Printf("Warning: the keys of %q move without a hold, unless -ordered names it. "+
				"Whether it is ordered is unknown: %v.\n", topic, order.Unknown)
		}
		isGivenUp := order.Observed && !o.NoHold && !slices.Contains(holdable, topic)
		if order.Reason == "" || isGivenUp {
			delete(orders, topic)
		}
	}
	return orders
}

// NewHold returns a command's hold of some ordered topics.
func NewHold(command string, orders map[string]planner.Order) Hold {
	all := slices.Sorted(maps.Keys(orders))
	observed := filter(all, func(topic string) bool { return orders[topic].Observed })
	return Hold{Command: command, Topics: except(all, observed), Observed: observed}
}

// holdable returns those of some observed topics whose hold can begin.
func (run *Runner) holdable(ctx context.Context, observed []string, o Options) []string {
	if len(observed) == 0 || o.NoHold {
		return nil
	}
	holds, unfit := run.Client.Holds(ctx)
	unfit = cmp.Or(unfit, run.checkNameServers(ctx))
	if apache, _ := run.apacheNameServers(ctx); len(apache) > 0 {
		unfit = errors.New("a name server is Apache's")
	}
	o.Timeout = min(o.Timeout, max(o.RouteWait, commitTime))
	return run.passing(except(observed, slices.Collect(maps.Keys(holds))), func(quiet *Runner, topic string) error {
		if unfit != nil {
			return unfit
		}
		return quiet.checkKeepUp(ctx, []string{topic}, o)
	})
}

// passing returns the observed topics for which a step of their hold succeeds, and warns of the others.
func (run *Runner) passing(observed []string, step func(quiet *Runner, topic string) error) (passed []string) {
	quiet := &Runner{Client: run.Client, Printf: func(string, ...any) {}}
	errs := make([]error, len(observed))
	cluster.Parallel(observed, func(i int, topic string) { errs[i] = step(quiet, topic) })
	for i, topic := range observed {
		if errs[i] == nil {
			passed = append(passed, topic)
		} else if !errors.Is(errs[i], context.Canceled) {
			run.Printf("Warning: %q cannot be held, so its keys may be consumed out of order: %v.\n", topic, errs[i])
		}
	}
	return passed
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
