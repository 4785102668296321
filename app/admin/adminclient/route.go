package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// autoCreateQueues is the queue count that producers request for such a topic.
	autoCreateQueues = 4
)

// Broker is one broker process, as registered with the name servers.
type Broker struct {
	Cluster string
	Name    string
	ID      int64 // Zero for a master.
	Addr    string
	Static  bool // It comes from the route of a static topic.
}

// Queue is a message queue and the address of the broker that serves it.
type Queue struct {
	body.MessageQueue
	Addr string
}

// Queue returns a queue of this broker.
func (b Broker) Queue(topic string, id int32) Queue {
	return Queue{body.MessageQueue{BrokerName: b.Name, Topic: topic, QueueID: id}, b.Addr}
}

// BrokersIn lists the brokers of a cluster by cluster, name and id. An empty cluster means all.
func BrokersIn(info *body.ClusterInfo, cluster string) (list []Broker) {
	for c, names := range info.ClusterAddrTable {
		if cluster != "" && c != cluster {
			continue
		}
		for _, name := range names {
			for id, addr := range info.BrokerAddrTable[name].BrokerAddrs {
				list = append(list, Broker{Cluster: c, Name: name, ID: id, Addr: addr})
			}
		}
	}
	slices.SortFunc(list, func(a, b Broker) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return list
}

// Brokers looks up the brokers of a cluster as BrokersIn lists them. It fails if there is none.
func (c *Client) Brokers(ctx context.Context, cluster string) ([]Broker, error) {
	info, err := c.ClusterInfo(ctx)
	if err != nil {
		return nil, err
	}
	list := BrokersIn(info, cluster)
	switch {
	case len(list) > 0:
		return list, nil
	case cluster == "":
		return nil, errors.New("the name server knows no broker")
	}
	return nil, fmt.Errorf("the name server knows no broker of a cluster %q, but the clusters %q",
		cluster, slices.Sorted(maps.Keys(info.ClusterAddrTable)))
}

// WithoutStandbys removes from a list the second names that standbyRoute gives to groups.
func WithoutStandbys(brokers []Broker) []Broker {
	return slices.DeleteFunc(brokers, func(b Broker) bool { return strings.HasSuffix(b.Name, routeext.StandbySuffix) })
}

// OnePerName keeps the lowest id of each broker name in a sorted list.
func OnePerName(brokers []Broker) []Broker {
	return slices.CompactFunc(slices.Clone(brokers), func(a, b Broker) bool { return a.Name == b.Name })
}

// Names returns the broker names of a sorted list, each once.
func Names(brokers []Broker) (names []string) {
	for _, b := range brokers {
		names = append(names, b.Name)
	}
	return slices.Compact(names)
}

// Clusters returns the sorted clusters of brokers, each once.
func Clusters(brokers []Broker) (clusters []string) {
	for _, b := range brokers {
		clusters = append(clusters, b.Cluster)
	}
	slices.Sort(clusters)
	return slices.Compact(clusters)
}

// IndexOf returns the index of the first broker with a name, or -1.
func IndexOf(brokers []Broker, name string) int {
	return slices.IndexFunc(brokers, func(b Broker) bool { return b.Name == name })
}

// ForEachMaster calls f for the master of every broker name in a list from Brokers. A name without
// a master counts as a failure.
func ForEachMaster(brokers []Broker, f func(Broker) error) error {
	return ForEach(OnePerName(brokers), func(b Broker) error {
		if b.ID != 0 {
			return fmt.Errorf("%s has no master", b.Name)
		}
		return f(b)
	})
}

// TopicBrokers returns one broker for each name in a topic's route: the master, or else the replica
// with the lowest id.
func (c *Client) TopicBrokers(ctx context.Context, topic string) ([]Broker, error) {
	route, err := c.Route(ctx, topic)
	if err != nil {
		return nil, err
	}
	brokers := routeBrokers(route)
	if len(brokers) == 0 {
		return nil, fmt.Errorf("the topic %s has no broker", topic)
	}
	return brokers, nil
}

func routeBrokers(route *body.TopicRouteData) (list []Broker) {
	for _, b := range route.BrokerDatas {
		if len(b.BrokerAddrs) > 0 {
			id := slices.Min(slices.Collect(maps.Keys(b.BrokerAddrs)))
			_, static := route.TopicQueueMappingByBroker[b.BrokerName]
			list = append(list, Broker{
				Cluster: b.Cluster, Name: b.BrokerName, ID: id, Addr: b.BrokerAddrs[id], Static: static,
			})
		}
	}
	slices.SortFunc(list, func(a, b Broker) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// GroupBrokers returns the brokers to ask about a consumer group: those of its retry topic. A group
// that has never been online has none, so the result is then the brokers of topic or, if topic is
// empty, one broker of every name.
func (c *Client) GroupBrokers(ctx context.Context, group, topic string) ([]Broker, error) {
	brokers, err := c.TopicBrokers(ctx, message.RetryPrefix+group)
	if Code(err) != code.TopicNotExist {
		return brokers, err
	}
	if topic != "" {
		return c.TopicBrokers(ctx, topic)
	}
	brokers, err = c.Brokers(ctx, "")
	return OnePerName(brokers), err
}

// OneBrokerPerGroup returns the master, or else a replica, of each broker group that is running.
func (c *Client) OneBrokerPerGroup(ctx context.Context) ([]Broker, error) {
	brokers, err := c.Brokers(ctx, "")
	return OnePerName(WithoutStandbys(brokers)), err
}

// ReadQueues lists the queues of a topic that consumers may read.
func (c *Client) ReadQueues(ctx context.Context, topic string) ([]Queue, error) {
	route, err := c.Route(ctx, topic)
	if err != nil {
		return nil, err
	}
	queues := routeQueues(route, topic, func(s cluster.Shard) int32 { return s.Readable })
	if len(queues) == 0 {
		return nil, fmt.Errorf("the topic %s has no readable queue", topic)
	}
	return queues, nil
}

// WriteQueues lists the queues that producers may send to. For an unknown topic, these are the
// queues that a first send would create.
func (c *Client) WriteQueues(ctx context.Context, topic string) ([]Queue, error) {
	route, err := c.Route(ctx, topic)
	limit := int32(1 << 20)
	if Code(err) == code.TopicNotExist {
		if template, templateErr := c.Route(ctx, rocketmq.AutoCreateTopic); templateErr == nil {
			// A broker may have registered between the two lookups, and keys would then go to other queues.
			if route, err = c.Route(ctx, topic); Code(err) == code.TopicNotExist {
				route = template
				limit = autoCreateQueues
				err = nil
			}
		}
	}
	if err != nil {
		return nil, err
	}
	queues := routeQueues(route, topic, func(s cluster.Shard) int32 { return min(s.Writable, limit) })
	if len(queues) == 0 {
		return nil, fmt.Errorf("no broker takes messages of the topic %s", topic)
	}
	return queues, nil
}

func routeQueues(route *body.TopicRouteData, topic string, count func(cluster.Shard) int32) (list []Queue) {
	if len(route.TopicQueueMappingByBroker) > 0 {
		return logicalQueues(route, topic, count)
	}
	shards := cluster.Shards(route)
	for _, b := range routeBrokers(route) {
		if i := slices.IndexFunc(shards, func(s cluster.Shard) bool { return s.Broker == b.Name }); i >= 0 {
			for id := range count(shards[i]) {
				list = append(list, b.Queue(topic, id))
			}
		}
	}
	return list
}

// SortedQueues returns the keys of a table by topic, broker name and queue id.
func SortedQueues[V any](table map[body.MessageQueue]V) []body.MessageQueue {
	return slices.SortedFunc(maps.Keys(table), func(a, b body.MessageQueue) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.BrokerName, b.BrokerName),
			cmp.Compare(a.QueueID, b.QueueID))
	})
}

// IndexOfQueue returns the index of a broker group's queue, or -1.
func IndexOfQueue(queues []Queue, broker string, id int32) int {
	return slices.IndexFunc(queues, func(q Queue) bool { return q.BrokerName == broker && q.QueueID == id })
}
