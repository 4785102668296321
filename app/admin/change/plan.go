package change

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/remoting/body"
)

// Writes are the wanted definitions of any kind.
type Writes struct {
	// Plan has the updates and the placeholders. Its refusals are the tool's to act on.
	*planner.Plan
	Scope adminclient.Scope
	// OrderLists has fixed lists of queues, by topic. An empty one is deleted.
	OrderLists map[string]string
	// Static has the static topics to create or to finish, on the broker groups of StaticOn.
	Static   []body.TopicConfig
	StaticOn []string
}

// Write stores definitions. Whatever tells where a topic belongs comes before the topic opens, so
// a new plan finds the rest.
func (e *Editor) Write(ctx context.Context, w Writes) error {
	if len(w.OrderLists) > 0 {
		if err := e.Client.CheckRightToOrderLists(ctx); err != nil {
			return err
		}
	}
	err := e.writePlaceholders(w.Plan, func(addr string, topics []body.TopicConfig) error {
		return e.Client.PutTopics(ctx, addr, topics)
	})
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(w.OrderLists)) {
		if err := e.Client.PutOrderList(ctx, topic, w.OrderLists[topic]); err != nil {
			return fmt.Errorf("cannot write the orderTopicConf of the ordered topic %q to the name servers: %w",
				topic, err)
		}
	}
	for _, config := range w.Static {
		if _, err := static.Create(ctx, e.Client, config, w.StaticOn); err != nil {
			return fmt.Errorf("write the static topic %q: %w", config.TopicName, err)
		}
	}
	return e.Each(w.Scope, func(b adminclient.Broker) error { return e.writeUpdate(ctx, b, w.Updates[b.Name]) })
}

// writeUpdate gives a master its part of a plan, which may be nil.
func (e *Editor) writeUpdate(ctx context.Context, b adminclient.Broker, u *adminclient.Update) error {
	if u == nil {
		return nil
	}
	u.Warn = func(key adminclient.Key, warning string) { e.warn(b, key, warning) }
	return e.Client.WriteSettings(ctx, *u)
}

// writePlaceholders marks the broker groups of a plan's new topics, if the tool does that.
func (e *Editor) writePlaceholders(plan *planner.Plan, put func(addr string, topics []body.TopicConfig) error) error {
	if e.Policy.likeApache || len(plan.Placeholders) == 0 {
		return nil
	}
	err := e.Roster.Change(adminclient.PerGroup, func(b adminclient.Broker) error {
		return put(b.Addr, plan.Placeholders[b.Name])
	})
	if err != nil {
		return fmt.Errorf("no topic is created: %w", err)
	}
	return nil
}
