package groupcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const compactedState = "updateTopic -c DefaultCluster -t state -r 4 -w 4 -a +cleanup.policy=COMPACTION"

func (g *growing) refuses(line, reason string) {
	g.t.Helper()
	out, exit := g.mqadmin(line)
	g.expect(out, reason)
	check.Equal(g.t, "exit code of "+line, exit, 1)
}

func (g *growing) stop(group string) {
	g.Crash(g.Broker(g.addr[group]))
	check.Eventually(g.t, group+" has left", func() bool {
		return check.Must(g.client.Masters(g.t.Context()))[group] == ""
	})
}

func (g *growing) openLetters(broker string) int64 {
	return check.Must(g.client.DeadLetterCounts(g.t.Context(), g.addr[broker], "g"))["g"].Open
}

func TestDryRunMeetsTheRefusalsOfTheGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t fifo -a +message.type=FIFO")
		g.expect(g.watchRetire("a -yes", "", map[string]func(){
			"Sends are held": func() { g.setUp(compactedState) },
		}), "abandon them: state", "the hold is undone")
		g.awaitSenders("fifo", "a b")

		g.retire("a -dry-run", "failed: a refuses: the retirement would lose the keys")
		out := g.expect(g.watchRetire("a -yes", "", nil), "failed: a refuses")
		check.Equal(t, "sends were held", strings.Contains(out, "Sends are held"), false)
		g.retire("a -dry-run -abandon state", "This was a dry run")
		g.retire("a -dry-run -abandon state -ignore "+strings.Repeat("g", 40000), "groups and topics exceed")
		check.NoError(t, g.client.PutKV(t.Context(), routeext.HoldNamespace, "fifo", "add c"))
		g.retire("a -dry-run -abandon state", "failed: the sends of \"fifo\" are held by castor group add c")
	})
}

func TestCompactedTopicKeepsItsQueues(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp(compactedState, "updateSubGroup -c DefaultCluster -g g", "updateTopic -b @a -t %DLQ%g -r 1 -w 1")
		g.awaitSenders("state", "a b")
		queueOf := func() string {
			out, _ := g.mqadmin("sendMessage -t state -k key -p value")
			return fmt.Sprint(strings.Fields(strings.Split(g.expect(out, "SEND_OK"), "\n")[1])[:2])
		}
		for first, i := queueOf(), 0; i < 8; i++ {
			check.Equal(t, "the queue of a key", queueOf(), first)
		}
		check.NoError(t, g.trySend("a", "state", message.PropKeys, "k"))
		g.refuses("updateTopic -b @a -t state -r 5 -w 5", "must stay in their queues")
		g.refuses("updateTopic -b @a -t state -r 3 -w 4", "must stay in their queues")
		g.refuses("updateTopic -c DefaultCluster -t state -r 5 -w 5", "must stay in their queues")
		for _, name := range []string{"a", "b"} { // One of them has no key.
			check.Equal(t, "the queues on "+name, g.topic(name, "state").WriteQueueNums, 4)
		}

		g.setUp("updateTopic -b @a -t state -r 4 -w 4")

		g.commit("a", "g", "state", 1)
		check.NoError(t, g.trySend("a", "%DLQ%g", message.PropRetryTopic, "state", message.PropKeys, "k"))
		g.refuses("resendDeadLetters -g g -o true", "its topic state is compacted")

		g.start("c")
		g.add("c -yes -spread *", "keys must stay in their queues:\n  \"state\"")
		check.Equal(t, "the topic on c", g.topic("c", "state").TopicName, "")

		g.stop("b")
		g.refuses("sendMessage -t state -k key -p value", "no broker takes messages")
		g.setUp("deleteKvConfig -s " + routeext.DepartedNamespace + " -k b")
		g.awaitSenders("state", "a")
	})
}

