package broker

import (
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func ask(topic, client string, model body.MessageModel) *body.QueryAssignmentRequestBody {
	return &body.QueryAssignmentRequestBody{Topic: topic, ConsumerGroup: "G", ClientID: client, StrategyName: "AVG", MessageModel: model}
}

func TestQueryAssignment(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 4), nil)
	c1, c2 := b.connect(), b.connect()
	c1.beat(consumerBeat("c1", "G", "T"))
	c2.beat(consumerBeat("c2", "G", "T"))
	get := func(q *body.QueryAssignmentRequestBody) (ids []int32) {
		t.Helper()
		for _, a := range decode[body.QueryAssignmentResponseBody](t, b.client.ok(code.QueryAssignment, nil, q).Body).MessageQueueAssignments {
			if a.Mode != body.ModePull || a.MessageQueue.BrokerName != "b" {
				t.Errorf("%+v", a)
			}
			ids = append(ids, a.MessageQueue.QueueID)
		}
		return ids
	}
	for client, want := range map[string][]int32{"c1": {0, 1}, "c2": {2, 3}, "none": nil} {
		if diff := cmp.Diff(want, get(ask("T", client, body.Clustering))); diff != "" {
			t.Errorf("%s: %s", client, diff)
		}
	}
	if got := get(ask("T", "c1", body.Broadcasting)); len(got) != 4 {
		t.Errorf("of a broadcast: %v", got)
	}
	if got := get(ask("none", "c1", body.Clustering)); len(got) != 0 {
		t.Errorf("of an unknown topic: %v", got)
	}
	b.client.ok(code.UpdateBrokerConfig, nil, "defaultMessageRequestMode=POP\n")
	get(ask("%RETRY%G", "c1", body.Clustering)) // retries are pulled
	b.client.refused(code.QueryAssignment, nil, "{", code.InvalidParameter, "body")
}

// TestAssignmentOfAllBrokers asks a broker whose name server knows another one too.
func TestAssignmentOfAllBrokers(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	names, err := remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, remoting.NewRouter(zap.NewNop(), []remoting.Route{{Code: code.GetRouteInfoByTopic, Serve: func(r *remoting.Request) error {
		asked.Add(1)
		return r.OK(nil, fastjson.Marshal(&body.TopicRouteData{QueueDatas: []body.QueueData{
			{BrokerName: "z", ReadQueueNums: 1, Perm: 6}, {BrokerName: "b", ReadQueueNums: 2, Perm: 6}, {BrokerName: "w", ReadQueueNums: 9, Perm: 2}, {BrokerName: "x", ReadQueueNums: -1, Perm: 6}}}))
	}}}), zap.NewNop())
	check.NoError(t, err)
	g := lifecycle.New(t.Context())
	g.Go("name server", names.Run)
	t.Cleanup(func() { _ = g.Stop() })
	b := startBroker(t, map[string]string{"namesrvAddr": names.Addr().String()})
	b.client.beat(consumerBeat("c", "G", "T"))
	for range 3 {
		got := decode[body.QueryAssignmentResponseBody](t, b.client.ok(code.QueryAssignment, nil, ask("T", "c", body.Clustering)).Body).MessageQueueAssignments
		if len(got) != 3 || got[0].MessageQueue != mq(0) || got[2].MessageQueue.BrokerName != "z" {
			t.Errorf("%+v", got)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the name server was asked %d times", n)
	}
}
