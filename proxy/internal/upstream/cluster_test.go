package upstream_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	ms   = time.Millisecond
	ping = code.GetMaxOffset
)

func do(w *fake.World, link *upstream.Link, broker string) error {
	_, err := link.Do(w.Within(time.Minute), broker, upstream.Request{Code: ping})
	return err
}

// expectMaster sends a request to the group a, which must arrive at master.
func expectMaster(w *fake.World, master *fake.Server) {
	w.Helper()
	check.NoError(w, do(w, w.Cluster.Shared, "a"))
	master.One(ping)
}

func expectBrokers(w *fake.World, want string) {
	w.Helper()
	check.Equal(w, "brokers", strings.Join(w.Cluster.Brokers(), " "), want)
	check.Equal(w, "ready", w.Cluster.Ready() == nil, want != "")
}

func TestBrokersOfTheOwnClusterComeFirst(t *testing.T) {
	for cluster, want := range map[string]string{"DefaultCluster": "a b", "X": "x", "Unknown": "a b x"} {
		fake.Run(t, fake.Keys{"rocketMQClusterName": cluster}, func(w *fake.World) {
			w.SetBroker("x", w.A.Addr)
			w.SetBroker("empty")
			w.SetBroker("a"+routeext.StandbySuffix, w.A.Addr)
			w.Pass(time.Second)
			expectBrokers(w, want)
		})
	}
}

func TestUnlistedBrokersAreForgottenAfterTenMinutes(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		expectMaster(w, w.A)
		w.SetBroker("a")
		w.SetBroker("b")
		w.Pass(10 * time.Minute)
		expectBrokers(w, "a b")
		conn := w.A.Take(code.GetBrokerConfig)[0].Conn
		w.Pass(time.Second)
		expectBrokers(w, "")
		check.Equal(w, "connected", conn.Alive(), false)
	})
}

func TestANewBrokerIsFoundAtOnce(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.Names.Take(code.GetBrokerClusterInfo)
		check.Equal(w, "unknown", errors.Is(do(w, w.Cluster.Shared, "c"), upstream.ErrUnknownBroker), true)
		w.Names.Count(code.GetBrokerClusterInfo, 2)
		check.Equal(w, "an unknown broker has not failed", w.Cluster.Healthy("c"), true)
		w.SetBroker("c", "", w.B.Addr, w.A.Addr)
		w.Takes(0, func() { check.NoError(w, do(w, w.Cluster.Shared, "c")) })
		w.Names.Count(code.GetBrokerClusterInfo, 1)
		w.B.One(ping)
	})
}

func TestNameServersAreAskedInTurn(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		_, err := w.Cluster.Topic(w.Context(), "missing", false)
		check.Equal(w, "missing", upstream.HasCode(err, code.TopicNotExist), true)
		w.Names.One(code.GetRouteInfoByTopic, "topic=missing")
		w.SecondNames.Count(code.GetRouteInfoByTopic, 0)

		w.Names.On(code.GetRouteInfoByTopic, fake.Refuse(code.SystemError))
		check.Must(w.Cluster.Topic(w.Context(), "t", false))
		check.Must(w.Cluster.Topic(w.Context(), "wide", false))
		w.Names.Count(code.GetRouteInfoByTopic, 1)
		w.SecondNames.Count(code.GetRouteInfoByTopic, 2)

		w.SecondNames.Stop()
		w.SetBroker("c", w.B.Addr)
		check.NoError(w, do(w, w.Cluster.Shared, "c"))
	})
}

func TestRoutesOutliveTheNameServers(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		check.Must(w.Cluster.Topic(w.Context(), "t", false))
		for outage := 1; outage <= 2; outage++ {
			w.Names.Stop()
			w.SecondNames.Stop()
			w.Pass(20 * time.Second)
			check.Equal(w, "warnings", w.Logged("no name server answers"), outage)
			check.Must(w.Cluster.Topic(w.Context(), "t", true))
			expectMaster(w, w.A)
			err := do(w, w.Cluster.Shared, "c")
			check.Equal(w, "c may exist", err != nil && !errors.Is(err, upstream.ErrUnknownBroker), true)
			w.Names.Start()
			w.Pass(20 * time.Second)
		}
	})
}

