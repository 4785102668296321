package groupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// moving has the broker groups a and b in one cluster, and c and d in another. It is the commands' transport.
type moving struct {
	*growing
	apacheNames bool // The name server ignores holds, and does not look like Castor's.

	lost    string // The address of a name server that does not answer.
	apache  string // The address of a broker that drops a list of topics if one is unchanged, as Apache's does.
	hanging string // The address of a broker that lets every request time out.

	mu        sync.Mutex
	writes    int // The command dies when this reaches 0.
	afterEach func()
}

func startMoving(t *testing.T, keys testcluster.Keys) *moving {
	g := startGrowing(t, keys, "a", "b")
	for _, name := range []string{"c", "d"} {
		g.addr[name] = g.AddBroker(testcluster.Keys{"brokerName": name, "brokerClusterName": "New"}).Addr
		g.AwaitRoute(name)
	}
	return &moving{growing: g, writes: -1, afterEach: func() {}}
}

func (g *moving) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if addr == g.hanging {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if addr == g.lost {
		return nil, errors.New("no answer")
	}
	if addr == g.apache && rc == code.GetReconciliation {
		return nil, &cluster.ResponseError{Code: code.RequestCodeNotSupported}
	}
	if addr == g.apache && rc == code.UpdateAndCreateTopicList && g.hasUnchangedTopic(addr, data) {
		return &remoting.Reply{}, nil
	}
	if addr == g.apache && rc == code.UpdateAndCreateTopicList && g.hanging != "" { // It waits for all name servers.
		_, err := g.Transport.Call(ctx, addr, rc, h, data)
		<-ctx.Done()
		return nil, errors.Join(err, ctx.Err())
	}
	rename := func(namespace *string) {
		if g.apacheNames && *namespace == routeext.HoldNamespace {
			*namespace = "IGNORED"
		}
	}
	switch h := h.(type) {
	case *header.PutKVConfigRequest:
		rename(&h.Namespace)
	case *header.DeleteKVConfigRequest:
		rename(&h.Namespace)
	case *header.GetKVListByNamespaceRequest:
		rename(&h.Namespace)
	}
	if g.apacheNames && rc == code.GetBrokerClusterInfo {
		h = nil
	}
	isWrite := slices.Contains([]code.Request{
		code.PutKVConfig, code.DeleteKVConfig, code.UpdateAndCreateTopicList, code.UpdateConsumerOffset,
	}, rc)
	g.mu.Lock()
	isDead := g.writes == 0
	if isWrite && !isDead {
		g.writes--
		defer g.afterEach()
	}
	g.mu.Unlock()
	if isDead {
		return nil, &cluster.ResponseError{Code: code.NoPermission, Remark: "killed"}
	}
	return g.Transport.Call(ctx, addr, rc, h, data)
}

func (g *moving) watchMove(line, answers string, on map[string]func()) string {
	flags := flag.NewFlagSet("move", flag.ContinueOnError)
	run := defineMove(flags)
	topics := check.Must(cli.ParseOperands(flags, strings.Fields("-route-wait 20ms -timeout 1s "+line),
		"[TOPIC]..."))
	cfg := g.client.Config
	cfg.Transport = g
	out := &watcher{on: on}
	ctx := g.t.Context()
	err := run(ctx, &tool{
		client: adminclient.New(cfg), operands: topics, stdin: strings.NewReader(answers), stdout: out, ctx: ctx,
	})
	return fmt.Sprint(out.String(), "error: ", err)
}

const succeeds = "error: <nil>"

func (g *moving) move(line string, want ...string) {
	g.t.Helper()
	g.expect(g.watchMove(line+" -yes", "", nil), want...)
}

// senders returns the broker groups over whose queues a producer would hash its keys.
func (g *moving) senders(topic string) string {
	route := check.Must(g.client.Route(g.t.Context(), topic))
	if first, _, _ := strings.Cut(route.OrderTopicConf, ":"); first != "" && g.topic(first, topic).TopicName == "" {
		g.t.Errorf("Apache's proxy would not accept the list %s", route.OrderTopicConf)
	}
	var names []string
	for _, q := range route.QueueDatas {
		isListed := strings.Contains(";"+route.OrderTopicConf, ";"+q.BrokerName+":1")
		isOpen := route.OrderTopicConf == "" && handover.IsWritable(q.Perm) && q.WriteQueueNums > 0
		if isListed || isOpen {
			names = append(names, q.BrokerName)
		}
	}
	return strings.Join(names, ",")
}

