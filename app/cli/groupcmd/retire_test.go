package groupcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/simsync"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// watchRetire runs `castor group retire` as watch runs `castor group add`.
func (g *growing) watchRetire(line, answers string, on map[string]func()) string {
	ctx, cancel := context.WithTimeout(g.t.Context(), check.Timeout)
	defer cancel()
	out := &watcher{on: on}
	args := strings.Fields("retire -route-wait 1ms " + line)
	if err := runGroup(ctx, g.env(answers, out, io.Discard), args); err != nil {
		return out.String() + "failed: " + err.Error()
	}
	return out.String()
}

func (g *growing) retire(line string, want ...string) {
	g.t.Helper()
	g.expect(g.watchRetire(line, "", nil), want...)
}

func (g *growing) trySend(group, topic string, props ...string) error {
	h := testcluster.Send(topic, 0, props...)
	_, err := g.client.Call(g.t.Context(), g.addr[group],
		cluster.Request{Code: code.SendMessage, Header: h, Body: []byte("text")})
	return err
}

// owe gives a group two timers, a delayed message and a dead letter.
func (g *growing) owe(group, topic string) {
	g.setUp("updateTopic -t %DLQ%g -r 1 -w 1 -b @" + group)
	for _, props := range [][]string{
		{message.PropTimerDelaySec, "3600"}, {message.PropTimerDelaySec, "7200"}, {message.PropDelay, "18"},
	} {
		check.NoError(g.t, g.trySend(group, topic, props...))
	}
	check.NoError(g.t, g.trySend(group, "%DLQ%g"))
}

// inherited counts the timers and the dead letters of some groups.
func (g *growing) inherited(groups ...string) string {
	counts := map[adminext.DebtKind]int64{}
	for _, name := range groups {
		for _, d := range check.Must(g.client.Retirement(g.t.Context(), g.addr[name])).Debts {
			counts[d.Kind] += d.Count
		}
	}
	return fmt.Sprint(counts[adminext.DebtTimers], counts[adminext.DebtDeadLetters])
}

