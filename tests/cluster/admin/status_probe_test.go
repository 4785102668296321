package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	reach "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcert"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// startProxy runs a proxy of the given name until the test ends, and returns the name that the status gives it.
func startProxy(t *testing.T, servers *testcluster.Cluster, name string, keys testcluster.Keys) string {
	cfg, _, err := conf.Load[conf.Proxy]("", testcluster.Merge(keys, testcluster.Keys{
		"namesrvAddr": servers.Names, "proxyName": name, "bindAddress": "127.0.0.1",
		"grpcServerPort": "0", "remotingListenPort": "-1",
	}), func(string) (string, bool) { return "", false })
	check.NoError(t, err)
	p := check.Must(proxy.New(cfg, proxy.Options{}))
	testcluster.Run(t, p.Run)
	return fmt.Sprint(name, ":", p.Addr().Port)
}

// probeCount returns the number of probes that a broker has stored.
func probeCount(servers *testcluster.Cluster, addr string) string {
	reply := servers.OK(addr, code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: probe.Topic}, nil)
	offset, _ := reply.Ext("offset")
	return offset
}

// edited is a transport in which a test answers some requests. answer returns nil for the others.
type edited struct {
	adminclient.Transport
	answer func(addr string, rc code.Request) *remoting.Reply
}

func (e edited) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if reply := e.answer(addr, rc); reply != nil {
		return reply, nil
	}
	return e.Transport.Call(ctx, addr, rc, h, data)
}

func replyOf(rc code.Response, remark string, h header.Appender, data []byte) *remoting.Reply {
	reply, command := &remoting.Reply{}, &remoting.Command{Flag: 1, Code: int32(rc), Remark: []byte(remark)}
	if err := reply.Parse(remoting.AppendCommand(nil, command, h, data)[4:]); err != nil {
		panic(err)
	}
	return reply
}

func TestProbeFindsWhatNoRuleLists(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		c, addr := toolOf(t, servers), servers.Brokers[0].Addr
		set := func(key, value string) { c.must("updateBrokerConfig -b "+addr+" -k "+key+" -v "+value, "success") }
		const well = "sent and read back: broker-a\nall is well\n$"
		for _, fault := range []struct{ key, value, usual, want string }{
			{"maxMessageSize", "4", "4194304", "cannot take sends: a probe to .* limit 4B.*; raise maxMessageSize"},
			{"brokerPermission", "2", "6", "cannot deliver messages: .*is forbidden; check brokerPermission"},
			{"brokerPermission", "4", "6", "cannot take sends: brokerPermission forbids writing, .* its route"},
		} {
			c.awaitStatus("", 0, well)
			set(fault.key, fault.value)
			c.awaitStatus("", 1, "\n  "+fault.want+"; run `castor config set "+fault.key+"=\\w+ -broker broker-a`"+
				"\n(?s:.*)not healthy: 1 problem(, 1 fault)?\n$")
			set(fault.key, fault.usual)
		}
		c.awaitStatus("", 0, well)
		before := probeCount(servers, addr)
		c.must("status --noProbes", "all is well; no probes were sent\n$")
		c.must("wipeWritePerm -b broker-a", "")
		c.awaitStatus("", 1, "it is drained(?s:.*)not healthy: 1 problem\n$")
		check.Equal(t, "probes when they are off or the group is drained", probeCount(servers, addr), before)
	})
}

func TestDisabledReaderOfProbesIsNoFault(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		c := toolOf(t, servers)
		c.awaitStatus("", 0, "all is well")
		c.must("updateSubGroup -c DefaultCluster --keep -s false -g "+probe.Group, "success")
		c.awaitStatus("", 0, "not probed: the consumer group SELF_TEST_C_GROUP is disabled.*\nall is well")
	})
}

