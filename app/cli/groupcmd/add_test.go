package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// furnish gives the group a one setting of each kind.
func (g *growing) furnish() {
	g.setUp(
		"createUser -b @a -u shop -p shop-secret",
		"createAcl -b @a -s User:shop -r Topic:Plain -a Pub -d Allow",
		"updateTopic -b @a -t Plain -r 2 -w 2 -a +dedup.window.seconds=60",
		"updateTopic -b @a -t Keys -r 1 -w 1 -o true",
		"updateSubGroup -b @a -g billing -r 2000",
		"setConsumeMode -b @a -t Plain -g billing -m POP -q 1",
	)
	quota := adminext.Quota{Subject: "Topic:Plain", Limits: map[string]int64{"messagesIn": 500}}
	check.NoError(g.t, g.client.UpdateQuotas(g.t.Context(), g.addr["a"], quota))
	check.NoError(g.t, g.client.ForbidReading(g.t.Context(), g.addr["a"], "billing", "Keys"))
	g.commit("a", "billing", "Plain", 0)
}

func TestAddCopiesEveryKind(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, rootKeys, "a", "b")
		g.furnish()
		// These have appeared on the new group with other values.
		g.setUp(
			"updateSubGroup -b @b -g billing",
			"updateTopic -b @b -t Plain -r 2 -w 2 -a +message.type=NORMAL",
			"createUser -b @b -u shop -p other-secret",
			"createAcl -b @b -s User:shop -r Topic:* -a Pub -d Allow",
		)
		quota := adminext.Quota{Subject: "Topic:Plain", Limits: map[string]int64{"bytesIn": 9000}}
		check.NoError(t, g.client.UpdateQuotas(t.Context(), g.addr["b"], quota))
		g.commit("b", "billing", "Plain", 7)
		before := g.differences()
		out := g.add("b -dry-run -spread Keys", "dry run", "the passwords differ",
			"retryMaxTimes is 16 on b, 2000 on the others", `"Keys": it has the order flag`)
		check.Equal(t, "a password is shown", strings.Contains(out+before, "-secret"), false)
		g.add("b", "nothing was changed", "give -yes")
		g.expect(g.watch(t.Context(), "b", "n\n", nil), "nothing was changed")
		check.Equal(t, "differences", g.differences(), before)

		g.expect(g.watch(t.Context(), "b -spread Keys", "y\ny\n", nil), "Sends are held", "b is added")
		check.Equal(t, "differences", g.differences(), "")
		check.Equal(t, "settings", len(g.settings()[1].Values), 9)
		check.Equal(t, "password", check.Must(g.client.User(t.Context(), g.addr["b"], "shop")).Password, "shop-secret")
		check.Equal(t, "offsets", fmt.Sprint(check.Must(g.client.CommittedOffsets(t.Context(), g.addr["b"]))),
			"map[{billing Plain}:map[0:7 1:0]]")
		check.Equal(t, "fixed list", check.Must(g.client.Route(t.Context(), "Keys")).OrderTopicConf, "a:1;b:1")
		g.add("b", "b needs no change")
	})
}

func TestAddSaysWhatItCannotCopy(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, rootKeys, "a", "b")
		g.furnish()
		g.setUp("createUser -c DefaultCluster -u ops -p ops-secret",
			"createAcl -c DefaultCluster -s User:ops -r Cluster:*,Topic:*,Group:* -a All -d Allow")
		g.vars["ROCKETMQ_ACCESS_KEY"] = "ops"
		g.vars["ROCKETMQ_SECRET_KEY"] = "ops-secret"
		g.add("b -yes", `user "shop": only a super user`, `rules "User:shop": the user is not`, "failed: some settings")
		check.Equal(t, "topic", g.topic("b", "Plain").TopicName, "")
		g.add("b -yes -incomplete -spread Keys", "b is added")
		check.Equal(t, "differences", g.differences(), "user \"shop\": not on b\nrules \"User:shop\": not on b\n")
	})
}