func TestRetireHandsOverWaitsAndRemoves(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, testcluster.Merge(rootKeys, testcluster.Keys{
			"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-secret"}`,
			"recallMessageEnable":                  "true",
		}), "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t plain", "updateTopic -c DefaultCluster -t fifo -a +message.type=FIFO",
			"updateSubGroup -c DefaultCluster -g g", "updateTopic -b @a -t lonely",
			"updateOrderConf -m put -t fifo -v a:8;b:8")
		g.owe("a", "plain")
		for _, topic := range []string{"plain", "fifo"} {
			check.NoError(t, g.trySend("a", topic))
			g.commit("a", "g", topic, 0)
		}
		g.retire("a -dry-run -abandon lonely", "a is serving", "To be handed to b:", `timers: 2 in "plain"`,
			"delayed: 1",
			`dead letters: 1 in "%DLQ%g"`, "To be waited for:", `lag: 1 of "g" in "fifo"`, `"fifo": its type is FIFO`,
			`"lonely" is on no other broker group`, "can no longer be recalled", "This was a dry run")
		g.setUp("deleteTopic -c DefaultCluster -t lonely")
		g.expect(g.watchRetire("a", "n\n", nil), "stop its brokers for good?", "failed: nothing was changed")
		g.awaitSenders("plain", "a b")

		g.expect(g.watchRetire("a", "y\ny\n", map[string]func(){
			`"g" is 1 behind in "fifo"`: func() {
				g.awaitSenders("fifo", "a b")
				g.commit("a", "g", "fifo", 1)
			},
			"Sends are held": func() { g.awaitSenders("fifo", "") },
			"has left the producers' routes": func() { // A producer has not learned that yet.
				g.awaitSenders("fifo", "b")
				g.awaitSenders("plain", "b")
				check.NoError(t, g.trySend("a", "plain"))
			},
			`Waiting: lag: 2 of "g" in "plain".`: func() {
				check.Equal(t, "a send", adminclient.Code(g.trySend("a", "plain")), code.NoPermission)
				status, _ := g.mqadmin("status")
				g.expect(status, "it is closed until castor group retire ends")
				g.add("b -yes", "a is being retired")
				g.retire("b -yes", "a is being retired")
				g.setUp("wipeWritePerm -b a")
				g.commit("a", "g", "plain", 2)
			},
			"has left the consumers' routes": func() {
				route := check.Must(g.client.Route(t.Context(), "plain"))
				check.Equal(t, "the permission", route.QueueDatas[0].Perm&rocketmq.PermReadWrite, 0)
				g.commit("a", "g", "plain", 1)
			},
			`Waiting: lag: 1 of "g" in "plain".`: func() { g.commit("a", "g", "plain", 2) },
		}), "Hold the sends", `lag: 2 of "g" in "plain"`, `Waiting: lag: 1 of "g" in "plain"`,
			"Its brokers have stopped")

		check.Equal(t, "timers and dead letters on b", g.inherited("b"), "3 1")
		check.Equal(t, "the list", check.Must(g.client.KV(t.Context(), adminclient.OrderNamespace, "fifo")), "b:8")
		check.Equal(t, "groups", len(check.Must(g.client.Masters(t.Context()))), 1)
		g.retire("a", "a is retired.")
		if err := g.StartAgain(g.Brokers[0]); !strings.Contains(fmt.Sprint(err), "has been retired") {
			t.Fatalf("the retired store starts: %v", err)
		}

		g.start("a") // A later group of that name is neither drained nor kept from alerts.
		g.add("a -yes", "a is added")
		g.awaitSenders("plain", "a b")
		check.Equal(t, "retired groups", len(check.Must(g.client.KVTable(t.Context(), routeext.RetiredNamespace))), 0)
	})
}

func TestRetireRefusesToStrandATopicAndCanBeCancelled(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a")
		g.retire("nobody -yes", `knows no broker group "nobody"`)
		g.retire("a -yes", "no other broker group of the cluster")
		g.start("b")
		g.setUp("wipeWritePerm -b b")
		g.retire("a -yes", "no other broker group of the cluster")
		g.setUp("addWritePerm -b b", "updateTopic -b @a -t own", "updateTopic -c DefaultCluster -t half",
			"updateTopic -b @b -t half -p 4", "updateTopic -c DefaultCluster -t fifo -a +message.type=FIFO")
		g.retire("a -yes", `no other broker group takes the sends of ["half" "own"]`,
			"castor group add b -spread 'half,own'")
		check.NoError(t, g.trySend("a", "own"))
		check.NoError(t, g.trySend("a", "fifo"))
		g.expect(g.watchRetire("a -yes -abandon own,half,typo", "", map[string]func(){
			`Waiting: unread: 1 in "fifo"`: func() {
				g.retire("a -cancel -yes", `"fifo": its type is FIFO`, "Sends are held", "a takes sends again")
			},
		}), `unread: 1 in "own"`, `a has no topic "typo"`, "another command has changed this retirement")
		g.awaitSenders("fifo", "a b")
		check.NoError(t, g.trySend("a", "fifo"))
	})
}

func TestRetireKeepsTheQueuesOfAStaticTopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b", "c")
		_, err := static.Apply(t.Context(), g.client, static.Change{
			Topic: "s", Groups: []string{"a", "b", "c"},
			Plan: func(l *static.Layout, _ int64) ([]static.Queue, error) {
				return l.Grow(6, []string{"a", "b", "c"})
			},
		})
		check.NoError(t, err)
		g.setUp("updateSubGroup -c DefaultCluster -g g")
		queues := func() []static.Queue {
			return check.Must(static.TopicsIn(g.settings()))[0].Layout.Queues
		}
		var own []int32
		for id, q := range queues() {
			if q.Leader() == "a" {
				own = append(own, int32(id))
				for _, props := range [][]string{nil, {message.PropTimerDelaySec, "3600"}} {
					h := testcluster.Send("s", int32(id), append(props, message.PropUniqueKey, fmt.Sprint(id))...)
					g.OK(g.addr["a"], code.SendMessage, h, []byte("text"))
				}
				g.OK(g.addr["a"], code.UpdateConsumerOffset, testcluster.Commit("g", "s", int32(id), 0), nil)
			}
		}
		g.expect(g.watchRetire("a -yes", "", map[string]func(){`Waiting: lag: 2 of "g" in "s".`: func() {
			for _, id := range own {
				g.OK(g.addr[queues()[id].Leader()], code.UpdateConsumerOffset, testcluster.Commit("g", "s", id, 1), nil)
			}
		}}), `"s": to b, c`, `2 queues of "s" have moved`, "a is retired")
		for _, id := range own {
			q := queues()[id]
			check.Equal(t, "items", len(q), 1)
			owner := adminclient.Broker{Name: q.Leader(), Addr: g.addr[q.Leader()]}
			timers := check.Must(g.client.PendingTimers(t.Context(), owner.Addr, "s")).Messages
			check.Equal(t, "timers of "+owner.Name, len(timers), 1)
			timer := check.Must(g.client.MessageAt(t.Context(), owner, rocketmq.TimerTopic, timers[0].Position))
			check.Equal(t, "the timer and its queue",
				fmt.Sprint(timer.ID(), " ", timer.Properties[message.PropRealQueueID]),
				fmt.Sprint(id, " ", q[0].QueueID))
		}
	})
}

// mortal is the transport of a command that is killed when it has made a number of changes.
type mortal struct {
	adminclient.Config
	kill func()

	mu      simsync.Mutex // Virtual time must pass while its holder waits for a reply.
	changes int
}

func (m *mortal) Call(ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte) (
	*remoting.Reply, error,
) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changes == 0 {
		return nil, os.ErrProcessDone
	}
	reply, err := m.Transport.Call(ctx, addr, rc, h, data)
	if err == nil && reply.Code == 0 && slices.Contains([]code.Request{
		code.PutKVConfig, code.DeleteKVConfig, code.SetRetirement, code.LeaveCluster, code.CleanBrokerData,
	}, rc) {
		if m.changes--; m.changes == 0 {
			m.kill()
			return nil, os.ErrProcessDone
		}
	}
	return reply, err
}

// retireUntil runs the command until it has made a number of changes, and reports whether it has finished.
func (g *growing) retireUntil(name string, changes int, out io.Writer) bool {
	ctx, kill := context.WithTimeout(g.t.Context(), check.Timeout)
	defer kill()
	config := g.client.Config
	config.Transport = &mortal{Config: config, kill: kill, changes: changes}
	r := &retirement{tool: &tool{client: adminclient.New(config), stdout: out}, name: name}
	r.Yes, r.Timeout = true, check.Timeout
	return r.run(ctx) == nil
}

func TestRetireResumesAfterEveryChangeAndThroughAFailover(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowingWith(t, testcluster.Options{Controllers: 1, Brokers: 3, FixedPorts: true}, "b")
		master := g.AwaitMaster("")
		name := dev.Group
		g.addr[name] = master
		g.AwaitRoute(name)
		g.setUp("updateTopic -c DefaultCluster -t fifo -a +message.type=FIFO")
		g.owe(name, "fifo")

		out := &watcher{on: map[string]func(){
			"has left the producers' routes": func() {
				g.Crash(g.Broker(master))
				g.AwaitMaster(master)
			},
			"does not answer": func() { g.Restart(g.Broker(master)) },
			"its brokers are leaving": func() {
				g.retire(name+" -cancel -yes", "too late to cancel")
				g.retire(name+" -dry-run", "This was a dry run")
			},
		}}
		// A run repeats some changes, so each may go one further than the one before, and the last ones one at a time.
		for changes, runs := 1, 0; !g.retireUntil(name, changes, out); runs++ {
			if changes++; out.on["its brokers are leaving"] == nil {
				changes = 2 + runs%2
			}
			if runs > 60 {
				t.Fatal(out.String())
			}
		}
		g.expect(out.String(), "mqadmin cleanBrokerMetadata -a", "its brokers are leaving", name+" is retired")
		check.Equal(t, "timers and dead letters on b", g.inherited("b"), "3 1")
		sets := check.Must(g.client.SyncStateSets(t.Context(), g.Controllers, []string{name}))
		check.Equal(t, "groups on the controller", len(sets.ReplicasInfoTable), 0)
		check.Equal(t, "holds", len(check.Must(g.client.Holds(t.Context()))), 0)
		g.awaitSenders("fifo", "b")
	})
}