func TestProbeJudgesTheAnswersOfABroker(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		addr := servers.Brokers[0].Addr
		toolOf(t, servers).awaitStatus("", 0, "all is well")
		apache := servers.Status(addr)
		delete(apache, "acknowledged")
		delete(apache, version.Key)
		routeTo := func(addr string, perm int32) *remoting.Reply {
			return replyOf(code.Success, "", nil, body.EncodeRoute(&body.TopicRouteData{
				BrokerDatas: []body.BrokerData{{BrokerName: "broker-a", BrokerAddrs: map[int64]string{0: addr}}},
				QueueDatas:  []body.QueueData{{BrokerName: "broker-a", WriteQueueNums: 1, Perm: perm}},
			}, false))
		}
		busy := replyOf(code.ServiceNotAvailable, "switching", nil, nil)
		notYet := replyOf(code.PullNotFound, "", &header.PullMessageResponse{}, nil)
		const always, well = 1000, `^true \[\] \[\]$`
		for _, c := range []struct {
			rc    code.Request
			reply *remoting.Reply
			times int32
			want  string // Whether all is well, the problems, and what was not probed.
		}{
			{code.SendMessageV2, busy, 1, well},
			{code.SendMessageV2, busy, always, `^false \[broker-a cannot take sends: .*switching; read the log`},
			{
				code.SendMessageV2, replyOf(code.FlushSlaveTimeout, "", &header.SendMessageResponse{MsgID: "0"}, nil),
				always, "cannot take sends: a probe got FLUSH_SLAVE_TIMEOUT",
			},
			{
				code.SendMessageV2, replyOf(code.SystemBusy, rocketmq.QuotaMarker, nil, nil), always,
				`^false \[\] \[broker-a was not probed: `,
			},
			{code.PullMessage, notYet, 5, well},
			{code.PullMessage, notYet, always, "cannot deliver messages: a probe was not read from " + addr},
			{code.GetRouteInfoByTopic, routeTo(addr, rocketmq.PermRead), always, "no writable queue"},
			{
				code.GetRouteInfoByTopic, routeTo("127.0.0.1:"+servers.FreePort(), rocketmq.PermReadWrite), always,
				"cannot take sends: a probe to .*; check that address",
			},
			{
				code.GetBrokerRuntimeInfo,
				replyOf(code.Success, "", nil, fastjson.Marshal(body.KVTable{Table: apache})),
				always, `^false \[\] \[broker-a was not probed: its master is .*, which takes no probes\]`,
			},
		} {
			var asked atomic.Int32
			client := adminclient.New(adminclient.Config{NameServers: []string{servers.Names}, Transport: edited{
				servers.Transport, func(_ string, rc code.Request) *remoting.Reply {
					if rc == c.rc && asked.Add(1) <= c.times {
						return c.reply
					}
					return nil
				},
			}})
			s := check.Must(status.Read(t.Context(), client, status.Options{Prober: new(status.Prober)}))
			got := fmt.Sprint(s.AllWell(), " ", s.Problems, " ", s.NotProbed)
			if !regexp.MustCompile(c.want).MatchString(got) || len(s.Problems) > 1 {
				t.Errorf("want %s, got %s", c.want, got)
			}
		}
	})
}

func TestRepeatedStatusSendsFewProbes(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		servers.AwaitRoute(probe.Topic)
		cfg := adminclient.Config{NameServers: []string{servers.Names}, Transport: servers.Transport}
		client := adminclient.New(cfg)
		o := status.Options{Prober: new(status.Prober)}
		for range 25 {
			check.Equal(t, "probed", check.Must(status.Read(t.Context(), client, o)).Groups[0].Probed, true)
			clock.Pause(t.Context(), 2*time.Second)
		}
		check.Equal(t, "probes in 50 s", probeCount(servers, servers.Brokers[0].Addr), "2")
		servers.AddBroker(testcluster.Keys{"brokerName": "second"})
		toolOf(t, servers).awaitStatus("", 0, "read back: broker-a, second")
		check.Equal(t, "a new group", check.Must(status.Read(t.Context(), client, o)).Groups[1].Probed, true)
	})
}

