package static_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// queue is the logical queue that the tests move. Queue 0 has no owner, so that the logical and the
// physical id differ.
const (
	topic = "T"
	queue = 1
)

// world is a cluster with the groups a, b and c, and plays the part of the remapping tool.
type world struct {
	*testcluster.Cluster
	addrs  map[string]string
	queues map[string]int32 // The physical queues of each group.
	items  []body.LogicQueueMappingItem
	epoch  int64
}

// start creates the topic with its queue on a. A test with a cluster secret needs TLS, and so runs
// in real time. Such tests are not parallel, because those in virtual time would starve their servers.
func start(t *testing.T, o testcluster.Options) *world {
	w := newWorld(testcluster.Start(t, o))
	for _, name := range []string{"a", "b", "c"} {
		w.addrs[name] = w.AddBroker(testcluster.Keys{"brokerName": name}).Addr
	}
	if o.Keys["authenticationEnabled"] != "" {
		w.Client = w.As("root", "secret-of-root")
	}
	w.create()
	return w
}

func newWorld(c *testcluster.Cluster) *world {
	return &world{Cluster: c, addrs: map[string]string{}, queues: map[string]int32{}}
}

func (w *world) create() {
	w.addItem("a", 0)
	for name := range w.addrs {
		w.tell(name)
		w.awaitListed(name)
	}
}

// awaitListed waits until the route has the group's current mapping.
func (w *world) awaitListed(name string) {
	w.T.Helper()
	w.AwaitRoute(topic)
	check.Until(w.T, fmt.Sprint("the route has epoch ", w.epoch, " for ", name), func() (any, bool) {
		r := w.OK(w.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
		epoch := testcluster.Body[body.TopicRouteData](w.T, r).TopicQueueMappingByBroker[name].Epoch
		return epoch, epoch == w.epoch
	})
}

func (w *world) addItem(name string, logicOffset int64) {
	w.items = append(w.items, body.LogicQueueMappingItem{
		BrokerName: name, Gen: int32(w.epoch), QueueID: w.queues[name], LogicOffset: logicOffset, EndOffset: -1,
	})
	w.queues[name]++
	w.epoch++
}

// update sends the current items to a group. One that has never held the queue does not learn them.
func (w *world) update(name string, force bool) error {
	m := body.TopicQueueMappingDetail{TopicQueueMappingInfo: body.TopicQueueMappingInfo{
		Topic: topic, BrokerName: name, Epoch: w.epoch, Scope: "__global__", TotalQueues: 2,
	}}
	if w.queues[name] > 0 {
		m.HostedQueues = map[int32][]body.LogicQueueMappingItem{queue: w.items}
	}
	h := testcluster.NewTopic(topic, w.queues[name])
	h.Force = header.Some(force)
	_, err := w.Call(w.addrs[name], code.UpdateAndCreateStaticTopic, h, fastjson.Marshal(&m))
	return err
}

func (w *world) tell(name string) {
	w.T.Helper()
	check.Succeeds(w.T, func() error { return w.update(name, false) }, testcluster.NoMaster)
}

// begin, give and decide are the steps of move.
func (w *world) begin(to string) {
	w.addItem(to, -1)
	w.tell(to)
}

func (w *world) give() (end int64) {
	old := w.items[len(w.items)-2]
	w.tell(old.BrokerName)
	return w.physicalEnd(old)
}

func (w *world) decide() {
	n := len(w.items)
	w.items[n-1].LogicOffset = w.items[n-2].LogicOffset + 1_000_000
	w.tell(w.items[n-1].BrokerName)
}

func (w *world) move(to string) {
	w.begin(to)
	w.give()
	w.decide()
}

func (w *world) physicalEnd(item body.LogicQueueMappingItem) int64 {
	h := &header.GetMaxOffsetRequest{Topic: topic, QueueID: item.QueueID}
	h.Lo = header.Some(false)
	return w.number(item.BrokerName, code.GetMaxOffset, h, "offset")
}

func field(r *remoting.Reply, name string) int64 {
	text, _ := r.Ext(name)
	return check.Must(strconv.ParseInt(text, 10, 64))
}

func (w *world) number(at string, rc code.Request, h header.Appender, name string) int64 {
	w.T.Helper()
	return field(w.OK(w.addrs[at], rc, h, nil), name)
}

// send returns the logical offset.
func (w *world) send(at, text string, props ...string) int64 {
	w.T.Helper()
	r := w.OK(w.addrs[at], code.SendMessage, testcluster.Send(topic, queue, props...), []byte(text))
	check.Equal(w.T, "queue of "+text, field(r, "queueId"), queue)
	return field(r, "queueOffset")
}

// read pulls until there is nothing more, and returns the messages and the next offset.
func (w *world) read(at, group string, offset int64) (texts []string, next int64) {
	w.T.Helper()
	for {
		r := w.Reply(w.addrs[at], code.PullMessage, testcluster.Pull(group, topic, queue, offset), nil)
		switch code.Response(r.Code) {
		case code.PullNotFound:
			return texts, offset
		case code.Success, code.PullRetryImmediately, code.PullOffsetMoved:
			texts, offset = append(texts, testcluster.Texts(w.T, r)...), field(r, "nextBeginOffset")
		default:
			w.T.Fatalf("pull at %d from %s: %v", offset, at, r.Err())
		}
	}
}

func (w *world) expect(at, group string, offset int64, want ...string) {
	w.T.Helper()
	if got, _ := w.read(at, group, offset); !slices.Equal(got, want) {
		w.T.Fatalf("%s gives %s from %d: %v, want %v", at, group, offset, got, want)
	}
}

// join creates a consumer group on all brokers.
func (w *world) join(group string) {
	for _, addr := range w.addrs {
		w.OK(addr, code.GetSubscriptionGroupConfig, &header.GetSubscriptionGroupConfigRequest{Group: group}, nil)
	}
}

func (w *world) commit(at, group string, offset int64) {
	w.T.Helper()
	w.OK(w.addrs[at], code.UpdateConsumerOffset, testcluster.Commit(group, topic, queue, offset), nil)
}

func offsetQuery(group string) *header.QueryConsumerOffsetRequest {
	return &header.QueryConsumerOffsetRequest{
		ConsumerGroup: group, Topic: topic, QueueID: queue, SetZeroIfNotFound: header.Some(false),
	}
}

func (w *world) position(at, group string) int64 {
	w.T.Helper()
	return w.number(at, code.QueryConsumerOffset, offsetQuery(group), "offset")
}

// lag is what consumerProgress adds up for one broker.
func (w *world) lag(at, group string) (lag int64) {
	r := w.OK(w.addrs[at], code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: group}, nil)
	for _, row := range testcluster.Body[body.ConsumeStats](w.T, r).OffsetTable {
		lag += row.BrokerOffset - row.ConsumerOffset
	}
	return lag
}

func (w *world) lock(rc code.Request, at, client string) bool {
	r := w.OK(w.addrs[at], rc, nil, fastjson.Marshal(&body.LockBatchRequestBody{
		ConsumerGroup: "g", ClientID: client,
		MqSet: []body.MessageQueue{{Topic: topic, BrokerName: "__syslo__global__", QueueID: queue}},
	}))
	return len(r.Body) > 0 && len(testcluster.Body[body.LockBatchResponseBody](w.T, r).LockOKMQSet) == 1
}

func (w *world) refused(at string, rc code.Request, h header.Appender, want code.Response) {
	w.T.Helper()
	check.Equal(w.T, "answer to "+rc.String(), code.Response(w.Reply(w.addrs[at], rc, h, []byte("x")).Code), want)
}