func (g *moving) create(topic, groups string) {
	for name := range strings.SplitSeq(groups, ",") {
		g.setUp("updateTopic -r 1 -w 1 -b @"+name+" -t "+topic, "updateSubGroup -g readers -b @"+name)
		g.commit(name, "readers", topic, 0)
	}
}

func TestAMoveCanBeKilledAtEachWriteAndThenRepeatedOrReversed(t *testing.T) {
	for _, c := range []struct {
		apacheNames, ordered bool
		from, to, list       string
	}{
		{true, false, "a,b", "c", ""},
		{true, true, "a", "c", ""},
		{true, true, "a,b", "c,d", ""},
		{true, true, "a", "c", "a:1"},
		{false, true, "a,b", "b,c", ""},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				g := startMoving(t, nil)
				g.apacheNames = c.apacheNames
				for n, killed := 2, true; killed; n++ {
					topic := fmt.Sprint("T", n)
					g.create(topic, c.from)
					line := topic + " -to "
					if c.list != "" {
						check.NoError(t, g.client.PutKV(t.Context(), adminclient.OrderNamespace, topic, c.list))
					} else if c.ordered {
						line = "-ordered " + topic + " " + line
					}
					g.afterEach = g.routeChecker(topic, c.ordered, c.from, c.to)
					g.writes = n / 2
					killed = !strings.HasSuffix(g.watchMove(line+c.to+" -yes", "", nil), succeeds)
					g.writes = -1
					final := []string{c.to, c.from}[n%2]
					g.move(line+final, succeeds)
					check.Equal(t, "the senders of "+topic, g.senders(topic), final)
					check.Equal(t, "unfinished", check.Must(g.client.Moves(t.Context()))[topic].Unfinished(), false)
					check.Equal(t, "holds", g.holds()+len(check.Must(g.client.KVTable(t.Context(), "IGNORED"))), 0)
					check.Equal(t, "a is readable", g.topic("a", topic).Perm&4, 4)
				}
			})
		})
	}
}

// routeChecker returns a check of the invariants in the package's comment.
func (g *moving) routeChecker(topic string, ordered bool, from, to string) func() {
	last := from
	return func() {
		now := g.senders(topic)
		if strings.Contains(now, "c") {
			offsets := check.Must(g.client.CommittedOffsets(g.t.Context(), g.addr["c"]))
			if len(offsets[adminclient.Subscription{Group: "readers", Topic: topic}]) == 0 {
				g.t.Errorf("%s takes sends on c without offsets", topic)
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		isWrong := now == ""
		if ordered {
			skipsPause := last != "" && now != "" && now != last
			isWrong = skipsPause || !slices.Contains([]string{from, to, ""}, now)
		}
		if isWrong {
			g.t.Errorf("the senders of %s go from %q to %q", topic, last, now)
		}
		last = now
	}
}

func TestAnOrderedTopicMovesOnlyWhenItIsConsumed(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.apacheNames = true
		g.create("Keys", "a")
		send := func() { check.NoError(t, g.trySend("a", "Keys", "__SHARDINGKEY", "k")) }
		send()
		g.move("Keys -to c", "ITS SENDS FAIL", "nothing was changed", `"readers" is 1 behind`)
		g.commit("a", "readers", "Keys", 1)
		g.move("Keys -to c -dry-run", "dry run")
		g.expect(g.watchMove("Keys -to c", "n\n", nil), `let those to ["Keys"] fail for up to`)
		check.Equal(t, "the topic on c", g.topic("c", "Keys").TopicName, "")

		g.expect(g.watchMove("Keys -to c -yes", "", map[string]func(){"Sends are held": send}), "the hold is undone")
		check.Equal(t, "senders", g.senders("Keys"), "a")
		status, _ := g.mqadmin("status")
		g.expect(status, "a move is running or was interrupted: `castor topic move Keys -to c`")
		g.commit("a", "readers", "Keys", 2)

		reverse := func() { g.move("Keys -to a", "is undone", succeeds) }
		g.expect(g.watchMove("Keys -to c -yes", "", map[string]func(){"Sends are held": reverse}),
			handover.ErrChanged.Error())
		check.Equal(t, "senders", g.senders("Keys"), "a")
		check.Equal(t, "the permission on c", g.topic("c", "Keys").Perm, 0)

		send()
		g.move("Keys -to c -ignore readers", succeeds)
		g.move("Keys -to c", "already takes its sends on c", succeeds)
		g.move("Keys -to a -no-hold", "it was ordered at its last move", "out of order", succeeds)
	})
}