func TestUnusedMetadataExpires(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		check.Must(w.Cluster.Topic(w.Context(), "t", false))
		check.Equal(w, "retries", check.Must(w.Cluster.ConsumerGroup(w.Context(), "a", "g", false)).RetryMaxTimes, 2)
		w.A.One(code.GetSubscriptionGroupConfig, "group=g")
		w.A.On(code.GetTopicConfig, fake.Refuse(code.SystemError))
		w.A.On(code.GetSubscriptionGroupConfig, fake.Refuse(code.SystemError))
		w.Pass(6 * time.Minute)
		_, topicErr := w.Cluster.Topic(w.Context(), "t", false)
		_, groupErr := w.Cluster.ConsumerGroup(w.Context(), "a", "g", false)
		check.Equal(w, "topic", upstream.HasCode(topicErr, code.SystemError), true)
		check.Equal(w, "group", upstream.HasCode(groupErr, code.SystemError), true)
	})
}

func TestShardsFollowPermissionsAndMasters(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		standby := "a" + routeext.StandbySuffix
		for _, name := range []string{"c", "e", standby} {
			w.SetBroker(name, w.A.Addr)
		}
		w.SetBroker("d", "", w.A.Addr)
		w.SetTopic("p", "", fake.Queues("e", -1, -1), fake.Queues("d", 1, 2), fake.Queues(standby, 1, 1),
			body.QueueData{BrokerName: "c", ReadQueueNums: 3, WriteQueueNums: 4, Perm: 2},
			body.QueueData{BrokerName: "b", ReadQueueNums: 5, WriteQueueNums: 6, Perm: 4}, fake.Queues("a", 7, 8))
		topic := check.Must(w.Cluster.Topic(w.Context(), "p", false))
		check.Equal(w, "topic", fmt.Sprint(topic.Type, topic.Shards), "NORMAL[{a 7 8} {b 5 0} {c 0 4} {d 1 0} {e 0 0}]")
		check.Equal(w, "brokers in the route", len(topic.Route.BrokerDatas), 5)
		w.A.One(code.GetTopicConfig, "topic=p")

		w.SetTopic("bare", "")
		_, err := w.Cluster.Topic(w.Context(), "bare", false)
		check.Equal(w, "without queues", upstream.HasCode(err, code.TopicNotExist), true)
		check.Equal(w, "brokers", fmt.Sprint(w.Cluster.BrokersOf(w.Context(), "missing", "wide", "t")), "[a b]")
		check.Equal(w, "brokers after the deadline", len(w.Cluster.BrokersOf(w.Within(0), "t")), 0)
	})
}

func TestALostBrokerDelaysARouteBriefly(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.On(code.GetTopicConfig, fake.Hold)
		w.Takes(200*ms, func() {
			check.Equal(w, "type", check.Must(w.Cluster.Topic(w.Context(), "wide", false)).Type, "MIXED")
		})
		check.Equal(w, "an abandoned request is no failure", w.Cluster.Healthy("a"), true)
	})
}

func elect(w *fake.World, master *fake.Server) {
	w.Controller.On(code.ControllerGetReplicaInfo, fake.Answer(fake.Fields{"masterAddress": master.Addr}, ""))
}

func TestAControllerOverridesTheNameServersForThreeSeconds(t *testing.T) {
	for _, silence := range []fake.Handler{fake.Answer(nil, ""), fake.Refuse(code.SystemError), fake.Hold} {
		fake.Run(t, fake.Keys{"controllerAddr": fake.ControllerAddr}, func(w *fake.World) {
			elect(w, w.A)
			expectMaster(w, w.A)
			w.Controller.One(code.ControllerGetReplicaInfo, "brokerName=a")
			w.A.Count(code.GetBrokerConfig, 0)
			elect(w, w.B)
			w.Pass(100 * ms)
			expectMaster(w, w.B)
			w.Pass(900 * ms)
			w.Controller.On(code.ControllerGetReplicaInfo, silence)
			w.Pass(3 * time.Second)
			expectMaster(w, w.B)
			w.Pass(time.Second)
			expectMaster(w, w.A)
			check.Equal(w, "changes", w.Cluster.MasterChanges.Load(), 2)
		})
	}
}

