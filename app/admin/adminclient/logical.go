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
	brokers := routeBrokers(route)
	shards := cluster.Shards(route)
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
	return Queue{}, fmt.Errorf("no broker group leads a logical queue %d of %s under the name %q", id, topic, name)
}
