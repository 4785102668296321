package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	ms        = time.Millisecond
	ping      = code.GetMaxOffset
	proxyAddr = fake.ProxyHost + ":8080"
)

var onA = fake.Fields{"bname": "a"}

// tester is a remoting client with a relay of its own.
type tester struct {
	*fake.World
	relay  *Relay
	conn   *remoting.Conn
	events *fake.Script
	user   string
}

func run(t *testing.T, keys fake.Keys, test func(*tester)) {
	t.Helper()
	fake.Run(t, keys, func(w *fake.World) {
		x := &Relay{Cluster: w.Cluster, Guard: w.Guard, Requests: &limits.Budget{Limit: 1 << 20}}
		cfg := remoting.ServerConfig{Addr: proxyAddr, Cluster: w.TLS, IdleTimeout: time.Hour}
		stop := w.Start(check.Must(remoting.NewServer(cfg, x.Router(w.Logger), w.Logger)).Run)
		c := &tester{World: w, relay: x}
		c.dial(code.Current)
		test(c)
		stop()
		w.Takes(0, w.StopCluster)
		check.Equal(w, "still reserved", fmt.Sprint(x.Requests.Used(), x.Active.Load()), "0 0")
	})
}

func (c *tester) dial(version code.Version) {
	c.events = fake.NewScript(c)
	client := fake.TLSOn(c.Client, conf.TLS{}).NewClient(c.events)
	client.Represent(remoting.Origin{Language: code.Java, Version: version})
	c.Cleanup(client.Close)
	c.conn = check.Must(client.Conn(c.Context(), proxyAddr))
}

func (c tester) as(user string) *tester {
	c.user = user
	return &c
}

func (c *tester) ask(rc code.Request, h fake.Fields, text string) <-chan *remoting.Reply {
	if c.user == "" {
		return fake.Ask(c.conn, rc, h, text)
	}
	return fake.Ask(c.conn, rc, fake.Login(c.user).Sign(h, []byte(text)), text)
}

func (c *tester) gets(replies <-chan *remoting.Reply, want code.Response) *remoting.Reply {
	c.Helper()
	reply := <-replies
	check.Equal(c, fmt.Sprintf("reply %q", reply.Remark), code.Response(reply.Code), want)
	return reply
}

func (c *tester) expect(want code.Response, rc code.Request, h fake.Fields, text string) *remoting.Reply {
	c.Helper()
	return c.gets(c.ask(rc, h, text), want)
}

func TestRequestsAndRepliesPassUnchanged(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.A.On(ping, func(r *fake.Request) {
			r.Reply(code.QueryNotFound, "remark", fake.Fields{"k": "v"}, remoting.Bytes("out"))
		})
		for range 2 { // The second request finds a connection.
			reply := c.expect(code.QueryNotFound, ping, fake.Fields{"bname": "a", "x": "y"}, "in")
			check.Equal(c, "reply", fmt.Sprintf("%s %v %s", reply.Remark, fake.FieldsOf(&reply.Command), reply.Body),
				"remark map[k:v] out")
			got := c.A.One(ping, "x=y")
			check.Equal(c, "request", fmt.Sprint(got.Body, got.Language), fmt.Sprint("in", code.Java))
		}
		check.NoError(c, c.conn.Oneway(ping, onA, nil))
		got := c.A.One(ping)
		check.Equal(c, "oneway", got.Oneway, true)
		c.conn.Close()
		c.Pass(0)
		check.Equal(c, "the link outlives its client", got.Conn.Alive(), false)
	})
}

func TestRepeatedSendThatIsRefusedMayBeStored(t *testing.T) {
	const send = code.SendMessageV2
	overQuota := func(r *fake.Request) { r.Reply(code.ServiceNotAvailable, rocketmq.QuotaMarker, nil, nil) }
	refusals := []fake.Handler{fake.Refuse(code.NoPermission), fake.Refuse(code.SystemBusy), overQuota}
	for name, first := range map[string]fake.Handler{
		"no answer":          func(r *fake.Request) { r.Conn.Close() },
		"an unknown outcome": fake.Refuse(code.ServiceNotAvailable),
	} {
		t.Run(name, func(t *testing.T) {
			run(t, nil, func(c *tester) {
				for _, refusal := range refusals { // Only the first send finds no connection to the master.
					c.A.On(send, first, refusal)
					reply := c.expect(code.ServiceNotAvailable, send, onA, "m")
					check.Equal(c, "it reads as a refusal", rocketmq.IsBusyRefusal(reply.Remark), false)
				}
				c.A.On(send, first, fake.Refuse(code.FlushSlaveTimeout))
				c.expect(code.FlushSlaveTimeout, send, onA, "m")
				c.A.On(send, fake.Refuse(code.NoPermission))
				c.expect(code.NoPermission, send, onA, "m")
				c.A.On(ping, first, fake.Refuse(code.QueryNotFound))
				c.expect(code.QueryNotFound, ping, onA, "")
			})
		})
	}
}