func TestAddDoesNotGuess(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		// Groups that check access and cannot prove their membership do not reconcile, so they can disagree.
		g := startGrowing(t, rootKeys, "a", "b", "c")
		g.setUp(
			"updateTopic -b @a -t T -a +dedup.window.seconds=60", "updateTopic -b @b -t T",
			"updateTopic -b @a -t OnlyA", "updateTopic -b @b -t OnlyB", "updateSubGroup -b @a -g some",
		)
		g.add("c -yes", `topic "T": attributes.dedup.window.seconds is "60" on a, unset on b`,
			"failed: nothing was changed: the broker groups disagree")
		check.Equal(t, "settings besides the super user", len(g.settings()[2].Values)-1, 0)
		g.add("d", `no broker group "d"`)
		g.add("c -like c", "-like")
		g.add("c -spread Typo", `no other broker group has a topic "Typo"`)
		g.add("c -timeout 0", "-timeout must")
		g.setUp("wipeWritePerm -b c")
		g.add("c", "c is drained")
		g.setUp("addWritePerm -b c")
		g.add("c -yes -skip T", "c is added")
		check.Equal(t, "skipped topic", g.topic("c", "T").TopicName, "")
		g.add("c -yes -like a -spread OnlyB", "without -spread:\n  topic \"OnlyA\": not on b\n", "c is added")
		check.Equal(t, "differences", g.differences(), `consumer group "some": not on b
topic "OnlyA": not on b, c
topic "OnlyB": not on a
topic "T": attributes.dedup.window.seconds is "60" on a, unset on b, "60" on c
`)
	})
}

// startBehind returns a cluster in which an orderly group is one message behind in the topic Keys.
func startBehind(t *testing.T) *growing {
	g := startGrowing(t, nil, "a", "b")
	g.setUp("updateTopic -c DefaultCluster -t Keys -r 1 -w 1", "updateTopic -c DefaultCluster -t Plain",
		"updateSubGroup -c DefaultCluster -g ledger -o true")
	g.OK(g.addr["a"], code.SendMessage, testcluster.Send("Keys", 0), []byte("first"))
	g.commit("a", "ledger", "Keys", 0)
	g.start("c")
	return g
}

func (g *growing) holds() int { return len(check.Must(g.client.Holds(g.t.Context()))) }

func TestHoldLastsUntilConsumersHaveCaughtUp(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startBehind(t)
		const line = "c -yes -spread Keys"
		g.add(line+" -timeout 1ms", `the orderly consumer group "ledger" reads it`, "gave up after 1ms",
			"no send was paused")
		g.awaitSenders("Keys", "a b")
		g.commit("a", "ledger", "Keys", 1)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		g.expect(g.watch(ctx, line, "", map[string]func(){"Sends are held": interrupt}), "the hold is undone")
		g.awaitSenders("Keys", "a b")
		check.Equal(t, "holds", g.holds(), 0)

		send := func() { check.NoError(t, g.trySend("a", "Keys")) }
		g.expect(g.watch(t.Context(), line, "", map[string]func(){"Sends are held": send, "is 1 behind": func() {
			g.awaitSenders("Keys", "")
			g.awaitSenders("Plain", "a b c")
			g.commit("a", "ledger", "Keys", 2)
		}}), "is 1 behind", "c is added")
		g.awaitSenders("Keys", "a b c")
		check.Equal(t, "holds", g.holds(), 0)
		check.Equal(t, "differences", g.differences(), "")
	})
}

func TestHoldCanBeDeclined(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		for line, answers := range map[string]string{
			"c -yes -no-hold": "", "c": "y\nn\n", "c -yes -ignore ledger": "",
		} {
			g := startBehind(t)
			out := g.expect(g.watch(t.Context(), line+" -spread Keys", answers, nil), "c is added")
			check.Equal(t, line+" holds", strings.Contains(out, "Sends are held"), strings.Contains(line, "-ignore"))
			g.awaitSenders("Keys", "a b c")
		}
	})
}

// dying passes on a number of changes and then no request at all, like a process that is killed.
type dying struct {
	adminclient.Transport
	changes atomic.Int32
	stop    func() // It ends the command's waits.
}

func (d *dying) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	switch rc {
	case code.AuthCreateUser, code.AuthCreateACL, code.UpdateQuotas, code.UpdateAndCreateSubscriptionGroupList,
		code.UpdateAndGetGroupForbidden, code.UpdateAndCreateTopicList, code.SetMessageRequestMode,
		code.UpdateConsumerOffset, code.PutKVConfig, code.DeleteKVConfig:
		d.changes.Add(-1)
	}
	if d.changes.Load() < 0 {
		d.stop()
		return nil, errors.New("killed")
	}
	return d.Transport.Call(ctx, addr, rc, h, data)
}