func TestProbesPassDuringPlannedSwitchesAndBesideEachOther(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 3})
		toolOf(t, servers).awaitStatus("", 0, "all is well")
		cfg := adminclient.Config{NameServers: []string{servers.Names}, Transport: servers.Transport}
		plain := adminclient.New(cfg)
		replicas := check.Must(status.Read(t.Context(), plain, status.Options{})).Groups[0].Replicas
		next := replicas[slices.IndexFunc(replicas, func(r status.ReplicaStatus) bool { return !r.Master })]
		const tools = 8
		var sends atomic.Int32
		surveyed := make(chan struct{})
		cfg.Transport = edited{servers.Transport, func(_ string, rc code.Request) *remoting.Reply {
			if rc != code.SendMessageV2 {
				return nil
			}
			if sends.Add(1) == tools { // All tools have the route to the old master.
				close(surveyed)
				_, err := plain.ElectMaster(
					t.Context(), servers.Controllers, "DefaultCluster", "broker-a", next.ID, nil)
				check.Equal(t, "the error of the switch", err, nil)
			}
			<-surveyed
			return nil
		}}
		reach.Parallel(make([]int, tools), func(int, int) {
			s := check.Must(status.Read(t.Context(), adminclient.New(cfg), status.Options{Prober: new(status.Prober)}))
			check.Equal(t, fmt.Sprint("probed, with ", s.Problems), s.Groups[0].Probed, true)
		})
		toolOf(t, servers).awaitStatus("", 0, `master +\d+ +`+next.Addr)
	})
}

func TestTopicOfProbesTakesNothingElse(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		servers := testcluster.Start(t, testcluster.Options{Brokers: 1})
		addr, content := servers.Brokers[0].Addr, []byte(probe.Body)
		refused := func(what string, h *header.SendMessageRequest, content []byte) {
			reply := servers.Reply(addr, code.SendMessage, h, content)
			check.Equal(t, what, code.Response(reply.Code), code.NoPermission)
		}
		batch, compressed := testcluster.Send(probe.Topic, 0), testcluster.Send(probe.Topic, 0)
		batch.Batch, compressed.SysFlag = header.Some(true), message.FlagCompressed
		refused("another body", testcluster.Send(probe.Topic, 0), []byte("x"))
		refused("another system topic", testcluster.Send(rocketmq.OffsetMovedTopic, 0), content)
		refused("a delay", testcluster.Send(probe.Topic, 0, message.PropDelay, "1"), content)
		refused("a long id", testcluster.Send(probe.Topic, 0, message.PropUniqueKey, strings.Repeat("x", 600)), content)
		refused("a batch", batch, content)
		refused("a flag", compressed, content)
		servers.OK(addr, code.SendMessage, testcluster.Send(probe.Topic, 0), content)
	})
}

func TestProbesLeaveNoTrace(t *testing.T) {
	port := check.Must(freeport.Find("127.0.0.1", 1))[0]
	servers := testcluster.Start(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{
		"metricsExporterType": "PROM", "metricsPromExporterHost": "127.0.0.1", "metricsPromExporterPort": port,
	}})
	c, addr := toolOf(t, servers), servers.Brokers[0].Addr
	servers.AwaitRoute(probe.Topic)
	name := startProxy(t, servers, "edge", nil)
	counted := regexp.MustCompile(`(?m)^(\w+\{.*SELF_TEST.*|rocketmq_go_put_latency_seconds_count.*)$`)
	visible := func() string {
		figures := servers.Status(addr)
		return fmt.Sprint(
			counted.FindAllString(servers.Get("127.0.0.1:"+port, "/metrics?compat=exporter"), -1),
			figures["msgPutTotalTodayNow"], " ", figures["msgGetTotalTodayNow"],
			string(servers.OK(addr, code.GetAllConsumerOffset, nil, nil).Body),
			string(servers.OK(addr, code.GetAllSubscriptionGroupConfig, nil, nil).Body),
			c.must("topicList", "(?s)(.*)"), c.must("consumerProgress", "(?s)(.*)"))
	}
	before := visible()
	c.awaitStatus("", 0, "read back: broker-a, proxy "+name+"\nall is well\n$")
	check.Equal(t, "what operators see", visible(), before)
}