func TestAllAttemptsAtASendWithoutAKeyStateTheSameOne(t *testing.T) {
	run(t, nil, func(c *tester) {
		keys := map[string]bool{}
		for _, properties := range []string{"", "ORIG_UNIQ_KEY\x01a", "UNIQ_KEY\x01\x02", "UNIQ_KEY\x01own"} {
			c.A.On(code.SendMessageV2, fake.Refuse(code.ServiceNotAvailable), fake.Answer(nil, ""))
			c.expect(code.Success, code.SendMessageV2, fake.Fields{"n": "a", "i": properties}, "m")
			attempts := c.A.Count(code.SendMessageV2, 2)
			key := attempts[0].Fields[rocketmq.KeyPrefixField]
			check.Equal(c, "the key of the repetition", attempts[1].Fields[rocketmq.KeyPrefixField], key)
			check.Equal(c, "the client has its own key", key == "", properties == "UNIQ_KEY\x01own")
			keys[key] = true
		}
		check.Equal(c, "different keys", len(keys), 4)
	})
}

func TestRepeatedSendIsMarked(t *testing.T) {
	run(t, nil, func(c *tester) {
		var marks []bool
		noting := func(next fake.Handler) fake.Handler {
			return func(r *fake.Request) {
				marks = append(marks, r.Fields[rocketmq.RepeatedField] != "")
				next(r)
			}
		}
		hangUp := func(r *fake.Request) { r.Conn.Close() }
		for range 2 { // Only the first send finds no connection to the master.
			c.A.On(code.SendMessageV2, noting(hangUp), noting(fake.Answer(nil, "")))
			c.expect(code.Success, code.SendMessageV2, onA, "m")
		}
		check.Equal(c, "the marks", fmt.Sprint(marks), "[false true false true]")
	})
}

func TestRefusedRequests(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.expect(code.RequestCodeNotSupported, code.UpdateAndCreateTopic, onA, "")
		for _, suffix := range []string{"", "User", "Deadline", "Epoch", "Detour", "Spelling"} {
			c.expect(code.NoPermission, ping, fake.Fields{"bname": "a", "castorHop" + suffix: ""}, "")
		}
		c.expect(code.ServiceNotAvailable, ping, fake.Fields{"bname": "gone"}, "")
		c.expect(code.InvalidParameter, code.LockBatchMQ, nil, "{")
		c.expect(code.SystemError, code.HeartBeat, nil, "{")
		c.expect(code.TopicNotExist, code.GetRouteInfoByTopic, fake.Fields{"topic": "missing"}, "")

		const size = requestSize + 32 + len("bname") + len("a") + 32 + len("k") + len("value")
		taken := int(c.relay.Requests.Limit) - size - 3
		c.relay.Requests.Take(limits.Owner{Addr: netip.MustParseAddr(fake.ClientHost)}, taken)
		c.expect(code.SystemBusy, ping, fake.Fields{"bname": "a", "k": "value"}, "1234")
		c.expect(code.Success, ping, fake.Fields{"bname": "a", "k": "value"}, "123")
		c.relay.Requests.Release(limits.Owner{Addr: netip.MustParseAddr(fake.ClientHost)}, taken)
		c.A.Count(ping, 1)
	})
}

