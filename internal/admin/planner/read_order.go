package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// OrderQuery asks whether some topics are ordered.
type OrderQuery struct {
	Groups   []*adminclient.Settings // They must have told their topics and consumer groups.
	Topics   []string
	Named    []string      // The operator says that these are ordered.
	Patience time.Duration // For the answer of a consumer. Zero means cluster.DefaultTimeout.
}

// Read returns the order of each topic. It asks about a topic's use only if no definition or record decides.
func (q OrderQuery) Read(ctx context.Context, client *adminclient.Client) map[string]Order {
	defined := OrderedTopics(q.Groups, q.Named)
	// One name server is enough for these, and the callers report it if none answers.
	moves, _ := client.Moves(ctx)
	lists, _ := client.KVTable(ctx, adminclient.OrderNamespace)
	found := make([]Order, len(q.Topics))
	cluster.Parallel(q.Topics, func(i int, topic string) {
		if slices.ContainsFunc(q.Groups, func(g *adminclient.Settings) bool { return g.Static[topic] }) {
			return
		}
		e := evidence{defined: defined[topic], hasList: lists[topic] != "", atLastMove: moves[topic].Ordered}
		asked := map[string]bool{}
		for _, g := range q.Groups {
			config, has := g.Topic(topic)
			if !has || e.order().Reason != "" {
				continue
			}
			var err error
			e.orderly, err = q.findOrderly(ctx, client, g.Broker, topic, asked)
			e.unanswered = cmp.Or(e.unanswered, err, client.Sample(ctx, g.Broker, config, func(m *adminclient.Message) {
				e.hasKeys = e.hasKeys || m.Properties[message.PropShardingKey] != ""
			}))
		}
		found[i] = e.order()
	})
	orders := map[string]Order{}
	for i, topic := range q.Topics {
		orders[topic] = found[i]
	}
	return orders
}

// findOrderly returns a consumer group that locks the topic's queues on a broker, or "". Apache's broker does
// not tell its locks, so there the consumers are asked, unless their group is in asked.
func (q OrderQuery) findOrderly(
	ctx context.Context, client *adminclient.Client, b adminclient.Broker, topic string, asked map[string]bool,
) (_ string, unanswered error) {
	report, err := client.Readers(ctx, b.Addr, topic)
	if err != nil {
		return "", err
	}
	if report.Extended {
		return cmp.Or(report.Locking...), nil
	}
	via := []adminclient.Broker{b}
	for _, group := range report.Groups {
		online, err := client.Consumers(ctx, via, group)
		if asked[group] || adminclient.Code(err) == code.ConsumerNotOnline {
			continue
		} else if err != nil {
			return "", err
		}
		asked[group] = true
		var isOrderly, isSilent atomic.Bool
		cluster.Parallel(online.ConnectionSet, func(_ int, c body.Connection) {
			limited, cancel := context.WithTimeout(ctx, cmp.Or(q.Patience, cluster.DefaultTimeout))
			defer cancel()
			if info, err := client.RunningInfo(limited, via, group, c.ClientID, false); err != nil {
				isSilent.Store(true)
			} else if info.Properties["PROP_CONSUMEORDERLY"] == "true" && !ReadsOnlyOthers(info, topic) {
				isOrderly.Store(true)
			}
		})
		if isOrderly.Load() {
			return group, nil
		} else if isSilent.Load() {
			unanswered = fmt.Errorf("a consumer of %q has not answered", group)
		}
	}
	return "", unanswered
}

// ReadsOnlyOthers reports whether a consumer has subscriptions, but none for a topic.
func ReadsOnlyOthers(info *body.ConsumerRunningInfo, topic string) bool {
	isTopic := func(s body.SubscriptionData) bool { return s.Topic == topic }
	return len(info.SubscriptionSet) > 0 && !slices.ContainsFunc(info.SubscriptionSet, isTopic)
}

// AskForOrder returns a Cluster.OrderOf that asks the cluster.
func AskForOrder(ctx context.Context, client *adminclient.Client) func([]*adminclient.Settings, string) Order {
	return func(groups []*adminclient.Settings, topic string) Order {
		return OrderQuery{Groups: groups, Topics: []string{topic}}.Read(ctx, client)[topic]
	}
}
