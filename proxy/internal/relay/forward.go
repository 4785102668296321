package relay

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	routes "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// forward sends a request on the reader's goroutine if it can, which keeps requests in order.
func (e *exchange) forward() {
	sent := e.link.TryGo(e.fields.get("bname", "n"), e.request, func(reply *remoting.Reply, err error) {
		switch {
		case err == nil && !upstream.Unavailable(reply):
			e.pass(reply)
		case e.isPoll() && time.Since(e.since) > time.Second:
			e.endPoll()
		default:
			e.request.NoteAttempt(reply, err)
			e.spawn("hold", e.hold)
		}
	})
	if !sent {
		e.spawn("hold", e.hold)
	}
}

// hold finds the request's broker and waits for its master.
func (e *exchange) hold(ctx context.Context) {
	timeout := holdTimeout
	if e.isPoll() {
		timeout = pollTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var reply *remoting.Reply
	broker, err := e.broker(ctx)
	if err == nil {
		err = e.reserveLink()
	}
	if err == nil {
		reply, err = e.link.Call(ctx, broker, e.request)
	}
	if err != nil {
		e.conclude(nil, err)
		return
	}
	e.pass(reply)
}

// reserveLink refuses a new client unless it can have a connection to every broker group. If only some knew it, it
// would get queues that it cannot read. A broker group that is added later does not undo that admission.
func (e *exchange) reserveLink() error {
	if e.hasLinkReserved.Load() {
		return nil
	}
	brokers := e.relay.Cluster.Brokers()
	err := e.link.Reserve(e.request.Caller, brokers...)
	if err == nil && len(brokers) > 0 {
		e.hasLinkReserved.Store(true)
	}
	return err
}

func (e *exchange) pass(reply *remoting.Reply) {
	e.finish(code.Response(reply.Code), string(reply.Remark), fieldsOf(&reply.Command), reply.Body)
}

func (e *exchange) isPoll() bool {
	rc := e.request.Code
	return rc == code.PullMessage || rc == code.LitePullMessage || rc == code.PopMessage || rc == code.Notification
}

// endPoll answers an interrupted long poll as empty. Repeating it could outlast the client's
// timeout, and an error would make the client pause.
func (e *exchange) endPoll() {
	switch e.request.Code {
	case code.PopMessage:
		e.finish(code.PollingTimeout, "", &header.PopMessageResponse{}, nil)
	case code.Notification:
		e.finish(code.Success, "", &header.NotificationResponse{}, nil)
	default:
		offset, _ := strconv.ParseInt(e.fields.get("queueOffset"), 10, 64) // The broker has accepted it.
		e.finish(code.PullNotFound, "", &header.PullMessageResponse{NextBeginOffset: offset, MaxOffset: offset}, nil)
	}
}

// broker returns the broker that a request names, or the only one that it can mean.
func (e *exchange) broker(ctx context.Context) (string, error) {
	var named struct {
		BrokerName string              `json:"brokerName"`
		Queues     []body.MessageQueue `json:"mqSet"`
	}
	rc := e.request.Code
	cluster := e.relay.Cluster
	if rc == code.LockBatchMQ || rc == code.UnlockBatchMQ || rc == code.BatchAckMessage {
		err := cluster.WhileDecoding(&e.request, func() error {
			if err := fastjson.Unmarshal(e.request.Body, &named); err != nil {
				return code.New(code.InvalidParameter, "the body of the request is malformed: %v", err)
			}
			named.Queues = slices.Clone(named.Queues[:min(len(named.Queues), 1)]) // The others are not kept.
			return nil
		})
		if err != nil {
			return "", err
		}
		if len(named.Queues) > 0 {
			named.BrokerName = named.Queues[0].BrokerName
		}
	}
	name := cmp.Or(e.fields.get("bname", "n"), named.BrokerName)
	if strings.HasPrefix(name, routes.StaticBrokerPrefix) {
		return e.staticOwner(ctx, named.Queues)
	}
	if name != "" {
		return name, nil
	}
	var brokers []string
	if topic := e.fields.get("topic", "b", "originTopic"); topic != "" {
		brokers = cluster.BrokersOf(ctx, topic)
	}
	if len(brokers) == 0 {
		brokers = cluster.Brokers()
	}
	switch {
	case len(brokers) == 0:
		return "", errors.New("no broker is known to forward the request to")
	case len(brokers) > 1 && !slices.Contains(clusterRequests, rc):
		return "", code.New(code.VersionNotSupported,
			"the request has no field bname, and %d brokers could be meant; use a 5.x client", len(brokers))
	}
	return cluster.FirstHealthy(brokers), nil
}

// staticOwner returns the group of the logical queue that a request names in its header, or first in
// its body. That group passes on what belongs to others.
func (e *exchange) staticOwner(ctx context.Context, inBody []body.MessageQueue) (string, error) {
	id, _ := strconv.ParseInt(e.fields.get("queueId", "e"), 10, 32) // The broker refuses a malformed id.
	mq := body.MessageQueue{Topic: e.fields.get("topic", "b"), QueueID: int32(id)}
	if len(inBody) > 0 {
		mq = inBody[0]
	}
	topic, err := e.relay.Cluster.Topic(ctx, mq.Topic, false)
	if err != nil {
		return "", err
	}
	if len(topic.Owners) == 0 {
		return "", code.New(code.NotLeaderForQueue, "%s is not a static topic", mq.Topic)
	}
	return topic.Owners[min(max(int(mq.QueueID), 0), len(topic.Owners)-1)], nil
}

// heartbeat registers the client with the cluster's brokers and with those of its subscriptions.
// The answer does not offer abbreviated heartbeats, because a new master needs a complete one.
func (e *exchange) heartbeat() {
	if len(e.request.Body) > limits.MaxInlineBody {
		e.spawn("large heartbeat", func(context.Context) { e.register() })
		return
	}
	e.register()
}

func (e *exchange) register() {
	var topics []string
	err := e.relay.Cluster.WhileDecoding(&e.request, func() (err error) {
		topics, err = subscribedTopics(e.request.Body)
		return err
	})
	if err == nil {
		err = e.reserveLink()
	}
	if err != nil {
		e.conclude(nil, err)
		return
	}
	e.link.SetHeartbeat(&e.request)
	e.spawn("heartbeat", func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, holdTimeout/2)
		defer cancel()
		brokers := append(e.relay.Cluster.BrokersOf(ctx, topics...), e.relay.Cluster.Brokers()...)
		e.conclude(nil, e.link.Broadcast(brokers, e.request, holdTimeout))
	})
}