func TestLooselySpelledBodyIsJudgedAndMarked(t *testing.T) {
	run(t, fake.Guarded(nil), func(c *tester) {
		c.SetUsers("inner", "user Sub Topic:t Group:g")
		c.Pass(time.Second) // The proxy reads the users.
		user := c.as("user")
		user.expect(code.NoPermission, code.LockBatchMQ, onA, `{"consumerGroup":"g","MqSet":[{"Topic":"other"}]}`)
		user.expect(code.Success, code.LockBatchMQ, onA, `{"consumerGroup":"g","MqSet":[{"Topic":"t"}]}`)
		c.A.One(code.LockBatchMQ, "castorHopSpelling=true")
	})
}

func TestWhichBrokerARequestMeans(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.SetTopic("onb", "", fake.Queues("b", 1, 1))
		const queues = `{"mqSet":[{"brokerName":"b"}]}`
		for _, row := range []struct {
			rc   code.Request
			h    fake.Fields
			text string
		}{
			{ping, fake.Fields{"bname": "b", "topic": "t"}, ""}, {code.SendMessageV2, fake.Fields{"n": "b"}, ""},
			{ping, fake.Fields{"topic": "onb"}, ""}, {code.SendMessageV2, fake.Fields{"b": "onb"}, ""},
			{code.ConsumerSendMsgBack, fake.Fields{"originTopic": "onb"}, ""},
			{code.LockBatchMQ, nil, queues}, {code.UnlockBatchMQ, nil, queues},
			{code.BatchAckMessage, nil, `{"brokerName":"b"}`},
		} {
			c.expect(code.Success, row.rc, row.h, row.text)
			c.B.One(row.rc)
		}
		c.expect(code.VersionNotSupported, ping, fake.Fields{"topic": "wide"}, "")
		c.expect(code.VersionNotSupported, ping, nil, "")
		c.expect(code.Success, code.GetConsumerListByGroup, nil, "")
		c.A.One(code.GetConsumerListByGroup)
		c.SetBroker("a")
		c.SetBroker("b")
		c.Pass(11 * time.Minute)
		c.expect(code.ServiceNotAvailable, ping, nil, "")
	})
	check.Equal(t, "the last field", fields{{"bname", "a"}, {"n", "b"}, {"x", "c"}}.get("bname", "n"), "b")
}

func TestARequestIsHeldForAMaster(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.expect(code.Success, ping, onA, "")
		c.A.On(ping, fake.Refuse(code.ServiceNotAvailable), fake.Answer(nil, ""), fake.Hold)
		c.expect(code.Success, ping, onA, "")
		held := c.ask(ping, onA, "")
		c.Pass(2 * time.Second)
		check.Equal(c, "active", c.relay.Active.Load(), 1)
		c.A.Stop()
		c.Takes(2800*ms, func() { c.gets(held, code.ServiceNotAvailable) })
		c.Takes(time.Minute, func() { c.expect(code.ServiceNotAvailable, code.PopMessage, onA, "") })
		c.ask(code.PopMessage, onA, "") // The shutdown does not wait for it.
		c.Pass(0)
	})
}

func TestAnInterruptedPollIsRepeatedOnlyInItsFirstSecond(t *testing.T) {
	run(t, nil, func(c *tester) {
		for rc, want := range map[code.Request]struct {
			code  code.Response
			field string
		}{
			code.PopMessage:      {code.PollingTimeout, "restNum=0"},
			code.Notification:    {code.Success, "hasMsg=false"},
			code.PullMessage:     {code.PullNotFound, "nextBeginOffset=7"},
			code.LitePullMessage: {code.PullNotFound, "maxOffset=7"},
		} {
			interrupt := func(after time.Duration) <-chan *remoting.Reply {
				c.expect(code.Success, ping, onA, "")
				c.A.Take(rc)
				c.A.On(rc, fake.Hold, fake.Refuse(code.PollingFull))
				poll := c.ask(rc, fake.Fields{"bname": "a", "queueOffset": "7"}, "")
				c.Pass(after)
				check.Equal(c, "active", c.relay.Active.Load(), 0)
				c.A.One(rc).Conn.Close()
				return poll
			}
			c.gets(interrupt(time.Second), code.PollingFull)
			fake.FieldsOf(&c.gets(interrupt(time.Second+1), want.code).Command).Expect(c, want.field)
		}
	})
}

