package handover

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/planner"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// TopicsToHold returns the ordered ones of some topics whose keys a change of broker groups moves, each with
// the reason. Releases have made that change for a topic whose order only its use shows. So if such a topic
// cannot be held, it is left out with a warning.
func (run *Runner) TopicsToHold(
	ctx context.Context, groups []*adminclient.Settings, topics []string, o Options,
) map[string]string {
	topics = sortedSet(topics)
	orders := planner.OrderQuery{Groups: groups, Topics: topics, Named: o.Ordered}.Read(ctx, run.Client)
	holds, _ := run.Client.Holds(ctx) // PlanHold reports a failure.
	mayBeLeft := func(topic string) bool { return orders[topic].Observed && !o.NoHold && holds[topic] == "" }
	var unfit error
	if slices.ContainsFunc(topics, mayBeLeft) {
		unfit = run.checkNameServers(ctx)
		if apache, _ := run.apacheNameServers(ctx); len(apache) > 0 {
			unfit = errors.New("a name server is Apache's")
		}
	}
	o.Timeout = min(o.Timeout, max(o.RouteWait, commitTime))
	quiet := &Runner{Client: run.Client, Printf: func(string, ...any) {}}
	obstacles := make([]error, len(topics))
	cluster.Parallel(topics, func(i int, topic string) {
		if !mayBeLeft(topic) {
			return
		}
		obstacles[i] = unfit
		if unfit == nil {
			obstacles[i] = quiet.checkKeepUp(ctx, []string{topic}, o)
		}
	})
	held := map[string]string{}
	var warnings []string
	for i, topic := range topics {
		switch order := orders[topic]; {
		case obstacles[i] != nil:
			addLine(&warnings, "%q is ordered, because %s, but cannot be held: %v", topic, order.Reason, obstacles[i])
		case order.Unknown != nil:
			addLine(&warnings, "whether %q is ordered is unknown: %v", topic, order.Unknown)
		case order.Reason != "":
			held[topic] = order.Reason
		}
	}
	run.Section("Warning: these keys move without a hold, unless -ordered names their topics", warnings)
	return held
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
