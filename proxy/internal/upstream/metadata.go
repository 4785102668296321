package upstream

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Topic is the route and the message type of a topic.
type Topic struct {
	// Type is the attribute message.type.
	Type string
	// Deduplicates is set if the topic has a window in which brokers drop repeated sends.
	Deduplicates bool
	// Shards are sorted by broker name.
	Shards []Shard
	// Permitted are the Shards as they would be if every group had a master.
	Permitted []Shard
	// Owners holds the group of each logical queue of a static topic, and is otherwise empty.
	Owners []string
	// Route is the name server's answer without standby names. It must not be changed.
	Route *body.TopicRouteData
	// Turn rotates over the queues or shards.
	Turn atomic.Uint32
}

// Permits reports whether the route gives a group a permission. Unlike a Shard, it disregards
// whether the group has a master.
func (t *Topic) Permits(broker string, perm int32) bool {
	return slices.ContainsFunc(t.Route.QueueDatas, func(q body.QueueData) bool {
		return q.BrokerName == broker && q.Perm&perm != 0
	})
}

// Shard counts the queues of a topic that clients may use on one group.
type Shard = cluster.Shard

// maxStaticQueues bounds what a route can make the proxy allocate.
const maxStaticQueues = 1 << 16

type consumerKey struct{ broker, group string }

// Topic returns a topic from memory if it is known. With fresh set, it briefly waits for an update.
func (c *Cluster) Topic(ctx context.Context, name string, fresh bool) (*Topic, error) {
	return c.topics.get(ctx, name, fresh)
}

// ConsumerGroup returns the settings of a consumer group on a broker. fresh is as for Topic.
func (c *Cluster) ConsumerGroup(
	ctx context.Context, broker, name string, fresh bool,
) (*body.SubscriptionGroupConfig, error) {
	return c.consumers.get(ctx, consumerKey{broker, name}, fresh)
}

// BrokersOf returns the sorted broker names of those topics that have a route.
func (c *Cluster) BrokersOf(ctx context.Context, topics ...string) (brokers []string) {
	for _, name := range topics {
		if ctx.Err() != nil {
			break
		}
		if t, err := c.Topic(ctx, name, false); err == nil {
			for _, shard := range t.Shards {
				brokers = append(brokers, shard.Broker)
			}
		}
	}
	slices.Sort(brokers)
	return slices.Compact(brokers)
}

// FirstHealthy returns the first healthy broker of a non-empty list, or else the first.
func (c *Cluster) FirstHealthy(brokers []string) string {
	return brokers[max(0, slices.IndexFunc(brokers, c.Healthy))]
}

func (c *Cluster) loadTopic(ctx context.Context, name string) (*Topic, error) {
	route, err := c.names.Load().Route(ctx, name)
	if err != nil {
		return nil, err
	}
	if c.cfg.OwnClusterOnly { // The queues that a topic has left behind may be closed, on brokers of Apache.
		own := c.Brokers()
		route.QueueDatas = slices.DeleteFunc(route.QueueDatas, func(q body.QueueData) bool {
			return q.Perm&rocketmq.PermReadWrite == 0 && !slices.Contains(own, q.BrokerName)
		})
	}
	t := newTopic(route)
	t.Turn.Store(uint32(time.Now().UnixMicro()))
	// The first answer counts, so that a lost broker does not delay the route.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var config atomic.Pointer[body.TopicConfig]
	var calls panics.Group
	var failure atomic.Pointer[error] // It is the first one.
	req := Request{Code: code.GetTopicConfig, Header: &header.GetTopicConfigRequest{Topic: name}}
	for i, shard := range t.Shards {
		calls.Go(func() {
			clock.Pause(ctx, time.Duration(i)*staleWait)
			if err := ctx.Err(); err != nil {
				failure.CompareAndSwap(nil, &err)
			} else if answer, err := decode[body.TopicConfig](c.Shared.Do(ctx, shard.Broker, req)); err != nil {
				failure.CompareAndSwap(nil, &err)
			} else if config.CompareAndSwap(nil, answer) {
				cancel()
			}
		})
	}
	calls.Wait()
	switch {
	case len(t.Shards) == 0:
		return nil, code.New(code.TopicNotExist, "topic %s has no queues", name)
	case config.Load() == nil:
		return nil, *failure.Load()
	}
	t.Type = cmp.Or(config.Load().Attributes["message.type"], "NORMAL")
	t.Deduplicates = cmp.Or(config.Load().Attributes[schema.DedupWindow], "0") != "0"
	return t, nil
}

func newTopic(route *body.TopicRouteData) *Topic {
	route.QueueDatas = slices.DeleteFunc(route.QueueDatas, func(q body.QueueData) bool {
		return isStandby(q.BrokerName)
	})
	route.BrokerDatas = slices.DeleteFunc(route.BrokerDatas, func(b body.BrokerData) bool {
		return isStandby(b.BrokerName)
	})
	t := &Topic{Route: route, Shards: cluster.Shards(route)}
	t.Permitted = slices.Clone(t.Shards)
	for _, q := range route.QueueDatas {
		if q.Perm&rocketmq.PermWrite != 0 {
			i := slices.IndexFunc(t.Shards, func(s Shard) bool { return s.Broker == q.BrokerName })
			t.Permitted[i].Writable = max(q.WriteQueueNums, 0)
		}
	}
	n, _ := cluster.StaticQueues(route)
	for id := int32(0); id < min(n, maxStaticQueues) && len(t.Shards) > 0; id++ {
		// Any group of the topic finds the owner of a queue that is missing from the route for a moment.
		t.Owners = append(t.Owners, cmp.Or(cluster.StaticOwner(route, id), t.Shards[0].Broker))
	}
	return t
}

func (c *Cluster) loadConsumerGroup(ctx context.Context, key consumerKey) (*body.SubscriptionGroupConfig, error) {
	return decode[body.SubscriptionGroupConfig](c.Shared.Do(ctx, key.broker, Request{
		Code: code.GetSubscriptionGroupConfig, Header: &header.GetSubscriptionGroupConfigRequest{Group: key.group},
	}))
}