func TestAClientStaysRegisteredUntilItUnregisters(t *testing.T) {
	run(t, nil, func(c *tester) {
		const beat = `{"consumerDataSet":[{"subscriptionDataSet":[{"topic":"foreign"}]}]}`
		third := c.Controller // It serves as a broker of another cluster.
		c.SetBroker("x", third.Addr)
		c.SetTopic("foreign", "", fake.Queues("x", 1, 1))
		third.On(code.GetTopicConfig, fake.Answer(nil, "{}"))
		c.expect(code.Success, code.HeartBeat, nil, beat)
		for _, broker := range []*fake.Server{c.A, c.B, third} {
			broker.Count(code.HeartBeat, 2)[0].Conn.Close() // A connection also begins with one.
			c.Pass(time.Second)
			check.Equal(c, "repeated", broker.One(code.HeartBeat).Body, beat)
		}
		c.expect(code.Success, code.UnregisterClient, nil, "")
		c.A.One(code.UnregisterClient).Conn.Close()
		c.Pass(time.Second)
		c.A.Count(code.HeartBeat, 0)

		c.Names.On(code.GetRouteInfoByTopic, fake.Hold)
		c.Takes(1400*ms, func() {
			c.expect(code.Success, code.HeartBeat, nil, `{"consumerDataSet":[{"subscriptionDataSet":[{"topic":"t"}]}]}`)
		})
	})
}

func TestRoutesNameTheProxy(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.SetBroker("b", "", c.B.Addr)
		ask := func(standard string) []byte {
			h := fake.Fields{"topic": "wide", "acceptStandardJsonOnly": standard}
			return c.expect(code.Success, code.GetRouteInfoByTopic, h, "").Body
		}
		var route body.TopicRouteData
		check.NoError(c, fastjson.Unmarshal(ask(""), &route))
		check.Equal(c, "addresses", fmt.Sprint(route.BrokerDatas[0].BrokerAddrs, route.BrokerDatas[1].BrokerAddrs),
			fmt.Sprintf("map[1:%s] map[0:%[1]s]", proxyAddr))
		cached := check.Must(c.Cluster.Topic(c.Context(), "wide", false)).Route
		check.Equal(c, "the cached route", cached.BrokerDatas[1].BrokerAddrs[0], c.A.Addr)
		for version, standard := range map[code.Version]bool{code.V4_9_4 - 1: false, code.V4_9_4: true} {
			c.dial(version)
			check.Equal(c, "standard JSON", json.Valid(ask("")), standard)
			check.Equal(c, "standard JSON on request", json.Valid(ask("true")), true)
		}
	})
	for configured, want := range map[string]string{
		"": "[::1]:80", "host": "host:80", "host:1": "host:1", "[::2]": "[::2]:80", "::2": "[::2]:80",
	} {
		check.Equal(t, configured, accessAddr(configured, "[::1]:80"), want)
	}
}

func TestJavaGetsTheQueuesOfTheTemplateOnlyForAMissingTopic(t *testing.T) {
	run(t, nil, func(c *tester) {
		c.SetTopic("TBW102", "", body.QueueData{BrokerName: "a", Perm: 7, ReadQueueNums: 8, WriteQueueNums: 8})
		list := func() string {
			var route body.TopicRouteData
			reply := c.expect(code.Success, code.GetRouteInfoByTopic, fake.Fields{"topic": "TBW102"}, "")
			check.NoError(c, fastjson.Unmarshal(reply.Body, &route))
			return route.OrderTopicConf
		}
		check.Equal(c, "at first", list(), "a:0")
		c.expect(code.TopicNotExist, code.GetRouteInfoByTopic, fake.Fields{"topic": "new"}, "")
		check.Equal(c, "after a missing topic", list(), "")
		c.Pass(6 * time.Second)
		check.Equal(c, "too late", list(), "a:0")
	})
}

func TestABrokersRequestsReachTheClient(t *testing.T) {
	run(t, nil, func(c *tester) {
		const info, txn = code.GetConsumerRunningInfo, code.CheckTransactionState
		c.expect(code.Success, ping, onA, "")
		broker := c.A.One(ping).Conn
		for given, want := range map[string]string{"": "a", "own": "own"} {
			check.NoError(c, broker.Oneway(txn, fake.Fields{"bname": given}, []byte("half")))
			got := c.events.One(txn, "bname="+want)
			check.Equal(c, "check", fmt.Sprint(got.Body, got.Oneway), "halftrue")
		}
		c.events.On(info, fake.Answer(fake.Fields{"k": "v"}, "info"), fake.Hold)
		check.Equal(c, "body", string(c.gets(fake.Ask(broker, info, nil, ""), code.Success).Body), "info")
		c.events.One(info, "bname=")
		for delay, replies := range map[time.Duration]int{15*time.Second - 1: 1, 15 * time.Second: 0} {
			pending := fake.Ask(broker, info, nil, "")
			c.Pass(delay)
			fake.Answer(nil, "")(c.events.One(info))
			c.Pass(0)
			check.Equal(c, "replies", len(pending), replies)
		}
	})
}

