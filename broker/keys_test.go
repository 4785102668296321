package broker

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (b *testBroker) setKeys(lines ...string) {
	b.t.Helper()
	b.client.ok(code.UpdateBrokerConfig, nil, strings.Join(lines, "\n"))
}

// hotKeyEffects lists updates with an observation before and after each. Topic T has two messages
// in queue 0, and name is different in every call.
var hotKeyEffects = []struct {
	update        string
	before, after any
	observe       func(b *testBroker, name string) any
}{
	{"defaultTopicQueueNums=2", 4, 2, func(b *testBroker, name string) any {
		b.client.send(name, 0, "x")
		return int(b.meta.Topic(name).WriteQueueNums)
	}},
	{"enableMixedMessageType=true", false, true, func(b *testBroker, name string) any {
		h := newTopic(name, 1)
		h.Attributes = "+message.type=MIXED"
		return b.client.call(code.UpdateAndCreateTopic, h, nil).Err() == nil
	}},
	{"validateSystemTopicWhenUpdateTopic=false", false, true, func(b *testBroker, _ string) any {
		return b.client.call(code.UpdateAndCreateTopic, newTopic("TBW102", 1), nil).Err() == nil
	}},
	{"clearRetryTopicWhenDeleteTopic=false", false, true, func(b *testBroker, name string) any {
		b.client.send(name, 0, "x")
		b.commitOffset("G", name, 0, 1)
		b.client.ok(code.UpdateAndCreateTopic, newTopic("%RETRY%G_"+name, 1), nil)
		b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: name}, nil)
		return b.meta.Topic("%RETRY%G_"+name) != nil
	}},
	{"traceOn=false", true, false, func(b *testBroker, _ string) any {
		return b.client.send("T", 0, "x").TraceOn.Or(true)
	}},
	{"startAcceptSendRequestTimeStamp=99999999999999", true, false, func(b *testBroker, _ string) any {
		return b.client.call(code.SendMessage, sendToQueueZero("T"), "x").Err() == nil
	}},
	{"enableRegisterProducer=false", true, false, func(b *testBroker, name string) any {
		b.connect().beat(producerBeat(name))
		return strings.Contains(string(b.client.ok(code.GetAllProducerInfo, nil, nil).Body), name)
	}},
	{"litePullMessageEnable=false", true, false, func(b *testBroker, _ string) any {
		return b.client.call(code.LitePullMessage, pullRequest("G", "T", 0, 0), nil).Err() == nil
	}},
	{"maxTransferCountOnMessageInMemory=1", 2, 1, func(b *testBroker, _ string) any {
		_, messages := b.client.pull("G", "T", 0, 0)
		return len(messages)
	}},
	{"filterSupportRetry=true", 1, 0, func(b *testBroker, name string) any {
		b.client.send("%RETRY%"+name, 0, "x", "a", "1")
		h := pullRequest(name, "%RETRY%"+name, 0, 0)
		h.ExpressionType, h.Subscription = "SQL92", "a = 2"
		return len(b.client.records(b.client.call(code.PullMessage, h, nil).Body))
	}},
	{"serverLoadBalancerEnable=false", 0, 4, func(b *testBroker, name string) any {
		b.client.beat(consumerBeat("member", "G", "T"))
		r := b.client.ok(code.QueryAssignment, nil, ask("T", name, body.Clustering))
		return len(decode[body.QueryAssignmentResponseBody](b.t, r.Body).MessageQueueAssignments)
	}},
	{"enableBroadcastOffsetStore=false", 1, 0, broadcastPositionsAfterAMinute},
	{"broadcastOffsetExpireSecond=30", 1, 0, broadcastPositionsAfterAMinute},
	{"broadcastOffsetExpireMaxSecond=30", 1, 0, broadcastPositionsAfterAMinute},
}

func broadcastPositionsAfterAMinute(b *testBroker, client string) any {
	b.broadcasts.Sweep(b.clk.NowMs() + time.Hour.Milliseconds())
	h := pullRequest("G", "T", 0, 0)
	h.RequestSource, h.ProxyFrowardClientID = header.Some[int32](requestOfProxy), client
	b.client.read(h)
	b.broadcasts.Sweep(b.clk.NowMs() + time.Minute.Milliseconds())
	return b.broadcasts.Len()
}

