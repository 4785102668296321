package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// requestTimeout exceeds the time for which brokers wait for a flush or for their replicas.
const requestTimeout = 10 * time.Second

var errNoMaster = errors.New("the name server lists no master")

// cluster is one side of a mirror: all brokers behind a set of name servers.
type cluster struct {
	side  string // "source" or "target".
	admin *adminclient.Client
	id    string // Constant once identify has succeeded.

	view    atomic.Pointer[map[string]brokerGroup]
	checked map[string]time.Time // When refresh last found the id at an address.
}

// brokerGroup is the current master of a broker name, or the reason why it cannot be used.
type brokerGroup struct {
	clusterName, addr string
	others            []string // The addresses of the other replicas.
	err               error
}

func newCluster(side string, config adminclient.Config) *cluster {
	return &cluster{side: side, admin: adminclient.New(config)}
}

func (c *cluster) lookupGroups(ctx context.Context) (map[string]brokerGroup, error) {
	brokers, err := c.admin.Brokers(ctx, "")
	groups := map[string]brokerGroup{}
	for _, b := range adminclient.WithoutStandbys(brokers) {
		g, seen := groups[b.Name]
		if seen {
			g.others = append(g.others, b.Addr)
		} else if g = (brokerGroup{clusterName: b.Cluster, addr: b.Addr}); b.ID != 0 {
			g.err = errNoMaster
		}
		groups[b.Name] = g
	}
	return groups, err
}

// names returns the sorted broker names with a brokerClusterName, or all if that is empty.
func (c *cluster) names(clusterName string) []string {
	groups := *c.view.Load()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(groups)), func(name string) bool {
		return clusterName != "" && groups[name].clusterName != clusterName
	})
}

// onMaster calls f with the address of a group's master, and names the group in any error.
func (c *cluster) onMaster(broker string, f func(addr string) error) error {
	g, ok := (*c.view.Load())[broker]
	if !ok {
		g.err = errNoMaster
	}
	if g.err == nil {
		g.err = f(g.addr)
	}
	if g.err != nil {
		return fmt.Errorf("%s %s: %w", c.side, broker, g.err)
	}
	return nil
}

// call sends a request. It returns a response other than SUCCESS together with an error.
func (c *cluster) call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	return c.admin.Call(ctx, addr, remote.Request{Code: rc, Header: h, Body: data, Timeout: requestTimeout})
}

// callJSON is call with JSON bodies. Either body may be nil.
func (c *cluster) callJSON(ctx context.Context, addr string, rc code.Request, h header.Appender, in, out any) error {
	var data []byte
	if in != nil {
		data = fastjson.Marshal(in)
	}
	r, err := c.call(ctx, addr, rc, h, data)
	if err != nil || out == nil {
		return err
	}
	return fastjson.UnmarshalTrusted(r.Body, out)
}

// routeShape returns the queue counts in a topic's route.
func (c *cluster) routeShape(ctx context.Context, topic string) (shape, error) {
	route, err := c.admin.Route(ctx, topic)
	if adminclient.Code(err) == code.TopicNotExist {
		return nil, fmt.Errorf("the %s has no topic %s", c.side, topic)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.side, err)
	}
	if len(route.TopicQueueMappingByBroker) > 0 {
		return nil, fmt.Errorf("%s is a static topic at the %s, which cannot be mirrored", topic, c.side)
	}
	counts := shape{}
	for _, q := range route.QueueDatas {
		if !strings.HasSuffix(q.BrokerName, routeext.StandbySuffix) {
			counts[q.BrokerName] = max(q.ReadQueueNums, q.WriteQueueNums)
		}
	}
	return counts, nil
}

func (c *cluster) topicConfig(ctx context.Context, broker, topic string) (config body.TopicConfig, _ error) {
	err := c.onMaster(broker, func(addr string) error {
		got, err := c.admin.TopicConfig(ctx, addr, topic)
		if err == nil {
			config = got.TopicConfig
		}
		if !unsupported(err) {
			return err
		}
		var all body.TopicConfigSerializeWrapper // Apache RocketMQ 4 can only list all topics.
		if err := c.callJSON(ctx, addr, code.GetAllTopicConfig, nil, nil, &all); err != nil {
			return err
		}
		if config = all.TopicConfigTable[topic]; config.TopicName == "" {
			return &adminclient.ResponseError{Code: code.TopicNotExist, Remark: "no topic " + topic, Addr: addr}
		}
		return nil
	})
	return config, err
}

// extents holds the offset ranges of a topic's queues on one group, by queue id.
type extents map[int32]body.TopicOffset

// extents returns at least count queues. Up to Apache RocketMQ 5.2, the statistics of a topic lack
// the queues that are only read.
func (c *cluster) extents(ctx context.Context, broker, topic string, count int32) (extents, error) {
	var stats body.TopicStatsTable
	err := c.onMaster(broker, func(addr string) error {
		h := &header.GetTopicStatsInfoRequest{Topic: topic}
		return c.callJSON(ctx, addr, code.GetTopicStatsInfo, h, nil, &stats)
	})
	all := extents{}
	for q, extent := range stats.OffsetTable {
		all[q.QueueID] = extent
	}
	for id := int32(len(all)); id < count && err == nil; id++ {
		all[id], err = c.queue(topic, broker, id).extent(ctx)
	}
	return all, err
}

// barrier returns once a Castor group has confirmed all earlier appends, because an offset commit
// passes through the same log. A read then shows whether a failed send was stored.
func (c *cluster) barrier(ctx context.Context, broker string) error {
	return c.queue(builtinTopic, broker, 0).commit(ctx, identityGroup, 0)
}
