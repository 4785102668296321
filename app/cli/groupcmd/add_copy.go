package groupcmd

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
)

// copySettings writes the plan to the target, but leaves the ordered topics closed to sends. The broker's
// own settings come first, so that no message arrives before them.
func (t *tool) copySettings(ctx context.Context, p *addPlan) error {
	if len(p.settings.Changes) > 0 {
		if _, err := t.client.UpdateBrokerSettings(ctx, p.target.Addr, p.settings.Changes); err != nil {
			return fmt.Errorf("give %s the cluster's settings: %w", p.target.Name, err)
		}
	}
	return t.client.WriteSettings(ctx, adminclient.Update{
		Have: p.target, Want: p.changes, Offsets: p.offsets,
		Closed: func(topic string) bool { return p.ordered[topic].Reason != "" },
		Warn:   func(key adminclient.Key, warning string) { t.printf("%s: %s\n", key, warning) },
	})
}

// openOrdered lets the target take the sends of the ordered topics.
func openOrdered(ctx context.Context, run *handover.Runner, p *addPlan, o handover.Options) error {
	opened := handover.Placement{}
	lists := map[string]string{}
	for name := range p.ordered {
		topic, ok := p.topic(name)
		if ok {
			opened.Add(p.target.Name, topic, topic.Perm)
		}
		if list := p.orderList(name); ok && list != "" {
			lists[name] = list
		}
	}
	if err := run.Place(ctx, o, opened, true); err != nil {
		return err
	}
	return run.Retry(ctx, o, func() error { return run.PutOrderLists(ctx, lists) })
}