// subscribedTopics returns each topic of a heartbeat once.
func subscribedTopics(heartbeat []byte) ([]string, error) {
	var data body.HeartbeatData
	if err := fastjson.Unmarshal(heartbeat, &data); err != nil {
		return nil, code.New(code.SystemError, "the body of the heartbeat is malformed: %v", err)
	}
	topics := map[string]bool{}
	for _, consumer := range data.ConsumerDataSet {
		for _, sub := range consumer.SubscriptionDataSet {
			topics[sub.Topic] = true
		}
	}
	return slices.Sorted(maps.Keys(topics)), nil
}

func (e *exchange) unregister() {
	e.link.SetHeartbeat(nil) // It would rejoin the group.
	e.spawn("unregister", func(context.Context) {
		e.conclude(nil, e.link.Broadcast(nil, e.request, holdTimeout))
	})
}

// topicRoute answers with a route in which every broker has the proxy's address.
func (e *exchange) topicRoute(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	name := e.fields.get("topic")
	topic, err := e.relay.Cluster.Topic(ctx, name, false)
	if upstream.HasCode(err, code.TopicNotExist) {
		e.misses.Note(time.Now())
	}
	if err != nil {
		e.conclude(nil, err)
		return
	}
	route := *topic.Route
	if e.misses.IsBlindFallback(name, e.language, e.since) {
		routeext.WithholdQueues(&route)
	}
	addr := accessAddr(e.relay.AccessAddr, e.conn.LocalAddr())
	route.BrokerDatas = slices.Clone(route.BrokerDatas)
	for i, data := range route.BrokerDatas {
		id := int64(0)
		if data.BrokerAddrs[0] == "" { // Producers must still see that only a slave is left.
			id = 1
		}
		route.BrokerDatas[i].BrokerAddrs = map[int64]string{id: addr}
	}
	legacy := e.conn.PeerVersion() < code.V4_9_4 && e.fields.get("acceptStandardJsonOnly") != "true"
	e.conclude(body.EncodeRoute(&route, legacy), nil)
}

// accessAddr completes a configured host or host:port from the connection's local address.
func accessAddr(configured, local string) string {
	if _, _, err := net.SplitHostPort(configured); err == nil || configured == "" {
		return cmp.Or(configured, local)
	}
	return net.JoinHostPort(strings.Trim(configured, "[]"), local[strings.LastIndexByte(local, ':')+1:])
}
