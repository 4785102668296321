package groupcmd

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
)

// These tests have Castor's name server. tests/clients/migration/failures.py has Apache's.

func (g *moving) awaitClosed(group string, topics ...string) {
	g.t.Helper()
	check.Eventually(g.t, "the notes are deleted", func() bool {
		return len(check.Must(g.client.KVTable(g.t.Context(), closing.Namespace))) == 0
	})
	for _, topic := range topics {
		check.Equal(g.t, "the permission of "+topic, g.topic(group, topic).Perm, 4)
	}
}

func (g *growing) status() string {
	out, _ := g.mqadmin("status")
	return out
}

// restart fails if the group ever offers writable queues of a topic.
func (g *moving) restart(name string, b *testcluster.Server, topic string) {
	g.Restart(b)
	g.addr[name] = b.Addr
	for range 50 {
		check.Equal(g.t, name+" takes sends", strings.Contains(g.senders(topic), name), false)
		time.Sleep(time.Millisecond)
	}
}

func TestAllTopicsLeaveAGroupThatIsDown(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a,b")
		g.create("Keys", "a")
		g.create("Closed", "a")
		g.create("Deleted", "a")
		g.move("T Keys Closed Deleted -ordered Keys -to c", "castor topic move T -to 'a,b'", succeeds)
		g.setUp("updateTopic -b @a -t Closed -p 0 --keep", "deleteTopic -c DefaultCluster -t Deleted")
		check.Equal(t, "a healthy cluster has the finding", strings.Contains(g.status(), "no queue"), false)
		g.stop("c")
		g.expect(g.status(), "takes the sends of Closed, Keys, T; repair c, or run `castor topic move -from c`")
		g.move("-from c -dry-run", "left on c until it recovers")
		check.Equal(t, "senders", g.senders("T"), "")

		began := time.Now()
		g.move("-from c -route-wait 35s", `["Keys"] did not move`, `"Deleted" is no topic`)
		check.Equal(t, "it is quick", time.Since(began) < time.Second, true)
		check.Equal(t, "senders", g.senders("T")+" "+g.senders("Closed")+" "+g.senders("Keys"), "a,b a ")
		g.expect(g.watchMove("Keys -to a", "y\nn\n", nil), "can overtake", "did not move")
		g.expect(g.watchMove("Keys -to a", "y\ny\n", nil), succeeds)
		g.move("Keys -to a", succeeds)
		g.expect(g.status(), `c has not closed its queues of "Keys"`)

		g.restart("c", g.Brokers[2], "Keys")
		g.awaitClosed("c", "T", "Keys", "Closed")
		check.Equal(t, "senders", g.senders("Deleted"), "c")
		g.move("Keys -to c", "Sends are held", succeeds)
		check.Equal(t, "senders", g.senders("Keys"), "c")
	})
}

func TestTheWayBackStartsFromAnyInterruptedMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.apacheNames = true
		var topics []string
		step := 1
		if testing.Short() {
			step = 7
		}
		for _, to := range []string{"c", "a,b"} {
			for n, killed := 1, true; killed; n += step {
				topic := fmt.Sprint("T", len(topics))
				topics = append(topics, topic)
				g.create(topic, "a,b")
				line := topic + " -ordered " + topic + " -yes -to "
				if to != "c" {
					g.move(line+"c", succeeds)
				}
				g.writes = n
				killed = !strings.HasSuffix(g.watchMove(line+to, "", nil), succeeds)
				g.writes = -1
			}
		}
		g.hanging = g.addr["c"]
		began := time.Now()
		g.move("-from c -no-hold", "it does not answer", succeeds)
		check.Equal(t, "it is quick", time.Since(began) < 10*time.Second, true)
		for _, topic := range topics {
			check.Equal(t, "the senders of "+topic, g.senders(topic), "a,b")
		}
		check.Equal(t, "holds", len(check.Must(g.client.KVTable(t.Context(), "IGNORED"))), 0)
		g.awaitClosed("c")
	})
}

func TestATopicLeavesAGroupThatIsShortOfReplicas(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		o := testcluster.Options{Controllers: 1, Brokers: 3, FixedPorts: true}
		g := &moving{growing: startGrowingWith(t, o, "b"), writes: -1, afterEach: func() {}}
		master := g.AwaitMaster("")
		g.addr["broker-a"] = master
		g.AwaitRoute("broker-a")
		check.Must(g.client.UpdateBrokerConfig(t.Context(), master, "minInSyncReplicas", "2"))
		g.create("T", "b")
		g.move("T -to broker-a", succeeds)
		check.NoError(t, g.trySend("broker-a", "T"))
		followers := slices.DeleteFunc(slices.Clone(g.Brokers[:3]), func(b *testcluster.Server) bool {
			return b.Addr == master
		})
		g.Crash(followers...)
		g.move("T -to b", "goes on without broker-a", `up to 1 for "readers"`, succeeds)
		for range 35 { // The master registers again in this time.
			check.Equal(t, "senders", g.senders("T"), "b")
			time.Sleep(time.Second)
		}
		g.Restart(followers...)
		g.awaitClosed("broker-a", "T")
	})
}

