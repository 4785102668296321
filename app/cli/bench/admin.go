package bench

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const adminTimeout = 30 * time.Second

// target is the broker under load, with a client for administrative requests.
type target struct {
	*cluster.Tool
	addr string
	name string // broker name; empty if only the address is known
}

// newTarget returns the broker at addr or, without one, the first master that the name servers
// list. The caller closes it.
func newTarget(ctx context.Context, nameServers, addr string) (*target, error) {
	tool, err := cluster.OpenTool(os.Getenv, nil, cluster.SplitAddrs(nameServers)...)
	if err != nil || addr != "" {
		return &target{Tool: tool, addr: addr}, err
	}
	masters, err := tool.Masters(ctx)
	for _, name := range slices.Sorted(maps.Keys(masters)) {
		if masters[name] != "" {
			return &target{tool, masters[name], name}, nil
		}
	}
	tool.Close()
	return nil, cmp.Or(err, fmt.Errorf("name server %s knows no master", nameServers))
}

func (t *target) call(ctx context.Context, rc code.Request, h header.Appender) (*remoting.Reply, error) {
	return t.Call(ctx, t.addr, cluster.Request{Code: rc, Header: h, Timeout: adminTimeout})
}

// createTopic creates a topic or sets its number of queues.
func (t *target) createTopic(ctx context.Context, topic string, queues int32, attributes ...string) error {
	h := header.CreateTopicRequest{
		Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic, ReadQueueNums: queues, WriteQueueNums: queues,
		Perm:            rocketmq.PermReadWrite,
		TopicFilterType: "SINGLE_TAG", TopicSysFlag: header.Some[int32](0), Attributes: strings.Join(attributes, ","),
	}
	_, err := t.call(ctx, code.UpdateAndCreateTopic, &h)
	if cluster.Code(err) == code.RequestCodeNotSupported {
		err = t.findBehindProxy(ctx, topic)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// findBehindProxy takes the name of the broker from the route of a topic that exists already. A proxy
// creates no topic, and passes a request on to the broker that it names.
func (t *target) findBehindProxy(ctx context.Context, topic string) error {
	route, err := cluster.Body[body.TopicRouteData](
		t.call(ctx, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}))
	if err != nil {
		return fmt.Errorf("a proxy serves only a topic that exists: %w", err)
	}
	if len(route.BrokerDatas) != 1 {
		return fmt.Errorf("the topic has %d broker groups, and the load needs one", len(route.BrokerDatas))
	}
	t.name = route.BrokerDatas[0].BrokerName
	return nil
}

// bounds returns the first offset of a queue and the one after the last.
func (t *target) bounds(ctx context.Context, topic string, queue int32) (first, next int64, err error) {
	low, err := cluster.Header[header.GetMinOffsetResponse](
		t.call(ctx, code.GetMinOffset, &header.GetMinOffsetRequest{Topic: topic, QueueID: queue}))
	high, highErr := cluster.Header[header.GetMaxOffsetResponse](
		t.call(ctx, code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: topic, QueueID: queue}))
	if err := cmp.Or(err, highErr); err != nil {
		return 0, 0, fmt.Errorf("ask for the offsets of queue %d of %s: %w", queue, topic, err)
	}
	return low.Offset, high.Offset, nil
}

// waitReadable waits until a topic holds at least count readable messages. A Java broker
// acknowledges messages before it dispatches them.
func (t *target) waitReadable(ctx context.Context, topic string, queues int32, count int64) ([]queueBounds, error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	for {
		all := make([]queueBounds, queues)
		sum := int64(0)
		for q := range all {
			first, next, err := t.bounds(ctx, topic, int32(q))
			if err != nil {
				return nil, err
			}
			all[q] = queueBounds{first, next}
			sum += next - first
		}
		if sum >= count {
			return all, nil
		}
		if !clock.Pause(ctx, 20*time.Millisecond) {
			return nil, fmt.Errorf("%d of %d messages of %s are readable: %w", sum, count, topic, ctx.Err())
		}
	}
}

// queueBounds is the first offset of a queue and the one after the last.
type queueBounds struct{ first, next int64 }