func TestKeysApplyAtRunTime(t *testing.T) {
	t.Parallel()
	for _, tt := range hotKeyEffects {
		t.Run(tt.update, func(t *testing.T) {
			b := startBroker(t, map[string]string{"enablePropertyFilter": "true"})
			b.client.send("T", 0, "1")
			b.client.send("T", 0, "2")
			before := tt.observe(b, "before")
			b.setKeys(tt.update)
			if after := tt.observe(b, "after"); before != tt.before || after != tt.after {
				t.Errorf("got %v and then %v, want %v and then %v", before, after, tt.before, tt.after)
			}
		})
	}
}

func TestKeysApplyAfterRestart(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "x")
	b.stop()
	b = startBroker(t, map[string]string{
		"storePathRootDir": b.keys["storePathRootDir"], "defaultTopicQueueNums": "3",
		"clusterTopicEnable": "false", "brokerTopicEnable": "false",
		"traceTopicEnable": "true", "msgTraceTopicName": "Traces",
		"litePullThreadPoolQueueCapacity": "7", "ackThreadPoolQueueCapacity": "7",
		"endTransactionPoolQueueCapacity": "7",
	})
	b.client.send("New", 0, "x")
	if b.meta.Topic("New").WriteQueueNums != 3 || b.meta.Topic("Traces") == nil {
		t.Errorf("topics %+v and %+v", b.meta.Topic("New"), b.meta.Topic("Traces"))
	}
	for _, topic := range []string{"DefaultCluster", "b"} {
		b.client.refused(code.PullMessage, pullRequest("G", topic, 0, 0), nil, code.NoPermission, topic)
	}
	status := decode[body.KVTable](t, b.client.ok(code.GetBrokerRuntimeInfo, nil, nil).Body).Table
	for _, pool := range []string{"litePull", "ack", "EndTransaction"} {
		if got := status[pool+"ThreadPoolQueueCapacity"]; got != "7" {
			t.Errorf("%s: capacity %q", pool, got)
		}
	}
}

func TestKeysOfShortPolling(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "x")
	b.setKeys("longPollingEnable=false", "shortPollingTimeMills=1")
	h := pullRequest("G", "T", 0, 1)
	h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|pullSuspend, 60_000
	b.client.refused(code.PullMessage, h, nil, code.PullNotFound, "")
}

func TestKeysOfClientExpiry(t *testing.T) {
	t.Parallel()
	clk := clock.NewManual(time.Now())
	b := startBrokerAt(t, clk, nil)
	b.setKeys("channelExpiredTimeout=1000")
	b.connect().beat(producerBeat("silent"))
	clk.Advance(20 * time.Second)
	b.until("the client has expired", func() bool {
		clk.Advance(9 * time.Millisecond) // The default of 120 s is out of reach.
		return !strings.Contains(string(b.client.ok(code.GetAllProducerInfo, nil, nil).Body), "silent")
	})
}

// The name server first answers only heartbeats, and then nothing. With the default timeouts the
// broker would not retry often enough.
func TestKeysOfRegistration(t *testing.T) {
	t.Parallel()
	var registrations, unanswered atomic.Int32
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{
		{Code: code.RegisterBroker, Serve: func(r *remoting.Request) error {
			if timeout, _ := r.Ext("heartbeatTimeoutMillis"); timeout == "4321" {
				registrations.Add(1)
			}
			r.Park()
			return nil
		}},
		{Code: code.BrokerHeartbeat, Serve: func(r *remoting.Request) error {
			if registrations.Load() < 2 {
				return r.OK(nil, nil)
			}
			unanswered.Add(1)
			r.Park()
			return nil
		}},
	})
	names, err := remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop())
	check.NoError(t, err)
	g := lifecycle.New(t.Context())
	g.Go("name server", names.Run)
	t.Cleanup(func() { _ = g.Stop() })
	b := startBroker(t, map[string]string{
		"namesrvAddr": names.Addr().String(), "brokerNotActiveTimeoutMillis": "4321", "brokerHeartbeatInterval": "100",
		"registerBrokerTimeoutMills": "100", "sendHeartbeatTimeoutMillis": "100",
	})
	b.until("registrations and heartbeats time out", func() bool { return unanswered.Load() >= 12 })
}

func TestKeysAddExporterNames(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"true": true, "false": false} {
		b := promBroker(t, map[string]string{"metricsExporterCompat": value})
		b.client.send("T", 0, "x")
		served := false
		for name := range b.scraped() {
			served = served || strings.HasPrefix(name, "rocketmq_producer_offset{")
		}
		if served != want {
			t.Errorf("with %s: served = %v", value, served)
		}
	}
}
