package adminclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// IsLogical reports whether q is a logical queue of a static topic. Under the name of a group, a
// queue and its offsets are physical, as in the brokers' statistics and in stored messages.
func (q Queue) IsLogical() bool { return strings.HasPrefix(q.BrokerName, cluster.StaticBrokerPrefix) }

// addressing tells a broker which kind of queue a request means. Other topics ignore it.
func (q Queue) addressing() header.TopicRequest {
	return header.TopicRequest{Lo: header.Some(q.IsLogical())}
}

// logicalQueues lists the queues of a static topic whose leaders have usable queues.
func logicalQueues(route *body.TopicRouteData, topic string, count func(cluster.Shard) int32) (list []Queue) {
	total, name := cluster.StaticQueues(route)
	brokers, shards := routeBrokers(route), cluster.Shards(route)
	for id := range min(total, rocketmq.MaxStaticQueues) {
		leader := cluster.StaticOwner(route, id)
		i := IndexOf(brokers, leader)
		usable := func(s cluster.Shard) bool { return s.Broker == leader && count(s) > 0 }
		if i >= 0 && slices.ContainsFunc(shards, usable) {
			list = append(list, Broker{Name: name, Addr: brokers[i].Addr}.Queue(topic, id))
		}
	}
	return list
}

// TopicQueue returns a queue by the broker name that a client or a group lists it under.
func (c *Client) TopicQueue(ctx context.Context, topic, name string, id int32) (Queue, error) {
	if !strings.HasPrefix(name, cluster.StaticBrokerPrefix) {
		brokers, err := c.TopicBrokers(ctx, topic)
		if i := IndexOf(brokers, name); i >= 0 {
			return brokers[i].Queue(topic, id), nil
		}
		return Queue{}, cmp.Or(err, fmt.Errorf("the topic %s is on no broker %q", topic, name))
	}
	route, err := c.Route(ctx, topic)
	if err != nil {
		return Queue{}, err
	}
	for _, q := range logicalQueues(route, topic, func(cluster.Shard) int32 { return 1 }) {
		if q.BrokerName == name && q.QueueID == id {
			return q, nil
		}
	}
	return Queue{}, fmt.Errorf("no group leads a logical queue %d of %s under the name %q", id, topic, name)
}

// StaticLayoutOn returns the layout of a topic on brokers of its route, or nil for an ordinary topic.
func (c *Client) StaticLayoutOn(ctx context.Context, brokers []Broker, topic string) (*StaticLayout, error) {
	stored := map[string]body.TopicConfigAndQueueMapping{}
	for _, b := range brokers {
		if !b.Static {
			continue
		}
		config, err := c.TopicMapping(ctx, b.Addr, topic)
		if err != nil {
			return nil, err
		}
		stored[b.Name] = *config
	}
	if len(stored) == 0 {
		return nil, nil
	}
	return NewStaticLayout(topic, stored)
}

// AddLogicalRanges adds the logical queues to a table of the physical ones, as Apache's tool does.
func (l *StaticLayout) AddLogicalRanges(table map[body.MessageQueue]body.TopicOffset) {
	for id, q := range l.Queues {
		var sum body.TopicOffset
		known, empty := len(q) > 0, true
		for _, item := range q {
			held, ok := table[physicalQueue(l.Topic, item)]
			if known = known && ok; item.LogicOffset == undecided {
				break
			}
			if delta := item.LogicOffset - item.StartOffset; empty {
				sum.MinOffset, empty = held.MinOffset+delta, held.MinOffset >= held.MaxOffset
			}
			sum.MaxOffset = held.MaxOffset + item.LogicOffset - item.StartOffset
			sum.LastUpdateTimestamp = max(sum.LastUpdateTimestamp, held.LastUpdateTimestamp)
		}
		if known {
			name := cluster.StaticBrokerName(l.Scope)
			table[body.MessageQueue{Topic: l.Topic, BrokerName: name, QueueID: int32(id)}] = sum
		}
	}
}