func TestAddAndRetireNameAGroupThatIsDown(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b", "c")
		g.setUp("updateTopic -c DefaultCluster -t t")
		const refusal = "failed: no broker of c is running"
		g.expect(g.watchRetire("a", "y\n", map[string]func(){"for good?": func() { g.stop("c") }}), refusal)
		g.add("b -yes", refusal)
		g.retire("a -dry-run", refusal)
		g.retire("a -cancel -yes", "a takes sends again")
	})
}

func TestAGroupMustBeFitForTheClientsOfTheOthers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		admitsAll := testcluster.Keys{"clusterAuthMode": "permissive"}
		g := startGrowingWith(t, testcluster.Options{Keys: rootKeys, NamesKeys: admitsAll}, "a")
		g.setUp("updateTopic -b @a -t t")
		g.addr["b"] = g.AddBroker(testcluster.Keys{
			"brokerName": "b", "authenticationEnabled": "false", "authorizationEnabled": "false",
		}).Addr
		g.AwaitRoute("b")
		g.add("b -yes -incomplete", "failed: b would let in clients that a keeps out: set authenticationEnabled")
		g.retire("a -dry-run -abandon t", "b would let in clients that a keeps out: set authorizationEnabled")

		f := handover.Fitness{
			Configs:  map[string]map[string]string{"tls": {"tls.server.mode": "enforcing"}},
			Problems: []routeext.AddressProblem{{Listener: "out", Broker: "b"}, {Listener: "out", Broker: "c"}},
		}
		g.expect(fmt.Sprint(f.Check("b", "a")), "the listener out cannot reach b", "namedAddresses")
		g.expect(fmt.Sprint(f.Check("a", "tls")), "tls.server.mode")
		check.NoError(t, f.Check("b", "c"))
		check.NoError(t, f.Check("tls", "a"))
	})
}

func TestRetireKeepsDefinitions(t *testing.T) {
	settings := func(name string, values ...any) *adminclient.Settings {
		s := &adminclient.Settings{Broker: adminclient.Broker{Name: name}, Values: map[adminclient.Key]any{}}
		for _, v := range values {
			if v != nil {
				s.Values[adminclient.TopicKey("x")] = v
			}
		}
		return s
	}
	topic := func(kind string) any { return body.TopicConfig{Attributes: map[string]string{"message.type": kind}} }
	orderly, disabled := defaultGroup("x"), defaultGroup("x")
	orderly.ConsumeMessageOrderly, disabled.ConsumeEnable = true, false
	for _, c := range []struct {
		own, heir any
		want      string
	}{
		{topic("FIFO"), body.TopicConfig{}, `message.type is "FIFO" on a, unset on b`},
		{topic("FIFO"), topic("FIFO"), "<nil>"}, {topic("NORMAL"), body.TopicConfig{}, "<nil>"},
		{orderly, defaultGroup("x"), "consumeMessageOrderly is true on a"}, {orderly, nil, "false on b"},
		{orderly, orderly, "<nil>"}, {defaultGroup("x"), orderly, "<nil>"}, {disabled, nil, "<nil>"},
		{body.UserInfo{Password: "new"}, body.UserInfo{Password: "old"}, "the passwords differ"},
	} {
		var p retirePlan
		heirs := []*adminclient.Settings{settings("b", c.heir)}
		p.findDifferences(&retireSurvey{group: settings("a", c.own), heirs: heirs})
		(&growing{t: t}).expect(fmt.Sprint(p.check()), c.want)
	}
}