func TestProbePassesEachProxyThroughAFailover(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 3})
	c := toolOf(t, servers)
	plain := startProxy(t, servers, "a", testcluster.Keys{"tls.server.mode": "disabled"})
	tiny := startProxy(t, servers, "b", testcluster.Keys{"maxMessageSize": "4"})
	const refusal = " is not ready: a probe over gRPC failed: message body cannot exceed the max 4"
	want := "(?s)" + tiny + refusal + ".*read back: broker-a, proxy " + plain + "\n"
	c.awaitStatus("", 0, want+"needs attention: 1 alert\n$")
	master := servers.AwaitMaster("")
	servers.Crash(servers.Broker(master))
	c.awaitStatus("", 1, "(?s)"+master+" +absent.*"+want+
		"not healthy: 1 problem, 2 alerts; next: mend CastorProcessDown as told above, "+
		"then run `castor status -wait 2m`\n$")
}

func TestProbeNamesTheRightThatAUserLacks(t *testing.T) {
	secret := testcluster.SecretFile(t)
	secured := testcluster.Merge(testcert.Keys(t, time.Now().AddDate(1, 0, 0)), testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true", "clusterSecretFile": secret,
		"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-secret"}`,
	})
	servers := testcluster.Start(t, testcluster.Options{SecretFile: secret, Keys: secured})
	servers.AddBroker(nil)
	servers.AddBroker(testcluster.Keys{"brokerName": "second"})
	name := startProxy(t, servers, "edge", testcluster.Merge(secured, testcluster.Keys{"tls.server.mode": "enforcing"}))
	useTLSFile(t, "tls.enable=true")
	c := toolOf(t, servers)
	as := func(user string) {
		t.Setenv("ROCKETMQ_ACCESS_KEY", user)
		t.Setenv("ROCKETMQ_SECRET_KEY", user+"-secret")
	}
	grant := func(resources, actions string) {
		as("root")
		c.must("createAcl -c DefaultCluster -s User:watch -r "+resources+" -a "+actions+" -d Allow", "")
		as("watch")
	}
	well := "read back: broker-a, second, proxy " + name + "\nall is well\n$"
	as("root")
	t.Setenv("CASTOR_CLUSTER_SECRET_FILE", secret) // So does the profile of a host.
	c.awaitStatus("", 0, well)
	t.Setenv("CASTOR_CLUSTER_SECRET_FILE", "")
	exit, _, errs := c.run("createUser -c DefaultCluster -u watch -p watch-secret")
	check.Equal(t, "the exit code of createUser, with "+errs, exit, 0)

	grant("Cluster:DefaultCluster", "Get,List")
	c.awaitStatus("", 0, "(?s)not probed: this user lacks Pub on Topic:SELF_TEST_TOPIC\n.*all is well\n$")
	var s status.Status
	check.NoError(t, json.Unmarshal([]byte(c.awaitStatus(" --json", 0, "")), &s))
	check.Equal(t, "what scripts read", fmt.Sprint(s.Healthy, s.Groups[0].AcceptsSends, s.Alerts, s.Unchecked),
		"true true [] []")
	grant("Topic:SELF_TEST_TOPIC", "Pub")
	c.awaitStatus("", 0, "not probed: this user lacks Sub on Topic:SELF_TEST_TOPIC or on Group:SELF_TEST_C_GROUP")
	grant("Topic:SELF_TEST_TOPIC,Group:SELF_TEST_C_GROUP", "Pub,Sub")
	c.awaitStatus("", 0, well)
}
