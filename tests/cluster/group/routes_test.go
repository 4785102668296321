package group

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// answerOf decodes the body of a successful request.
func answerOf[T any](f *fixture, addr string, rc code.Request, h header.Appender) T {
	f.T.Helper()
	return testcluster.Body[T](f.T, f.OK(addr, rc, h, nil))
}

// routeOfOneBroker checks that a route is that of a single broker, and returns its addresses.
func (f *fixture) routeOfOneBroker(topic string) map[int64]string {
	f.T.Helper()
	r := answerOf[body.TopicRouteData](f, f.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic})
	want := body.QueueData{BrokerName: dev.Group, Perm: 6, ReadQueueNums: 4, WriteQueueNums: 4}
	if len(r.QueueDatas) != 1 || r.QueueDatas[0] != want || r.BrokerDatas[0].BrokerAddrs[0] == "" {
		f.T.Fatalf("route %+v", r)
	}
	return r.BrokerDatas[0].BrokerAddrs
}

func (f *fixture) hasRoute(topic string) bool {
	_, err := f.Call(f.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
	return err == nil
}

// This test runs in real time, because the servers resolve a host name. It is not parallel,
// because the tests in virtual time would starve its servers.
func TestRouteKeepsItsQueuesThroughAFailover(t *testing.T) {
	f := start(t, map[string]string{"brokerIP1": "localhost", "brokerIP2": "localhost"})
	master := f.AwaitMaster("")
	if !strings.HasPrefix(master, "localhost:") {
		t.Errorf("the master is registered as %s", master)
	}
	f.makeTopic(master, "T")
	f.until("a route", func() bool { return f.hasRoute("T") && len(f.routeOfOneBroker("T")) == dev.Replicas })
	f.Kill(f.Broker(master))
	f.until("another address", func() bool { return f.routeOfOneBroker("T")[0] != master })
	f.until("a send", func() bool { return f.send(f.routeOfOneBroker("T")[0], "T", 0, "x") == nil })
}

func TestRoutesFollowTheConfiguration(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{"autoCreateTopicEnable": "false"})
		master := f.AwaitMaster("")
		f.makeTopic(master, "T")
		f.until("a route", func() bool { return f.hasRoute("T") })
		update := func(text string) { f.OK(master, code.UpdateBrokerConfig, nil, []byte(text)) }

		update("autoCreateTopicEnable=true")
		f.until("the default topic has a route", func() bool { return f.hasRoute("TBW102") })
		update("autoCreateTopicEnable=false")
		f.until("the default topic has no route", func() bool { return !f.hasRoute("TBW102") })

		for _, step := range [][2]string{
			{"brokerIP1=127.0.0.2\nlistenPort=32768", "127.0.0.2:32768"},
			{"brokerIP1=[::1]", "[::1]:32768"},
			{"groupAddress=localhost:1", "localhost:1"},
		} {
			update(step[0])
			f.until("the route shows "+step[1], func() bool { return f.routeOfOneBroker("T")[0] == step[1] })
		}
		for _, b := range f.Brokers {
			if err := f.send(b.Addr, "T", 0, "x"); err != nil {
				t.Errorf("%s no longer takes sends: %v", b.Addr, err)
			}
		}
		for _, b := range f.Brokers {
			f.OK(b.Addr, code.UpdateBrokerConfig, nil, []byte("brokerPermission=4"))
		}
		f.until("the route is read-only", func() bool {
			h := &header.GetRouteInfoRequest{Topic: "T"}
			return answerOf[body.TopicRouteData](f, f.Names, code.GetRouteInfoByTopic, h).QueueDatas[0].Perm == 4
		})
	})
}

func TestToolsCountAGroupWithAStandbyOnce(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{"standbyRoute": "true", "compressedRegister": "true"})
		master := f.AwaitMaster("")
		f.makeTopic(master, "T")
		addrs := []string{master, f.awaitStandby("T", master)}
		f.until("each queue is listed once", func() bool {
			spans, offsets := 0, 0
			for _, addr := range addrs {
				spans += len(answerOf[body.QueryConsumeTimeSpanBody](f, addr, code.QueryConsumeTimeSpan,
					&header.QueryConsumeTimeSpanRequest{Topic: "T", Group: "c"}).ConsumeTimeSpanSet)
				offsets += len(answerOf[body.ConsumeStats](f, addr, code.GetConsumeStats,
					&header.GetConsumeStatsRequest{Topic: "T", ConsumerGroup: "c"}).OffsetTable)
			}
			return spans == 4 && offsets == 4
		})
	})
}

// Tools find a group's brokers by the route of its retry topic.
func TestResetMakesAnOfflineGroupVisibleToTools(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		master := f.AwaitMaster("")
		f.makeTopic(master, "T")
		f.texts(master, "T", 0) // Creates the group without a heartbeat.
		if f.hasRoute("%RETRY%c") {
			t.Fatal("the retry topic exists already")
		}
		f.OK(master, code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{Topic: "T", Group: "c"}, nil)
		f.until("the retry topic has a route", func() bool { return f.hasRoute("%RETRY%c") })
	})
}

func TestOnlyTheMasterExportsConsumerLag(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{"metricsExporterType": "PROM", "metricsPromExporterPort": "0"})
		master := f.AwaitMaster("")
		f.makeTopic(master, "T")
		f.texts(master, "T", 0)
		f.OK(master, code.UpdateConsumerOffset, testcluster.Commit("c", "T", 0, 0), nil)
		check.NoError(t, f.send(master, "T", 0, "x"))
		exportsLag := func(b *dev.Server) bool {
			return strings.Contains(f.Get(b.Metrics(), "/metrics"), "rocketmq_consumer_lag_messages{")
		}
		for _, b := range f.Brokers {
			f.until("the broker has applied the offset", func() bool {
				r, err := f.Call(b.Addr, code.QueryConsumeQueue, &header.QueryConsumeQueueRequest{Topic: "T"}, nil)
				return err == nil && len(r.Body) > 0 // The message follows the offset in the log.
			})
			if got := exportsLag(b); got != (b.Addr == master) {
				t.Errorf("%s exports the lag: %t; the master is %s", b.Addr, got, master)
			}
		}
		f.Kill(f.Broker(master))
		next := f.Broker(f.AwaitMaster(master))
		f.until("the new master exports the lag", func() bool { return exportsLag(next) })
	})
}