func TestRetireWaitsForReadersOfLightQueues(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t home", "updateTopic -c DefaultCluster -t P -a +message.type=LITE",
			"updateSubGroup -c DefaultCluster -g phone --attributes +lite.bind.topic=P",
			"updateSubGroup -c DefaultCluster -g desktop --attributes +lite.bind.topic=P")
		for _, group := range []string{"a", "b"} {
			check.NoError(t, g.trySend(group, "P", rocketmq.PropLiteTopic, "room"))
			check.NoError(t, g.trySend(group, "home", message.PropMultiDispatch, "%LMQ%lamp,%LMQ%nobody"))
			g.commit(group, "phone", "%LMQ%$P$room", 1)
		}
		g.commit("b", "desktop", "%LMQ%$P$room", 1)
		g.commit("b", "%LMQ%lamp-1", "%LMQ%lamp", 1)
		check.NoError(t, g.trySend("a", "%LMQ%inbox"))
		check.NoError(t, g.trySend("a", "%LMQ%alarm", message.PropTimerDelaySec, "3600"))
		g.expect(g.watchRetire("a -yes -no-hold -abandon home", "", map[string]func(){`Waiting: lag`: func() {
			g.retire("a -dry-run -abandon home", `lag: 1 of "desktop" in "P"`, `lag: 1 of "%LMQ%" in "%LMQ%"`)
			g.commit("a", "desktop", "%LMQ%$P$room", 1)
			g.commit("a", "%LMQ%lamp-1", "%LMQ%lamp", 1)
			g.commit("a", "%LMQ%reader", "%LMQ%inbox", 1)
		}}), `unread: 1 in "%LMQ%"`, `timers: 1 in "%LMQ%"`, `"desktop" has offsets in "P" only`, "a is retired")
		check.Equal(t, "timers and dead letters on b", g.inherited("b"), "1 0")
	})
}

func TestStateStaysWithItsMessages(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, testcluster.Keys{"recallMessageEnable": "true"}, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t t", "updateTopic -b @a -t %DLQ%g -r 1 -w 1")
		for range 4 {
			check.NoError(t, g.trySend("a", "%DLQ%g"))
		}
		letters := adminclient.Broker{Addr: g.addr["a"]}.Queue("%DLQ%g", 0)
		check.NoError(t, g.client.DismissDeadLetters(t.Context(), "g",
			[]adminclient.Span{{Queue: letters, Begin: 1, End: 2}, {Queue: letters, Begin: 3, End: 4}}))
		timer := testcluster.Send("t", 0, message.PropTimerDelaySec, "3600", message.PropUniqueKey, "K")
		handle, _ := g.OK(g.addr["a"], code.SendMessage, timer, []byte("text")).Ext("recallHandle")
		g.expect(g.watchRetire("a -yes", "", map[string]func(){
			"nothing left to deliver": func() { check.Equal(t, "open letters on a", g.openLetters("a"), 0) },
		}), `dead letters: 2 in "%DLQ%g"`, `resent or dismissed: 2 of "g"`, "a is retired")
		check.Equal(t, "open letters on b", g.openLetters("b"), 2)

		g.start("a")
		g.add("a -yes", "a is added")
		recall := &header.RecallMessageRequest{ProducerGroup: "p", Topic: "t", RecallHandle: handle}
		check.Equal(t, "the recall", code.Response(g.Reply(g.addr["a"], code.RecallMessage, recall, nil).Code),
			code.IllegalOperation)
	})
}

func TestRetireNamesColdHistory(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, testcluster.Keys{
			"coldStorePath": t.TempDir(), "cleanResourceInterval": "100", "mappedFileSizeCommitLog": "65536",
			"maxMessageSize": "50000",
		}, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t t")
		for range 3 {
			g.OK(g.addr["a"], code.SendMessage, testcluster.Send("t", 0), make([]byte, 40000))
		}
		check.Eventually(t, "the plan names the objects", func() bool {
			return strings.Contains(g.watchRetire("a -dry-run", "", nil), "objects in cold storage")
		})
	})
}