// addUntilKilled reports whether the command ended within the given number of changes.
func (g *growing) addUntilKilled(name string, changes int32) bool {
	ctx, stop := context.WithCancel(g.t.Context())
	defer stop()
	cfg, transport := g.client.Config, &dying{Transport: g.Transport, stop: stop}
	transport.changes.Store(changes)
	cfg.Transport = transport
	t := &tool{client: adminclient.New(cfg), stdout: io.Discard}
	o := handover.Options{Yes: true, Timeout: check.Timeout}
	err := t.add(ctx, name, addOptions{holdOptions: holdOptions{Options: o}, spread: []string{"Keys"}})
	if ctx.Err() == nil {
		check.NoError(g.t, err)
	}
	return err == nil
}

func TestAddResumesAfterEveryChange(t *testing.T) {
	t.Parallel()
	for changes, ended := int32(1), false; !ended; changes++ {
		ended = true // Also if this round fails.
		// The outer subtest waits for the inner one, which is parallel.
		t.Run(fmt.Sprint(changes), func(t *testing.T) {
			t.Run("round", func(t *testing.T) {
				simnet.InVirtualTime(t, func(t *testing.T) { ended = testAddResumes(t, changes) })
			})
		})
	}
}

// testAddResumes kills the command after a number of changes, and reports whether it had finished by then.
func testAddResumes(t *testing.T, changes int32) bool {
	g := startGrowing(t, rootKeys, "a", "b")
	g.furnish()
	finished := g.addUntilKilled("b", changes)
	if g.topic("b", "Plain").Perm != 0 { // Clients come, so all that they need must be there.
		for line := range strings.Lines(g.differences()) {
			g.expect(line, `topic "Keys"`)
		}
		offsets := check.Must(g.client.CommittedOffsets(t.Context(), g.addr["b"]))
		check.Equal(t, "offsets", fmt.Sprint(offsets), "map[{billing Plain}:map[0:0 1:0]]")
	}
	if g.topic("b", "Keys").Perm != 0 && !finished {
		check.Equal(t, "holds", g.holds(), 1)
	}
	g.add("b -yes -spread Keys")
	check.Equal(t, "differences", g.differences(), "")
	check.Equal(t, "fixed list", check.Must(g.client.Route(t.Context(), "Keys")).OrderTopicConf, "a:1;b:1")
	check.Equal(t, "holds", g.holds(), 0)
	return finished
}

// leaveHold does to the topic Keys what a run that is killed while it waits has done.
func (g *growing) leaveHold() {
	check.NoError(g.t, g.client.PutKV(g.t.Context(), routeext.HoldNamespace, "Keys", "add c"))
}

func TestReleaseNeedsNoNewGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startBehind(t)
		g.leaveHold()
		out, exit := g.mqadmin("status")
		g.expect(out, "the sends of \"Keys\" are held until `castor group add c`")
		check.Equal(t, "exit code of status", exit, 1)
		g.add("b -yes", "held by castor group add c")
		g.Crash(g.Brokers[2])
		g.add("c -release -dry-run", `["Keys"]`)
		g.add("b -release", "[]")
		g.awaitSenders("Keys", "")
		g.add("c -release", `["Keys"]`)
		g.awaitSenders("Keys", "a b")
		check.Equal(t, "holds", g.holds(), 0)
	})
}

func TestManualAddsAGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "broker-b")
		g.setUp("updateTopic -b @a -t Orders -a +message.type=FIFO", "updateTopic -b @a -t Plain")
		const name = "docs/operate/groups.md"
		page := manual.Pages(t, "../../..")[name]
		blocks := strings.Join(manual.Blocks(page)[:2], "")
		var out string
		for _, c := range manual.Commands(map[string]string{name: "```\n" + blocks + "```"}) {
			if c.Program == "mqadmin" || c.Args[0] == "status" {
				g.setUp(strings.Join(c.Args, " "))
			} else {
				out += g.watch(t.Context(), strings.Join(c.Args[2:], " "), "y\ny\n", nil)
			}
		}
		g.expect(out, "dry run", "Sends are held", "broker-b is added")
		check.Equal(t, "differences", g.differences(), "")
	})
}

