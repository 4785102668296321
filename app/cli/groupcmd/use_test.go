package groupcmd

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestAllCommandsSeeTheOrderInATopicsUse(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		for _, topic := range []string{"Locked", "Keyed", "Plain"} {
			g.create(topic, "a")
		}
		g.OK(g.addr["a"], code.LockBatchMQ, nil, fastjson.Marshal(&body.LockBatchRequestBody{
			ConsumerGroup: "readers", ClientID: "till", MqSet: []body.MessageQueue{{Topic: "Locked", BrokerName: "a"}},
		}))
		check.NoError(t, g.trySend("a", "Keyed", "__SHARDINGKEY", "k"))
		const locks, keys = `the orderly consumer group "readers" reads it`, "its messages have sharding keys"
		for topic, reason := range map[string]string{"Locked": locks, "Keyed": keys, "Plain": ""} {
			g.move(topic+" -to c -dry-run", reason)
			out, exit := g.mqadmin("updateTopic -b @a -r 2 -w 2 -t " + topic)
			check.Equal(t, "exit code", exit, 0)
			check.Equal(t, "it warns", strings.Contains(g.expect(out, reason), "would move"), reason != "")
		}
		g.add("b -yes -timeout 50ms -spread Locked,Keyed", `"Locked": `+locks, "no send was paused")
		g.commit("a", "readers", "Keyed", 1)
		g.add("b -yes -timeout 1s -spread Locked,Keyed", "Sends are held", "b is added")
		g.retire("a -dry-run", `"Locked": `+locks, `"Keyed": `+keys)
	})
}

// withoutLocks answers as Apache's broker does, which does not tell its locks.
type withoutLocks struct{ adminclient.Transport }

func (w withoutLocks) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.QueryTopicConsumeByWho {
		h = &header.QueryTopicConsumeByWhoRequest{Topic: "T"}
	}
	return w.Transport.Call(ctx, addr, rc, h, data)
}

func TestASilentConsumerLeavesTheOrderUnknown(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.OK(g.addr["a"], code.HeartBeat, nil, fastjson.Marshal(&body.HeartbeatData{
			ClientID:        "till",
			ConsumerDataSet: []body.ConsumerData{{GroupName: "readers", MessageModel: body.Clustering}},
		}))
		cfg := g.client.Config
		cfg.Transport = withoutLocks{g.Transport}
		var out strings.Builder
		run := (&tool{client: adminclient.New(cfg), stdout: &out}).runner()
		o := handover.MoveOptions{Topics: []string{"T"}, To: []string{"c"}, DryRun: true}
		o.Timeout = time.Second
		check.NoError(t, run.Move(t.Context(), o))
		run.TopicsToHold(t.Context(), g.settings(), o.Topics, o.Options)
		check.Equal(t, out.String(), strings.Count(out.String(), `unknown: a consumer of "readers" has not`), 2)
	})
}

func TestAHoldBeginsOnlyWhenTheConsumersKeepUp(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		send := func() { check.NoError(t, g.trySend("a", "T")) }
		const line = "T -ordered T -to c -yes -route-wait 1s"
		g.expect(g.watchMove(line, "", map[string]func(){"are readable": send}), "no send was paused")
		g.commit("a", "readers", "T", 1)
		g.expect(g.watchMove(line+" -timeout 30s", "", map[string]func(){"Sends are held": send}),
			"gave up after 30s", "the hold is undone")
		check.Equal(t, "senders", g.senders("T"), "a")
	})
}

func TestAPlanNamesAReaderThatCommitsNothing(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		check.NoError(t, g.trySend("a", "T"))
		g.OK(g.addr["a"], code.PullMessage, testcluster.Pull("job", "T", 0, 0), nil)
		g.move("T -to c", `"job" has pulled "T" and committed nothing`, succeeds)
	})
}

func (g *moving) left(line string, want ...string) {
	g.t.Helper()
	var out strings.Builder
	err := runGroup(g.t.Context(), g.env("", &out, &out), strings.Fields("left "+line))
	g.expect(fmt.Sprint(out.String(), "error: ", err), want...)
}

func TestLeftListsAllThatWouldBeLost(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.move("T -to c", succeeds)
		g.setUp("updateTopic -b @c -t %DLQ%other -r 1 -w 1")
		check.NoError(t, g.trySend("c", "T"))
		check.NoError(t, g.trySend("c", "%DLQ%other"))
		g.left("c", "send to c:\n  T", "still takes sends")
		g.move("-from c", succeeds)
		g.left("c", "still takes retries")
		check.Must(g.client.UpdateBrokerConfig(t.Context(), g.addr["c"], "brokerPermission", "4"))
		g.left("c", `lag: 1 of "readers" in "T"`, `dead letters: 1 in "%DLQ%other"`, "still has messages")
		g.left("c -json", `"kind":"dead letters"`, "still has messages")
		g.left("c -ignore readers -abandon %DLQ%other", "given up: lag: 1", succeeds)
		g.commit("c", "readers", "T", 1)
		g.setUp("deleteTopic -c New -t %DLQ%other")
		check.NoError(t, g.client.PutKV(t.Context(), "CASTOR_CLOSING", "Gone@c", "a"))
		g.left("c", "Nothing is left", "CASTOR_MOVED_TOPICS -k T", "Gone@c", succeeds)
		g.stop("c")
		g.left("c", "is unknown")
	})
}

// withKeys returns the groups a and b. Only a has the topics, and only their messages show an order.
func withKeys(t *testing.T, topics ...string) *moving {
	g := &moving{growing: startGrowing(t, nil, "a", "b")}
	for _, topic := range topics {
		g.create(topic, "a")
		check.NoError(t, g.trySend("a", topic, "__SHARDINGKEY", "k"))
		g.commit("a", "readers", topic, 1)
	}
	return g
}

func TestAnOrderThatOnlyUseShowsIsKeptToo(t *testing.T) {
	for name, c := range map[string]struct{ flags, lagsAt, want, senders string }{
		"no lag":                {"-yes", "never", "Sends are held", "a,b"},
		"a lag before the hold": {"-yes", "To be written", "no send was paused", "a"},
		"a lag in the hold":     {"-yes", "Sends are held", "the hold is undone", "a"},
		"the order is given up": {"-yes -no-hold", "To be written", "b is added", "a,b"},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				g := withKeys(t, "T")
				on := map[string]func(){c.lagsAt: func() { check.NoError(t, g.trySend("a", "T")) }}
				g.expect(g.watch(t.Context(), "b -spread T -timeout 1s "+c.flags, "", on), c.want)
				check.Equal(t, "senders", g.senders("T"), c.senders)
				check.Equal(t, "holds", g.holds(), 0)
			})
		})
	}
}