func TestAWrongNoteClosesNoQueue(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.move("T -to c", succeeds)
		for _, targets := range []string{"c", "typo", "{", "a"} {
			check.NoError(t, g.client.PutKV(t.Context(), closing.Namespace, "T@c", targets))
			time.Sleep(2 * time.Second)
			check.Equal(t, "senders", g.senders("T"), "c")
		}
		g.move("T -to c", succeeds)
		g.awaitClosed("a", "T")
	})
}

func TestThePrintedLinesGoBackWithoutTheTarget(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a,b")
		check.NoError(t, g.client.PutKV(t.Context(), adminclient.OrderNamespace, "T", "a:1;b:1"))
		out := g.watchMove("T -to c -yes", "", nil)
		g.stop("c")
		// A move away from a failed broker group has left this since.
		check.NoError(t, g.client.PutKV(t.Context(), closing.Namespace, "T@a", "c"))
		g.expect(out, "-p 4", "-p 6") // Apache's broker registers only a change.
		for line := range strings.Lines(strings.ReplaceAll(out, "'", "")) {
			if command, ok := strings.CutPrefix(line, "  mqadmin "); ok {
				g.setUp(command)
			}
		}
		check.Equal(t, "senders", g.senders("T"), "a,b")
		g.restart("c", g.Brokers[2], "T")
		g.awaitClosed("c", "T")
	})
}

func (g *moving) hasUnchangedTopic(addr string, request []byte) bool {
	var list body.CreateTopicListRequestBody
	check.NoError(g.t, json.Unmarshal(request, &list))
	return slices.ContainsFunc(list.TopicConfigList, func(want body.TopicConfig) bool {
		have, err := g.client.TopicMapping(g.t.Context(), addr, want.TopicName)
		return err == nil && have.Perm == want.Perm
	})
}

func TestTheWayBackOpensEveryTopicWhateverCameBefore(t *testing.T) {
	for name, before := range map[string]func(g *moving){
		"one topic is opened by hand": func(g *moving) {
			g.move("T U -to c", succeeds)
			g.setUp("updateTopic -b @a -t T -p 6 --keep")
			g.stop("c")
		},
		"the former queues are only hidden": func(g *moving) {
			g.move("T U -to c", succeeds)
			g.setUp("updateTopic -b @a -t T -p 6 --keep")
			ctx, n := g.t.Context(), closing.Marker{Topic: "T", Group: "a", To: []string{"c"}}
			route := check.Must(g.client.Route(ctx, "T"))
			g.stop("c")
			g.afterEach = func() { // Castor's broker would undo the hiding at any registration.
				if g.topic("a", "T").Perm == 4 {
					g.afterEach = func() {}
				} else {
					check.NoError(g.t, n.Hide(ctx, g.client.At(g.Names), route))
				}
			}
			check.NoError(g.t, g.client.PutKV(ctx, closing.Namespace, n.Key(), n.Value()))
		},
		"a way back is undone": func(g *moving) {
			g.move("T U -to c", succeeds)
			g.setUp("updateTopic -b @b -t T -p 4")
			g.writes = 1
			g.move("T -to a", "killed")
			g.writes = -1
			g.move("T -to c", "is undone")
			g.stop("c")
		},
		"Apache's tool has deleted a topic": func(g *moving) {
			g.move("T U -to c", succeeds)
			check.NoError(g.t, g.client.PutMove(g.t.Context(), "Gone", check.Must(g.client.Moves(g.t.Context()))["T"]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				g := startMoving(t, nil)
				g.apache = g.addr["a"]
				g.create("T", "a")
				g.create("U", "a")
				before(g)
				g.move("-from c", succeeds)
				check.Equal(t, "senders", g.senders("T")+" "+g.senders("U"), "a a")
			})
		})
	}
}

func startWithTwoNameServers(t *testing.T) (*moving, *testcluster.Cluster) {
	second := testcluster.Start(t, testcluster.Options{NamesKeys: testcluster.Keys{"orderMessageEnable": "true"}})
	g := startMoving(t, nil)
	g.client.NameServers = []string{g.Names, second.Names}
	for _, addr := range g.addr {
		check.Must(g.client.UpdateBrokerConfig(t.Context(), addr, "namesrvAddr", g.Names+";"+second.Names))
	}
	second.AwaitRoute("a", "b", "c", "d")
	return g, second
}

