package groupcmd

import (
	"context"

	"github.com/castor-mq/castor/internal/admin/adminclient"
)

// copySettings writes the plan to the target, but leaves the ordered topics closed to sends.
func (t *tool) copySettings(ctx context.Context, p *addPlan) error {
	return t.client.WriteSettings(ctx, adminclient.Update{
		Have: p.target, Want: p.changes, Offsets: p.offsets,
		Closed: func(topic string) bool { return p.ordered[topic] != "" },
		Warn:   func(key adminclient.Key, warning string) { t.printf("%s: %s\n", key, warning) },
	})
}

// openOrdered lets the target take the sends of the ordered topics.
func (t *tool) openOrdered(ctx context.Context, p *addPlan, o holdOptions) error {
	opened := placement{}
	lists := map[string]string{}
	for name := range p.ordered {
		topic, ok := p.topic(name)
		if ok {
			opened.add(p.target.Name, topic, topic.Perm)
		}
		if list := p.orderList(name); ok && list != "" {
			lists[name] = list
		}
	}
	if err := t.place(ctx, o, opened, true); err != nil {
		return err
	}
	return t.retry(ctx, o, func() error { return t.putOrderLists(ctx, lists) })
}