func TestLogicalQueuesReachTheirOwner(t *testing.T) {
	run(t, nil, func(c *tester) {
		const name = "__syslo__global__"
		c.SetOwners("a", "b")
		c.expect(code.Success, ping, fake.Fields{"bname": name, "topic": "wide", "queueId": "1"}, "")
		c.B.One(ping)
		c.expect(code.Success, code.LockBatchMQ, nil,
			`{"mqSet":[{"brokerName":"`+name+`","topic":"wide","queueId":0}]}`)
		c.A.One(code.LockBatchMQ)
		c.expect(code.NotLeaderForQueue, ping, fake.Fields{"bname": name, "topic": "t"}, "")
	})
}

func TestEachClientIsASessionOfItsOwnAtTheBroker(t *testing.T) {
	run(t, nil, func(c *tester) {
		var previous *remoting.Conn
		for range 2 { // Even twins are told apart.
			c.dial(code.Current)
			c.expect(code.Success, code.HeartBeat, nil, `{"clientID":"twin"}`)
			own := c.A.Take(code.HeartBeat)[0].Conn
			check.Equal(c, "a shared connection", own == previous, false)
			for _, rc := range []code.Request{code.GetConsumerListByGroup, code.PullMessage, code.LockBatchMQ} {
				c.expect(code.Success, rc, onA, "{}")
				check.Equal(c, rc.String(), c.A.One(rc).Conn == own, true)
			}
			c.expect(code.Success, code.GetConsumerListByGroup, nil, "")
			check.Equal(c, "without a broker name", c.A.One(code.GetConsumerListByGroup).Conn == own, true)
			previous = own
		}
	})
}

func TestAPanicInTheBackgroundFailsOnlyItsExchange(t *testing.T) {
	defer panics.Expect()()
	run(t, nil, func(c *tester) {
		faulty := c.relay.route(code.GetRouteInfoByTopic, func(e *exchange) {
			e.spawn("faulty", func(context.Context) { panic("in the background") })
		})
		cfg := remoting.ServerConfig{Addr: fake.ProxyHost + ":8081", Cluster: c.TLS}
		router := remoting.NewRouter(c.Logger, []remoting.Route{faulty})
		defer c.Start(check.Must(remoting.NewServer(cfg, router, c.Logger)).Run)()
		client := fake.TLSOn(c.Client, conf.TLS{}).NewClient(nil)
		defer client.Close()
		reply := check.Must(client.Call(c.Context(), cfg.Addr, faulty.Code, nil, nil))
		check.Equal(c, "remark", string(reply.Remark), "internal error: in the background")
		c.expect(code.Success, ping, onA, "")
	})
}

func TestANewClientIsRefusedUnlessThereIsRoomForEveryBrokerGroup(t *testing.T) {
	run(t, nil, func(c *tester) {
		const beat = `{"clientID":"me"}`
		budget, another := &c.Cluster.ClientLinks, limits.Owner{User: "another"}
		budget.Limit = 1
		budget.Add(another, 1) // That leaves room for one connection.
		c.Pass(2 * time.Second)
		c.gets(c.ask(code.HeartBeat, nil, beat), code.SystemBusy)
		c.gets(c.ask(ping, onA, ""), code.SystemBusy)
		check.Equal(c, "the charges", budget.Used(), 1)

		budget.Release(another, 1)
		c.gets(c.ask(code.HeartBeat, nil, beat), code.Success)

		c.SetBroker("added", c.B.Addr)
		c.Pass(2 * time.Second)
		c.gets(c.ask(code.HeartBeat, nil, beat), code.Success)
		c.gets(c.ask(ping, fake.Fields{"bname": "added"}, ""), code.SystemBusy)
	})
}