func TestPlanAdd(t *testing.T) {
	type values = map[adminclient.Key]any
	topic := func(perm, queues int32, kind string) values {
		return values{adminclient.TopicKey("T"): body.TopicConfig{
			TopicName: "T", Perm: perm, ReadQueueNums: queues, WriteQueueNums: queues,
			Attributes: map[string]string{"message.type": kind},
		}}
	}
	quota := values{{Kind: adminclient.KindQuota, Name: "Topic:T"}: adminext.Quota{Subject: "Topic:T"}}
	user := values{{Kind: adminclient.KindUser, Name: "u"}: body.UserInfo{Username: "u", Password: "p"}}
	named := addOptions{holdOptions: holdOptions{Options: handover.Options{Ordered: []string{"T"}}}}
	unread := func(s *addSurvey) { s.others[0].Unread[adminclient.KindUser] = errors.New("denied") }
	for name, c := range map[string]struct {
		a, b, target values
		options      addOptions
		edit         func(*addSurvey)
		want         string // In the printed plan or the error.
		changes      int
	}{
		"FIFO": {a: topic(6, 1, "FIFO"), want: "names them:\n  \"T\": its type is FIFO"},
		"FIFO that is named": {
			a: topic(6, 1, "FIFO"), options: addOptions{spread: []string{"T"}},
			want: "other queues:\n  \"T\": its type is FIFO", changes: 1,
		},
		"unknown order": {a: topic(6, 1, "silent"), want: "names them:\n  \"T\": whether it is ordered is unknown"},
		"state": {
			a: values{adminclient.TopicKey("T"): body.TopicConfig{
				TopicName: "T", Perm: 6, ReadQueueNums: 1, WriteQueueNums: 1,
				Attributes: map[string]string{"cleanup.policy": "COMPACTION"},
			}},
			options: addOptions{spread: []string{"*"}}, want: "must stay in their queues:\n  \"T\"",
		},
		"named": {a: topic(6, 1, ""), options: named, want: "-ordered"},
		"empty": {a: topic(6, 1, ""), want: "b has no topics", changes: 1},
		"spread": {
			a: topic(6, 1, ""), b: values{adminclient.TopicKey("U"): body.TopicConfig{}},
			options: addOptions{spread: []string{"*"}}, want: "topic: 2", changes: 2,
		},
		"queues stay":  {a: topic(6, 1, ""), target: topic(6, 4, ""), want: "keeps its numbers of queues"},
		"no source":    {target: topic(6, 1, ""), want: "no other broker group to copy from"},
		"Apache":       {a: quota, b: quota, want: "Cannot be copied:\n  quota \"Topic:T\": c runs Apache RocketMQ"},
		"user on one":  {a: user, want: "disagree:\n  user \"u\": not on b", changes: 1},
		"like lacks":   {a: user, options: addOptions{like: "b"}, want: "left out as on b"},
		"open cluster": {edit: unread, want: "c does not check users: user: a does not list them: denied"},
		"unread users": {edit: func(s *addSurvey) { unread(s); s.checksUsers = true }, want: "Cannot be copied"},
	} {
		t.Run(name, func(t *testing.T) {
			group := func(name string, v values) *adminclient.Settings {
				return &adminclient.Settings{
					Broker: adminclient.Broker{Name: name}, Values: v, Static: map[string]bool{},
					Unread: map[adminclient.Kind]error{},
				}
			}
			s := &addSurvey{
				target: group("c", c.target), others: []*adminclient.Settings{group("a", c.a), group("b", c.b)},
				isApache: true,
			}
			if c.edit != nil {
				c.edit(s)
			}
			var out strings.Builder
			ordered := func(topics []string) map[string]planner.Order {
				all := map[string]planner.Order{}
				for topic, reason := range planner.OrderedTopics(s.others, c.options.Ordered) {
					if slices.Contains(topics, topic) {
						all[topic] = planner.Order{Reason: reason}
					}
				}
				if own, _ := s.others[0].Topic("T"); own.Attributes["message.type"] == "silent" {
					all["T"] = planner.Order{Unknown: errors.New("no answer")}
				}
				return all
			}
			if p, err := planAdd(s, c.options, ordered); err != nil {
				out.WriteString(err.Error())
			} else {
				(&tool{stdout: &out}).printAddPlan(p)
				check.Equal(t, "changes", len(p.changes), c.changes)
			}
			(&growing{t: t}).expect(out.String(), c.want)
		})
	}
}