func TestNotesReachEachNameServerAndEndWithTheirTopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g, second := startWithTwoNameServers(t)
		g.create("T", "a")
		g.move("T -to c", succeeds)
		g.stop("c")
		g.setUp("updateTopic -b @a -t T -p 0 --keep")
		g.apache = g.addr["a"]
		g.hanging = second.Names
		began := time.Now()
		g.move("-from c", "the name server "+second.Names, succeeds)
		check.Equal(t, "it is quick", time.Since(began) < 4*time.Second, true)
		check.Equal(t, "senders", g.senders("T"), "a")
		g.hanging = ""
		g.move("-from c", succeeds)
		late := &adminclient.Client{Client: g.client.At(second.Names)}
		if notes := check.Must(late.KVTable(t.Context(), closing.Namespace)); notes["T@c"] != "a" {
			t.Errorf("the second name server has the notes %v", notes)
		}
		check.NoError(t, g.client.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		check.Equal(t, "notes", len(check.Must(g.client.KVTable(t.Context(), closing.Namespace))), 0)
	})
}

func TestAConsumerGroupThatOnlyTheFailedSideKnowsSkipsNothing(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		check.NoError(t, g.trySend("a", "T"))
		g.move("T -to c", succeeds)
		g.setUp("updateTopic -b @a -t T -p 0 --keep")
		for _, group := range []string{"offline", "started", "unused"} {
			g.setUp("updateSubGroup -b @c -g " + group)
			g.commit("c", group, "T", 0)
		}
		g.stop("c")
		g.move("-from c", succeeds)
		check.NoError(t, g.trySend("a", "T"))
		for _, group := range []string{"readers", "started", "unused"} {
			g.setUp("updateSubGroup -b @a -g " + group)
			g.commit("a", group, "T", 2)
		}
		g.move("-from c", succeeds)
		g.restart("c", g.Brokers[2], "T")
		g.awaitClosed("c", "T")
		offsets := func() (list []int64) {
			all := check.Must(g.client.CommittedOffsets(t.Context(), g.addr["a"]))
			for _, group := range []string{"offline", "started", "readers", "unused"} {
				list = append(list, all[adminclient.Subscription{Group: group, Topic: "T"}][0])
			}
			return list
		}
		g.move("-from c -dry-run", succeeds)
		check.Equal(t, "offsets", fmt.Sprint(offsets()), "[0 2 2 2]")
		g.setUp("updateBrokerConfig -b @c -k brokerPermission -v 4")
		g.left("c", "first run castor topic move T -to a")
		before := g.status()
		g.move("-from c -ignore unused", succeeds)
		check.Equal(t, "offsets", fmt.Sprint(offsets()), "[1 1 2 2]")
		g.expect(before, "may skip messages", "castor topic move T -to a")
		check.Equal(t, "the finding stays", strings.Contains(g.status(), "may skip"), false)
		g.move("-from c", "has moved to a already", succeeds)
	})
}

func TestALagNamesTheAbsentSideOfAMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.move("T -to c", succeeds)
		g.client.Cluster = "New"
		findings := func() string {
			brokers := check.Must(g.client.TopicBrokers(t.Context(), "T"))
			return fmt.Sprint(check.Must(lag.Read(t.Context(), g.client, brokers, lag.One("readers")))[0].Diagnose())
		}
		check.Equal(t, "a healthy cluster has the note", strings.Contains(findings(), "leave out"), false)
		g.stop("a")
		g.expect(findings(), "leave out")
	})
}

func TestAHoldIsUndoneWithoutTheTargetAndANameServer(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g, second := startWithTwoNameServers(t)
		g.apacheNames = true
		late := &adminclient.Client{Client: g.client.At(second.Names)}
		var topic string
		isListed := func() bool {
			return check.Must(late.KVTable(t.Context(), adminclient.OrderNamespace))[topic] != ""
		}
		for n := 2; !isListed() && n < 50; n += 2 {
			topic = fmt.Sprint("T", n)
			g.create(topic, "a,b")
			g.writes = n
			g.watchMove(topic+" -ordered "+topic+" -yes -to c", "", nil)
			g.writes = -1
		}
		check.Equal(t, "it is held", isListed(), true)
		g.stop("c")
		g.hanging = second.Names
		g.move("-from c", succeeds)
		check.Equal(t, "senders", g.senders(topic), "a,b")
		g.hanging = ""
		check.Equal(t, "it is held on the returned server", isListed(), true)
		g.move("-from c", succeeds)
		check.Equal(t, "holds", len(check.Must(g.client.Holds(t.Context()))), 0)
		check.Equal(t, "it is still held", isListed(), false)
	})
}

func TestTheWayBackGoesOnWithoutAFormerGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a,b")
		g.move("T -to c", succeeds)
		g.hanging = g.addr["b"]
		g.move("-from c", "b cannot take the sends")
		g.stop("c")
		began := time.Now()
		g.move("-from c", "run castor topic move T -to 'a,b'", succeeds)
		check.Equal(t, "it is quick", time.Since(began) < 10*time.Second, true)
		check.Equal(t, "senders", g.senders("T"), "a")
		g.hanging = ""
		g.move("T -to a,b", succeeds)
		check.Equal(t, "senders", g.senders("T"), "a,b")
	})
}