func TestAGroupThatIsDeletedForOneTopicIsAwaitedOnAnother(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.create("U", "d")
		check.NoError(t, g.trySend("a", "T"))
		check.NoError(t, g.trySend("d", "U"))
		g.setUp("deleteSubGroup -b @a -g readers")
		g.move("T U -ordered T,U -to c", "nothing was changed", `"readers" is 1 behind`)
		g.commit("d", "readers", "U", 1)
		g.move("T U -ordered T,U -to c -dry-run", succeeds)
	})
}

func TestADamagedRecordStopsOnlyItsOwnMove(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		g.create("U", "a")
		check.NoError(t, g.client.PutKV(t.Context(), adminclient.MoveNamespace, "T", "{"))
		g.move("U -to c", succeeds)
		const remedy = "deleteKvConfig -s CASTOR_MOVED_TOPICS -k T"
		g.move("T -to c", "is damaged", remedy)
		g.setUp(remedy)
		g.move("T -to c", succeeds)
	})
}

func TestAMoveIsForgottenWhenNoNameServerHasItsTopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		restarted := testcluster.Start(t, testcluster.Options{})
		g := startMoving(t, nil)
		g.create("T", "a")
		g.move("T -to c", succeeds)
		both := restarted.Names + ";" + g.Names
		for _, name := range []string{"c", "d"} {
			check.Must(g.client.UpdateBrokerConfig(t.Context(), g.addr[name], "namesrvAddr", both))
		}
		restarted.AwaitRoute("c", "d")
		g.setUp("deleteTopic -t T -c New -n " + both)
		check.Equal(t, "records", len(check.Must(g.client.Moves(t.Context()))), 1)
		g.setUp("deleteTopic -t T -c DefaultCluster")
		check.Equal(t, "records", len(check.Must(g.client.Moves(t.Context()))), 0)
	})
}

func TestAMoveWaitsForRunningClients(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		producer := &body.HeartbeatData{ClientID: "shop", ProducerDataSet: []body.ProducerData{{GroupName: "writers"}}}
		consumer := &body.HeartbeatData{ClientID: "till", ConsumerDataSet: []body.ConsumerData{{
			GroupName: "readers", MessageModel: body.Clustering,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*"}},
		}}}
		till := testcluster.NewClient(t, nil)
		g.OK(g.addr["a"], code.HeartBeat, nil, fastjson.Marshal(producer))
		till.OK(g.addr["a"], code.HeartBeat, nil, fastjson.Marshal(consumer))
		check.NoError(t, g.trySend("a", "T"))
		g.move("T -to c", `recent producer "shop" of ["writers"]`,
			`1s: the consumer "till" of "readers" has not reached c`)
		till.OK(g.addr["c"], code.HeartBeat, nil, fastjson.Marshal(consumer))
		g.move("T -to c", `1s: the producer "shop" of ["writers"] has not reached c`, "move T -to a")
		check.Equal(t, "senders", g.senders("T"), "a")
		g.OK(g.addr["c"], code.HeartBeat, nil, fastjson.Marshal(producer))
		g.expect(g.watchMove("T -to c -yes", "", map[string]func(){"are readable": func() {
			g.setUp("updateSubGroup -g late -b @a")
			g.commit("a", "late", "T", 0)
		}}), succeeds)
		offsets := check.Must(g.client.CommittedOffsets(t.Context(), g.addr["c"]))
		check.Equal(t, "the late group's offsets", len(offsets[adminclient.Subscription{Group: "late", Topic: "T"}]), 1)

		g.create("U", "b")
		order := func() { g.setUp("updateTopic -b @b -t U --keep -a +message.type=FIFO") }
		g.expect(g.watchMove("U -to c", "y\n", map[string]func(){"are readable": order}), "turned out to be ordered")
	})
}

func TestAMoveChecksItsArguments(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		for line, want := range map[string]string{
			"T": "name the broker groups", "T -to e": `no broker group "e"`, "T -to c -without c": "is both in",
			"T -to c -ordered U": "none of the topics", "U -to c": "is no topic", "-to c": "name either",
			"T -from c": "name either", "-from c -to c": "is both in", "-from c": "no record of a move",
			"T -to c -without d -dry-run": "takes no part",
		} {
			g.move(line, want)
		}
		g.move("-from c", succeeds) // The lines for mqadmin leave no record either.
		g.move("-from typo", "error: the name servers have no record")
		g.move("T -to c", succeeds)
		g.move("-from c -ordered U", "none of the topics")
		g.move("T -to a -without typo -dry-run", "takes no part")
		g.move("-from a,c", "give -to")
		g.move("-from a,c -to b", succeeds)
		g.create("U", "a,d")
		g.stop("d")
		g.move("U -to c", "give -without d")
		g.move("U -to c -without d -ordered U", "-no-hold gives it up", "nothing was changed")
		g.move("U -to c -without d", "have arrived", succeeds)
	})
}