func TestAMirrorsCheckpointsAreNoSettings(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		const mirror = adminext.MirrorStatePrefix + "id-t"
		g.setUp("updateTopic -c DefaultCluster -t t", "updateSubGroup -b @a -r 1 -g "+mirror,
			"updateSubGroup -b @b -r 2 -g "+mirror)
		g.commit("b", mirror, "t", 0)
		check.Equal(t, "differences", g.differences(), "")
		for _, options := range []string{"-c DefaultCluster", "-c DefaultCluster -g", "-b @a", "-b @a -g"} {
			dir := t.TempDir()
			g.setUp("exportMetadata -f " + dir + " " + options)
			text := check.Must(os.ReadFile(check.Must(filepath.Glob(dir + "/*.json"))[0]))
			check.Equal(t, "checkpoints in the export of "+options, strings.Contains(string(text), mirror), false)
		}
		g.add("a -like b", "a needs no change")
		g.start("c")
		g.add("c -yes", "c is added")
		check.Equal(t, "mirrors on c", len(g.settings()[2].Mirrors), 0)

		check.NoError(t, g.trySend("c", "t"))
		g.expect(g.watchRetire("c -yes", "", map[string]func(){
			`Waiting: lag: 1 of "` + mirror: func() { g.commit("c", mirror, "t", 1) },
		}), "only on other broker groups", "c is retired")
	})
}

func TestAGroupThatOnlyLogsOrExemptsRequestsIsUnfit(t *testing.T) {
	checking := func(key, value string) map[string]string {
		return map[string]string{"authenticationEnabled": "true", "authorizationEnabled": "true", key: value}
	}
	f := handover.Fitness{Configs: map[string]map[string]string{
		"strict": checking("authLogOnly", "false"), "logs": checking("authLogOnly", "true"),
		"unsigned": checking("authenticationWhitelist", "10, 11"), "sends": checking("authenticationWhitelist", "10"),
		"unruled": checking("authorizationWhitelist", "11"), "open": {},
	}}
	for _, c := range [][3]string{
		{"logs", "strict", "authLogOnly"}, {"unruled", "strict", `remove "11" from authorizationWhitelist`},
		{"unsigned", "sends", `remove "11" from authenticationWhitelist`},
		{"strict", "logs", "<nil>"}, {"logs", "logs", "<nil>"}, {"sends", "unsigned", "<nil>"},
		{"unsigned", "logs", "<nil>"}, {"unsigned", "open", "<nil>"}, {"logs", "open", "<nil>"},
	} {
		(&growing{t: t}).expect(fmt.Sprint(f.Check(c[0], c[1])), c[2])
	}
}

func TestTheOtherGroupsForgetARetiredOne(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		isMember := func() bool {
			return slices.ContainsFunc(check.Must(g.client.Reconciliation(t.Context(), g.addr["b"])).Peers,
				func(p adminext.Peer) bool { return p.Name == "a" && p.Member })
		}
		check.Eventually(t, "a is a member", isMember)
		g.retire("a -yes", "a is retired")
		check.Equal(t, "a is a member", isMember(), false)
	})
}

func TestAResentMessageStaysInTheQueueOfItsKey(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp(compactedState)
		g.awaitSenders("state", "a b")
		send := testcluster.Send("state", 2, message.PropKeys, "k", message.PropUniqueKey, "K")
		id, _ := g.OK(g.addr["b"], code.SendMessage, send, []byte("text")).Ext("msgId")
		for range 4 {
			out, _ := g.mqadmin("queryMsgById -t state -s true -i " + id)
			g.expect(out, "brokerName=b, queueId=2")
		}
	})
}

func TestABrokerPermissionMovesNoKeys(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp(compactedState, "updateTopic -c DefaultCluster -t plain")
		g.awaitSenders("state", "a b")
		g.setUp("updateBrokerConfig -b @b -k brokerPermission -v 4")
		g.awaitSenders("plain", "a")
		g.awaitSenders("state", "")
		g.setUp("updateBrokerConfig -b @b -k brokerPermission -v 6")
		g.awaitSenders("state", "a b")
		g.retire("b -yes -abandon state", "b is retired")
		g.awaitSenders("state", "a")
	})
}
