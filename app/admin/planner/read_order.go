package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// OrderQuery asks whether some topics are ordered.
type OrderQuery struct {
	Groups  []*adminclient.Settings // They must have told their topics and consumer groups.
	Topics  []string
	Named   []string      // The operator says that these are ordered.
	Timeout time.Duration // For the answer of a consumer. Zero means cluster.DefaultTimeout.
	// Keyed says whether a topic's last messages have sharding keys, if the caller has read them already.
	Keyed map[string]bool
}

// Read returns the order of each topic. It is the one rule by which all tools call a topic ordered.
func (q OrderQuery) Read(ctx context.Context, client *adminclient.Client) map[string]Order {
	defined := OrderedTopics(q.Groups, q.Named)
	// One name server is enough for these, and the callers report it if none answers.
	moves, _ := client.Moves(ctx)
	lists, _ := client.KVTable(ctx, adminclient.OrderNamespace)
	found := make([]Order, len(q.Topics))
	cluster.Parallel(q.Topics, func(i int, topic string) {
		switch {
		case slices.ContainsFunc(q.Groups, func(g *adminclient.Settings) bool { return g.Static[topic] }):
		case defined[topic] != "":
			found[i].Reason = defined[topic]
		case lists[topic] != "":
			found[i].Reason = HasFixedList
		case moves[topic].Ordered:
			found[i].Reason = AtLastMove
		default:
			found[i] = q.observe(ctx, client, topic)
		}
	})
	orders := map[string]Order{}
	for i, topic := range q.Topics {
		orders[topic] = found[i]
	}
	return orders
}

// observe looks for an order in a topic's consumers and in its last messages.
func (q OrderQuery) observe(ctx context.Context, client *adminclient.Client, topic string) (order Order) {
	asked := map[string]bool{}
	isKeyed, isSampled := q.Keyed[topic]
	for _, g := range q.Groups {
		config, has := g.Topic(topic)
		if !has {
			continue
		}
		orderly, err := q.findOrderly(ctx, client, g.Broker, topic, asked)
		if orderly != "" {
			return Order{Reason: fmt.Sprintf("the orderly consumer group %q reads it", orderly)}
		}
		if !isSampled {
			err = cmp.Or(err, client.Sample(ctx, g.Broker, config, func(m *adminclient.Message) {
				isKeyed = isKeyed || m.Properties[message.PropShardingKey] != ""
			}))
		}
		if isKeyed {
			return Order{Reason: hasKeys}
		}
		order.Unknown = cmp.Or(order.Unknown, err)
	}
	return order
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
			limited, cancel := context.WithTimeout(ctx, cmp.Or(q.Timeout, cluster.DefaultTimeout))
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