func TestALostNameServerDoesNotKeepATopicPaused(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		second := testcluster.Start(t, testcluster.Options{})
		g := startMoving(t, nil)
		g.create("T", "a")
		g.client.NameServers = []string{g.Names, second.Names}
		g.move("T -to c", "is not registered with the name server")
		for _, addr := range g.addr {
			check.Must(g.client.UpdateBrokerConfig(t.Context(), addr, "namesrvAddr", g.Names+";"+second.Names))
		}
		second.AwaitRoute("a", "b", "c", "d")
		const line = "T -ordered T -to c"
		g.move(line+" -without "+second.Names, "is running")
		lose := func() { g.lost = second.Names }
		g.expect(g.watchMove(line+" -yes", "", map[string]func(){"Sends are held": lose}), "the hold is undone")
		check.Equal(t, "senders", g.senders("T"), "a")
		g.move(line, "name it in -without")
		g.move(line+" -without "+second.Names, succeeds)
		g.lost = ""
		g.move("T -to a", "is still held")
		g.afterEach = func() { check.Equal(t, "senders", g.senders("T"), "c") }
		g.move(line, succeeds)
		check.Equal(t, "holds", g.holds(), 0)
	})
}

func TestReopenedQueuesAreNotReplayedToANewGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "a")
		check.NoError(t, g.trySend("a", "T"))
		g.commit("a", "readers", "T", 1)
		g.move("T -ordered T -to c", succeeds)
		g.client.Cluster = "New"
		g.expect(fmt.Sprint(g.client.CheckOwnTopic(t.Context(), "T")), "has queues in the cluster DefaultCluster")
		check.NoError(t, g.client.CheckOwnTopic(t.Context(), "Other"))
		g.setUp("updateTopic -b @a -t T -p 0 --keep", "updateSubGroup -g young -b @c")
		g.commit("c", "young", "T", 0)
		g.move("T -to d", succeeds)
		g.move("T -to a", succeeds)
		offsets := check.Must(g.client.CommittedOffsets(t.Context(), g.addr["a"]))
		check.Equal(t, "the offset", offsets[adminclient.Subscription{Group: "young", Topic: "T"}][0], 1)
	})
}

func TestAddingAGroupRespectsEarlierMoves(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, nil)
		g.create("T", "c")
		g.create("Keys", "a")
		g.move("T -to d", succeeds)
		g.move("Keys -ordered Keys -to c", succeeds)
		g.add("d -yes -spread Keys", `"T" is not copied`, `"Keys": it was ordered at its last move`, "d is added")
		check.Equal(t, "senders", g.senders("T"), "d")
	})
}

func TestAMoveCopiesOnlyTheUsersOfItsTopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startMoving(t, rootKeys)
		g.create("T", "a")
		g.create("U", "a")
		g.setUp("createUser -b @a -u shop -p secret-1",
			"createAcl -b @a -s User:shop -r Topic:T*,Group:readers -a Sub -d Allow",
			"createUser -b @a -u other -p secret-2", "createAcl -b @a -s User:other -r Topic:V -a Pub -d Allow")
		g.move("T -to c", succeeds)
		g.setUp("createAcl -b @a -s User:shop -r Topic:U,Topic:W -a Pub -d Allow")
		g.move("U -to c", succeeds)
		users := fmt.Sprint(check.Must(g.client.Users(t.Context(), g.addr["c"], "")))
		check.Equal(t, users, strings.Contains(users, "secret-1") && !strings.Contains(users, "other"), true)
		rules := adminclient.Fields(*check.Must(g.client.ACL(t.Context(), g.addr["c"], "User:shop")))
		check.Equal(t, "rules", fmt.Sprint(rules),
			`map[Custom "Group:readers":Allow [Sub] Custom "Topic:T*":Allow [Sub] Custom "Topic:U":Allow [Pub]]`)

		g.setUp("deleteAcl -b @a -s User:shop -r Topic:T*")
		g.move("T -to a", `rules "User:shop"`, "make them agree", "nothing was changed")
		g.setUp("updateUser -b @a -u shop -p secret-3")
		g.move("U -to a", "the passwords differ", "nothing was changed")
		g.move("U -to a -skip-users shop", succeeds)
	})
}