func TestAnOvertakenAnswerOfAControllerIsIgnored(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.On(code.GetBrokerConfig,
			fake.Answer(nil, "enableControllerMode=true\ncontrollerAddr="+w.Controller.Addr+";"+w.B.Addr+"\n"))
		w.B.On(code.ControllerGetReplicaInfo, fake.Hold)
		expectMaster(w, w.A)
		elect(w, w.B)
		w.Pass(150 * ms)
		fake.Answer(fake.Fields{"masterAddress": w.A.Addr}, "")(w.B.One(code.ControllerGetReplicaInfo))
		w.Pass(0)
		expectMaster(w, w.B)
	})
}

func TestControllersAreReadFromTheBroker(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		const poll = code.ControllerGetReplicaInfo
		config := func(enabled bool) fake.Handler {
			return fake.Answer(nil,
				fmt.Sprintf("controllerAddr=%s\nenableControllerMode=%t\n", w.Controller.Addr, enabled))
		}
		refuse := fake.Refuse(code.NoPermission)
		w.A.On(code.GetBrokerConfig, refuse, refuse, config(true), refuse, config(true), config(false))
		expectMaster(w, w.A)
		w.Pass(2*time.Second - 1)
		w.Controller.Count(poll, 0)
		check.Equal(w, "warnings", w.Logged("cannot read the broker's controllerAddr"), 1)
		w.Pass(time.Second)
		w.Controller.Count(poll, 10)

		w.Pass(70 * time.Second)
		w.Controller.Count(poll, 700)
		check.Equal(w, "warnings while controllers are known", w.Logged("cannot read the broker's controllerAddr"), 1)
		w.A.On(ping, fake.Refuse(code.ServiceNotAvailable), fake.Answer(nil, ""))
		check.NoError(w, do(w, w.Cluster.Shared, "a"))
		w.Controller.Take(poll)
		w.Pass(time.Second)
		check.Equal(w, "polls are urgent after a failure", len(w.Controller.Take(poll)) >= 45, true)

		w.Pass(time.Minute)
		w.Controller.Take(poll)
		w.Pass(time.Second)
		w.Controller.Count(poll, 0)
	})
}

func TestRunWaitsForItsGoroutines(t *testing.T) {
	fake.Run(t, nil, func(w *fake.World) {
		w.A.On(ping, fake.Hold)
		_, err := w.Cluster.Shared.Do(w.Within(ms), "a", upstream.Request{
			Code: ping, Late: func(*remoting.Reply) { time.Sleep(time.Second) },
		})
		check.Equal(w, "timed out", errors.Is(err, context.DeadlineExceeded), true)
		request := w.A.One(ping)
		fake.Answer(nil, "")(request)
		w.Pass(0)
		w.Takes(time.Second, w.StopCluster)

		w.Takes(0, func() {
			link := w.Cluster.Shared
			check.Equal(w, "call", do(w, link, "a"), upstream.ErrLinkClosed)
			check.Equal(w, "broadcast", link.Broadcast(nil, upstream.Request{}, time.Second), upstream.ErrLinkClosed)
			_, err = w.Cluster.Topic(w.Context(), "t", false)
			check.Equal(w, "a lookup fails", err != nil, true)
		})
		check.Equal(w, "warnings", w.Logged("name server")+w.Logged("controllerAddr"), 0)
	})
}

func TestALargeProxySpreadsItsClientsOverSeveralConnections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(16))
	fake.Run(t, nil, func(w *fake.World) {
		conns := map[*remoting.Conn]bool{}
		for port := range uint16(200) {
			caller := &upstream.Caller{Addr: netip.AddrPortFrom(netip.MustParseAddr(fake.ClientHost), port)}
			check.NoError(w, do(w, w.Cluster.LinkOf(caller), "a"))
			check.NoError(w, do(w, w.Cluster.LinkOf(caller), "a"))
			both := w.A.Count(ping, 2)
			check.Equal(w, "a client keeps its connection", both[0].Conn, both[1].Conn)
			conns[both[0].Conn] = true
		}
		check.Equal(w, "connections", len(conns), 4)
	})
}
