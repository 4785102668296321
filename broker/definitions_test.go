package broker

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/reconcile"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// spread is the time within which a definition is in force on all running groups.
const spread = 200 * time.Millisecond

// shiftedClock is the real clock with a wall time that a test can set.
type shiftedClock struct {
	clock.Real
	stepMs atomic.Int64
}

func (c *shiftedClock) NowMs() int64 { return c.Real.NowMs() + c.stepMs.Load() }

// eachInVirtualTime runs one of several cases of a test.
func eachInVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Run("", func(t *testing.T) { inVirtualTime(t, test) })
}

// sharing is a cluster of broker groups with one broker each.
type sharing struct {
	t    *testing.T
	keys map[string]string
}

func withInner(keys map[string]string) map[string]string {
	all := secured(map[string]string{
		"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-password"}`,
	})
	maps.Copy(all, keys)
	return all
}

func newSharing(t *testing.T, keys map[string]string) *sharing {
	c := &sharing{t, map[string]string{"namesrvAddr": startVirtualNameServer(t), "listenPort": "10911"}}
	maps.Copy(c.keys, keys)
	return c
}

// prepare returns a group that does not run yet. more holds keys and values in turn.
func (c *sharing) prepare(name string, more ...string) *testBroker {
	keys := maps.Clone(c.keys)
	keys["brokerName"] = name
	for pair := range slices.Chunk(more, 2) {
		keys[pair[0]] = pair[1]
	}
	return newTestBroker(c.t, new(shiftedClock), keys)
}

func (c *sharing) add(name string, more ...string) *testBroker {
	b := c.prepare(name, more...)
	b.start()
	time.Sleep(2 * time.Second)
	return b
}

// addOld starts a group that records no entries and meets no other, as one below format level 4 did.
func (c *sharing) addOld(name string) *testBroker {
	b := c.prepare(name, "namesrvAddr", "")
	b.prepare = func(b *Broker) { b.definitions.Forked = func() bool { return true } }
	b.start()
	return b
}

// upgrade restarts a group of addOld with all that it lacked.
func (c *sharing) upgrade(b *testBroker) {
	b.prepare = nil
	b.keys["namesrvAddr"] = c.keys["namesrvAddr"]
	b.restart()
}

// operator returns a client that may do everything.
func (b *testBroker) operator() *peer {
	if b.keys["initAuthenticationUser"] == "" {
		return b.client
	}
	return b.login("inner")
}

func (b *testBroker) reconciliation() adminext.Reconciliation {
	return decode[adminext.Reconciliation](b.t, b.operator().ok(code.GetReconciliation, nil, nil).Body)
}

func (b *testBroker) conflicts() string { return strings.Join(b.reconciliation().Conflicts, "\n") }

func (b *testBroker) putTopic(name, attributes string) {
	b.t.Helper()
	b.operator().ok(code.UpdateAndCreateTopic, topicWith(name, attributes), nil)
}

func topicWith(name, attributes string) *header.CreateTopicRequest {
	h := newTopic(name, 1)
	h.Attributes = attributes
	return h
}

func forCluster(h header.Appender) header.Appender {
	return rocketmq.WithFields(h, adminext.ScopeField, adminext.ClusterScope)
}

func (b *testBroker) purgeTopic(name string) {
	b.t.Helper()
	b.operator().ok(code.DeleteTopicInBroker, forCluster(&header.DeleteTopicRequest{Topic: name}), nil)
}

// accounts describes the users that are not configured, with their passwords and rules.
func (b *testBroker) accounts() (text string) {
	for _, u := range b.access.Users() {
		var rules []string
		for _, p := range u.Policy.Info() {
			for _, e := range p.Entries {
				rules = append(rules, e.Decision+" "+e.Resource)
			}
		}
		if u.Name != "inner" && u.Name != "root" {
			text += fmt.Sprint(u.Name, ":", u.Secret.Reveal(), sorted(rules))
		}
	}
	return text
}

func (b *testBroker) backUp() (restore func()) {
	b.stop()
	root, saved := b.keys["storePathRootDir"], filepath.Join(b.t.TempDir(), "backup")
	check.NoError(b.t, os.CopyFS(saved, os.DirFS(root)))
	b.start()
	return func() {
		b.stop()
		check.NoError(b.t, os.RemoveAll(root))
		check.NoError(b.t, os.CopyFS(root, os.DirFS(saved)))
		b.start()
	}
}

func TestDefinitionsSpreadToRunningAndNewGroups(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		a, b := c.add("a"), c.add("b")
		root := a.login("root")
		root.addUser("shop", "Topic:T", "Group:G")
		root.ok(code.UpdateQuotas, nil, `[{"subject":"user:shop","limits":{"messagesIn":5}}]`)
		g := meta.DefaultGroup("G")
		g.ConsumeMessageOrderly, g.ConsumeEnable = true, false
		root.ok(code.UpdateAndCreateSubscriptionGroup, nil, g)
		root.ok(code.AuthUpdateUser, rawHeader{"username": "root"}, body.UserInfo{Password: "changed"})
		time.Sleep(spread)
		for _, other := range []*testBroker{b, c.add("new")} {
			check.Equal(t, "users", other.accounts(), "shop:shop-password[Allow Group:G Allow Topic:T]")
			check.Equal(t, "the first user", other.access.Password("root"), "changed")
			check.Equal(t, "quotas", fmt.Sprint(other.access.Quotas().All()), "[{User:shop map[messagesIn:5]}]")
			got := other.meta.Group("G")
			check.Equal(t, "orderly, and enabled here", got.ConsumeMessageOrderly && got.ConsumeEnable, true)
		}
		b.operator().ok(code.AuthDeleteACL, rawHeader{"subject": "User:shop", "resource": "Group:G"}, nil)
		b.operator().ok(code.UpdateQuotas, nil, `[{"subject":"User:shop","limits":{"messagesIn":0}}]`)
		b.operator().ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		time.Sleep(spread)
		check.Equal(t, "back on a", fmt.Sprint(a.accounts(), a.access.Quotas().Len()),
			"shop:shop-password[Allow Topic:T]0")
		got := a.meta.Group("G")
		check.Equal(t, "unordered, and still disabled", got.ConsumeMessageOrderly || got.ConsumeEnable, false)
		check.Equal(t, "peers", fmt.Sprint(a.reconciliation().Peers), "[{b true true } {new true true }]")
	})
}

func TestReturningGroupServesNothingThatWasRevoked(t *testing.T) {
	for _, how := range []string{"restart", "restore"} {
		eachInVirtualTime(t, func(t *testing.T) {
			c := newSharing(t, withInner(nil))
			a, b := c.add("a"), c.add("b")
			a.operator().addUser("shop", "Topic:T")
			a.operator().addUser("ads", "Topic:T")
			b.putTopic("T", "")
			b.putTopic("Gone", "")
			b.operator().send("Gone", 0, "the first team's")
			time.Sleep(time.Second)
			comeBack := b.backUp()
			if how == "restart" {
				b.stop()
				comeBack = b.start
			}
			a.clk.(*shiftedClock).stepMs.Store(-time.Hour.Milliseconds())
			time.Sleep(2 * time.Second)
			a.operator().ok(code.AuthDeleteUser, rawHeader{"username": "shop"}, nil)
			a.operator().ok(code.AuthDeleteACL, rawHeader{"subject": "User:ads"}, nil)
			a.purgeTopic("Gone")
			a.putTopic("Gone", "+message.type=FIFO")
			time.Sleep(time.Second)
			comeBack()
			b.login("shop").cannotSend("T", "")
			b.login("ads").cannotSend("T", noPermission)
			check.Equal(t, how+": the old topic", fmt.Sprint(b.meta.Topic("Gone"), b.all("Gone", 0)), "<nil> []")
			check.Equal(t, how+": alert", b.reconciler.Unchecked(), false)
		})
	}
}

func TestABackupFromBeforeTheSecondGroupServesNoDeletedUser(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		a := c.add("a")
		a.operator().addUser("shop", "Topic:T")
		a.putTopic("T", "")
		restore := a.backUp()
		b := c.add("b")
		b.operator().ok(code.AuthDeleteUser, rawHeader{"username": "shop"}, nil)
		restore()
		a.login("shop").cannotSend("T", "")
	})
}

func TestReturningGroupWaitsOnlySoLong(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		a.stop()
		b.restart()
		began := time.Now()
		b.client.refused(code.SendMessageV2, &header.SendMessageRequestV2{Topic: "T"}, "x",
			code.ServiceNotAvailable, "for 5s if none answers")
		check.Equal(t, "ready", b.readiness.Ready() == nil, false)
		for _, key := range []string{"notReady", "sendRefusal"} {
			check.Equal(t, key, strings.Contains(b.gauges.Status()[key], "holds its clients"), true)
		}
		time.Sleep(time.Until(began.Add(reconcile.ReturnWait - time.Second)))
		b.client.send("T", 0, "is held until the wait ends")
		check.NoError(t, b.readiness.Ready())
		check.Equal(t, "alert", b.reconciler.Unchecked(), true)
		check.Equal(t, "peers", fmt.Sprint(b.reconciliation().Peers), "[{a true false no name server lists it}]")
		a.start()
		time.Sleep(2 * time.Second)
		check.Equal(t, "alerts", a.reconciler.Unchecked() || b.reconciler.Unchecked(), false)

		a.stop()
		b.client.refused(code.ForgetBrokerGroup, nil, "b", code.InvalidParameter, "another broker group")
		b.client.ok(code.ForgetBrokerGroup, nil, "a")
		b.restart()
		check.Equal(t, "open without members", b.server.Gate.IsOpen(), true)
	})
}

func TestReplicasOfAReturningGroupWaitButAFailoverDoesNot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		a := c.add("a")
		g := startGroup(t, c.keys)
		a.operator().addUser("shop", "Topic:T", "Group:G")
		g.master.putTopic("T", "")
		g.master.operator().send("T", 0, "secret")
		time.Sleep(3 * time.Second)
		g.replica.stop()
		g.master.stop()
		a.operator().ok(code.AuthDeleteUser, rawHeader{"username": "shop"}, nil)
		g.replica.start()
		g.master.start()
		for range 100 {
			for _, b := range []*testBroker{g.replica, g.master} {
				if rc, list := b.login("shop").pull("G", "T", 0, 0); len(list) > 0 {
					t.Fatalf("the deleted user reads: %v", rc)
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
		g.master.until("both in sync", func() bool { return len(g.master.ha.Assigned().SyncStateSet) == 2 })
		a.stop()
		if g.master.journal.Active() == nil {
			g.master, g.replica = g.replica, g.master
		}
		g.master.stop()
		g.replica.until("the failover", func() bool { return g.replica.journal.Accepting() != nil })
		check.Equal(t, "open and checked", g.replica.server.Gate.IsOpen() && !g.replica.reconciler.Unchecked(), true)
	})
}

func TestAReplicaWithoutAMasterHeedsRevocations(t *testing.T) {
	for _, acting := range []string{"false", "true"} {
		eachInVirtualTime(t, func(t *testing.T) {
			c := newSharing(t, withInner(map[string]string{"enableSlaveActingMaster": acting}))
			a, master := c.add("a"), c.add("b", "haListenPort", "10912")
			slave := c.add("b", "brokerRole", "SLAVE", "brokerId", "1", "haMasterAddress", master.ha.HAAddr())
			for _, name := range []string{"deleted", "later", "stays"} {
				master.operator().addUser(name, "Topic:T", "Group:G")
			}
			master.putTopic("T", "")
			master.operator().ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
			master.operator().send("T", 0, "secret")
			time.Sleep(10 * time.Second)
			slave.stop()
			master.stop()
			a.operator().ok(code.AuthDeleteUser, rawHeader{"username": "deleted"}, nil)
			slave.start()
			time.Sleep(3 * reconcile.ReturnWait)
			a.operator().ok(code.AuthDeleteACL, rawHeader{"subject": "User:later"}, nil)
			time.Sleep(2 * time.Second)
			reads := func(name string) int { _, list := slave.login(name).pull("G", "T", 0, 0); return len(list) }
			check.Equal(t, "reads", fmt.Sprint(reads("deleted"), reads("later"), reads("stays")), "0 0 1")
			a.operator().setRule("later", "Allow", "All", "*")
			master.start()
			slave.until("the log's version counts", func() bool { return reads("later") == 1 && reads("deleted") == 0 })
		})
	}
}

func TestDeletionSparesLaterMessages(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour, -time.Hour} {
		eachInVirtualTime(t, func(t *testing.T) {
			c := newSharing(t, nil)
			a, b := c.add("a"), c.add("b")
			a.clk.(*shiftedClock).stepMs.Store(skew.Milliseconds())
			topics := []string{"Later", "Old", "Timed"}
			for _, name := range topics {
				b.putTopic(name, "")
				b.client.send(name, 0, "early")
			}
			time.Sleep(time.Second)
			heal := b.cutOff(a.Addr())
			for _, name := range topics {
				a.purgeTopic(name)
			}
			time.Sleep(time.Second)
			b.client.send("Later", 0, "late")
			b.client.send("Timed", 0, "late", "TIMER_DELAY_SEC", "3600")
			heal()
			b.until("the deletion", func() bool { return b.meta.Topic("Old") == nil })
			time.Sleep(time.Second)
			b.restart()
			time.Sleep(time.Second)
			check.Equal(t, "kept", fmt.Sprint(bodies(b.all("Later", 0)), len(b.all("Timed", 0))), "[early late] 1")
			check.Equal(t, "conflicts", strings.Count(b.conflicts(), "stored after"), 2)
			b.putTopic("Later", "")
			b.purgeTopic("Timed")
			time.Sleep(time.Second)
			check.Equal(t, "resolved", fmt.Sprint(b.conflicts(), len(b.all("Later", 0))), "2")
		})
	}
}

func TestDeletionOfAConsumerGroupReachesOffsetsOnlyIfAsked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		b.client.send("T", 0, "one")
		for _, group := range []string{"Local", "Everywhere", "Retrying"} {
			a.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup(group))
			time.Sleep(spread)
			b.client.ok(code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
				ConsumerGroup: group, Topic: "T", QueueID: header.Some[int32](0), CommitOffset: header.Some[int64](1),
			}, nil)
		}
		heal := b.cutOff(a.Addr())
		remove := func(group string) header.Appender {
			return &header.DeleteSubscriptionGroupRequest{GroupName: group, CleanOffset: true}
		}
		a.client.ok(code.DeleteSubscriptionGroup, remove("Local"), nil)
		a.client.ok(code.DeleteSubscriptionGroup, forCluster(remove("Everywhere")), nil)
		a.client.ok(code.DeleteSubscriptionGroup, forCluster(remove("Retrying")), nil)
		time.Sleep(time.Second)
		b.client.send("%RETRY%Retrying", 0, "late")
		heal()
		b.until("the deletions", func() bool { return b.meta.Group("Local") == nil && b.conflicts() != "" })
		count := func(group string) int { return len(b.store.State.OffsetsOfGroup(group)) }
		check.Equal(t, "offsets", fmt.Sprint(count("Local"), count("Everywhere"), count("Retrying")), "1 0 1")
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("Retrying"))
		check.Equal(t, "resolved", b.conflicts(), "")
	})
}

func TestATopicHasOneKind(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, map[string]string{"autoCreateTopicEnable": "true"})
		a, b := c.add("a"), c.add("b")
		attributes := func(b *testBroker, name string) string { return fmt.Sprint(b.meta.Topic(name).Attributes) }
		a.putTopic("State", "+cleanup.policy=COMPACTION")
		a.putTopic("Plain", "+dedup.window.seconds=5")
		time.Sleep(spread)
		send := &header.SendMessageRequestV2{Topic: "State", DefaultTopic: rocketmq.AutoCreateTopic,
			DefaultTopicQueueNums: 4}
		b.client.refused(code.SendMessageV2, send, "x", code.TopicNotExist, "its queues on a")
		b.client.refused(code.UpdateAndCreateTopic, topicWith("Plain", "+cleanup.policy=COMPACTION"), nil,
			code.SystemError, "the topic exists on a")
		b.client.send("Plain", 0, "creates it")
		check.Equal(t, "created by a send", attributes(b, "Plain"), "map[dedup.window.seconds:5]")
		b.putTopic("State", "+dedup.window.seconds=60")
		for _, each := range []*testBroker{a, b} { // As a tool's loop does.
			each.putTopic("Plain", "-dedup.window.seconds")
		}
		time.Sleep(spread)
		for _, each := range []*testBroker{a, b} {
			check.Equal(t, "State", attributes(each, "State"), "map[cleanup.policy:COMPACTION dedup.window.seconds:60]")
		}

		// Apache's tools remove one placement with each request. After the last one the name is free.
		a.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "State"}, nil)
		time.Sleep(spread)
		check.Equal(t, "the other placement stays", b.meta.Topic("State") != nil, true)
		b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "State"}, nil)
		a.putTopic("State", "")
		b.putTopic("State", "")
		check.Equal(t, "defined anew", attributes(a, "State")+attributes(b, "State"), "map[]map[]")

		heal := b.cutOff(a.Addr())
		a.putTopic("Both", "+message.type=NORMAL")
		b.putTopic("Both", "+cleanup.policy=COMPACTION")
		heal()
		a.until("the conflict", func() bool { return strings.Contains(a.conflicts(), "ordinary here, and compacted") })
		check.Equal(t, "not merged", attributes(a, "Both"), "map[message.type:NORMAL]")
	})
}

func TestWhatDiffersAtTheUpgradeStaysUntilItIsWritten(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		var groups []*testBroker
		for _, name := range []string{"a", "b"} {
			b := c.addOld(name)
			b.operator().addUser("only-"+name, "Topic:T")
			b.operator().addUser("both", "Topic:"+name)
			b.putTopic("T", "+dedup.window.seconds="+fmt.Sprint(len(groups)+1))
			groups = append(groups, b)
		}
		a, b := groups[0], groups[1]
		a.putTopic("State", "+cleanup.policy=COMPACTION")
		boss := rawHeader{"username": "boss"}
		a.operator().ok(code.AuthCreateUser, boss, body.UserInfo{Password: "x", UserType: "Super"})
		g := meta.DefaultGroup("G")
		g.RetryMaxTimes = 3
		a.operator().ok(code.UpdateAndCreateSubscriptionGroup, nil, g)
		time.Sleep(time.Second)
		check.Equal(t, "entries below level 4", a.definitions.Table.Names(), 0)
		for _, each := range groups {
			c.upgrade(each)
		}
		time.Sleep(3 * time.Second)
		check.Equal(t, "peers", fmt.Sprint(a.reconciliation().Peers), "[{b true true }]")
		check.Equal(t, "b", b.accounts(), "both:both-password[Allow Topic:b]only-b:only-b-password[Allow Topic:T]")
		check.Equal(t, "attributes",
			meta.DedupWindowSeconds(a.meta.Topic("T"))+meta.DedupWindowSeconds(b.meta.Topic("T")), 3)
		check.Equal(t, "a group that b creates", check.Must(b.meta.EnsureGroup("G", true)).RetryMaxTimes, 3)
		b.putTopic("State", "")
		check.Equal(t, "a topic that b creates", rocketmq.IsCompacted(b.meta.Topic("State").Attributes), true)

		a.operator().setRule("both", "Deny", "All", "Topic:X")
		a.operator().ok(code.AuthDeleteUser, rawHeader{"username": "only-b"}, nil)
		a.operator().ok(code.AuthUpdateUser, rawHeader{"username": "only-a"}, body.UserInfo{Password: "new"})
		time.Sleep(spread)
		check.Equal(t, "b after writes", b.accounts(),
			"both:both-password[Allow Topic:b Deny Topic:X]only-a:new[Allow Topic:T]")
		a.operator().ok(code.AuthDeleteACL, rawHeader{"subject": "User:both"}, nil)
		time.Sleep(spread)
		check.Equal(t, "b after a revocation", b.accounts(), "both:both-password[]only-a:new[Allow Topic:T]")
		b.operator().addUser("admin", "Cluster:DefaultCluster").refused(code.AuthCreateUser, boss,
			body.UserInfo{Password: "mine"}, code.SystemError, "only a super user")
	})
}

func TestOnlyMembersReconcile(t *testing.T) {
	const otherKey = `{"accessKey":"inner","secretKey":"another-password"}`
	for problem, keys := range map[string][]string{
		"innerClientAuthenticationCredentials differ": {"innerClientAuthenticationCredentials", otherKey},
		"other access control": {"authenticationEnabled", "false", "authorizationEnabled",
			"false"},
		"": {
			"authenticationEnabled", "false", "authorizationEnabled", "false",
			"innerClientAuthenticationCredentials", "", "initAuthenticationUser", "",
		},
	} {
		eachInVirtualTime(t, func(t *testing.T) {
			c := newSharing(t, withInner(nil))
			a, b := c.add("a"), c.add("b", keys...)
			a.operator().addUser("ours")
			planter := b.client
			if problem != "" {
				planter = b.login("root")
			}
			planter.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("Planted"))
			time.Sleep(3 * time.Second)
			planter.ok(code.AuthCreateUser, rawHeader{"username": "planted"}, body.UserInfo{Password: "x"})
			time.Sleep(3 * time.Second)
			check.Equal(t, "a", fmt.Sprint(a.accounts(), a.meta.Group("Planted")), "ours:ours-password[]<nil>")
			check.Equal(t, "b", b.accounts(), "planted:x[]")
			if peers := a.reconciliation().Peers; peers[0].Member || !strings.Contains(peers[0].Problem, problem) {
				t.Errorf("peers: %v", peers)
			}
			request := "\x00" +
				`{"cluster":"DefaultCluster","protection":{"aclEnable":"true"}}`
			a.login("root").refused(code.ExchangeDefinitions, nil, request, code.NoPermission,
				"neither the clusterSecretFile")
		})
	}
}

func TestClusterSecretProvesAMember(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	writePrivateFile(t, secret, strings.Repeat("s", 32))
	b := startBroker(t, secured(map[string]string{"clusterSecretFile": secret}))
	request := "\x00" + `{"cluster":"DefaultCluster","protection":{"aclEnable":"true"}}`
	b.login("root").refused(code.ExchangeDefinitions, nil, request, code.NoPermission, "only members")
	member := &peer{Client: b.tls.NewClient(nil), b: b}
	defer member.Close()
	member.ok(code.ExchangeDefinitions, nil, request)
	member.refused(code.ExchangeDefinitions, rawHeader{rocketmq.HopField: net.JoinHostPort("192.0.2.1", "1")}, request,
		code.NoPermission, "neither the clusterSecretFile")
	member.refused(code.ExchangeDefinitions, nil, strings.Replace(request, "Default", "Other", 1),
		code.NoPermission, "another brokerClusterName")
	member.refused(code.ExchangeDefinitions, nil, strings.Replace(request, "{", `{"digests":"AA==",`, 1),
		code.NoPermission, "malformed")
	member.refused(code.ExchangeDefinitions, nil, request+strings.Repeat(" ", 1<<15), code.NoPermission, "too large")
}

func TestRepeatedCreationOfAUser(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		a, b := c.add("a"), c.add("b")
		a.operator().addUser("admin", "Cluster:DefaultCluster")
		a.operator().addUser("other", "Cluster:DefaultCluster")
		time.Sleep(spread)
		h, user := rawHeader{"username": "shop"}, body.UserInfo{Password: "right"}
		for _, p := range []*peer{a.login("admin"), a.login("admin"), b.login("admin"), b.operator()} {
			p.ok(code.AuthCreateUser, h, user)
		}
		b.login("other").ok(code.AuthUpdateUser, h, body.UserInfo{UserStatus: "enable"})
		b.login("other").refused(code.AuthCreateUser, h, user, code.NoPermission, "is existed")
		for _, other := range []body.UserInfo{{Password: "wrong"}, {Password: "right", UserType: "Super"}} {
			b.operator().refused(code.AuthCreateUser, h, other, code.NoPermission, "is existed")
		}
	})
}

func TestNamesOfDeletedTopicsAreLimited(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newTestBroker(t, clock.Real{}, nil)
		b.prepare = func(b *Broker) { b.meta.MaxNames = 100 }
		b.start()
		b.putTopic("T", "")
		for i := range 98 { // The cluster's id has a name too.
			b.purgeTopic(fmt.Sprint("T", i))
		}
		b.client.refused(code.DeleteTopicInBroker, forCluster(&header.DeleteTopicRequest{Topic: "Further"}), nil,
			code.SystemBusy, "100 names")
		b.purgeTopic("T")
	})
}

func TestLongNamesOfDeletedTopicsCountSeveralTimes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newTestBroker(t, clock.Real{}, nil)
		b.prepare = func(b *Broker) { b.meta.MaxNames = 100 }
		b.start()
		for i := range 50 {
			b.purgeTopic(fmt.Sprint(strings.Repeat("T", 100), i))
		}
		b.client.refused(code.DeleteTopicInBroker, forCluster(&header.DeleteTopicRequest{Topic: "Further"}), nil,
			code.SystemBusy, "100 names")
	})
}

// Each change goes to one group while another is down or restored, under clocks that step.
func TestRandomChangesConvergeOnBrokers(t *testing.T) {
	for seed := range uint64(3) {
		eachInVirtualTime(t, func(t *testing.T) {
			rng, c := rand.New(rand.NewPCG(seed, 45)), newSharing(t, withInner(map[string]string{
				"mappedFileSizeCommitLog": "262144", "maxMessageSize": "65536",
			}))
			groups, want := []*testBroker{c.add("a"), c.add("b"), c.add("c")}, map[string]string{}
			restores := []func(){groups[0].backUp(), groups[1].backUp(), groups[2].backUp()}
			time.Sleep(2 * time.Second)
			for round := range 6 {
				away := rng.IntN(3)
				groups[away].stop()
				for step := range 6 {
					b, name := groups[(away+1+rng.IntN(2))%3], fmt.Sprint("u", rng.IntN(3))
					b.clk.(*shiftedClock).stepMs.Store(rng.Int64N(2e7) - 1e7)
					h, value := rawHeader{"username": name}, fmt.Sprint("p", round, step)
					switch rc := code.AuthUpdateUser; {
					case rng.IntN(3) == 0:
						b.operator().ok(code.AuthDeleteUser, h, nil)
						delete(want, name)
					case want[name] == "":
						rc = code.AuthCreateUser
						fallthrough
					default:
						b.operator().ok(rc, h, body.UserInfo{Password: value})
						want[name] = name + ":" + value + "[]"
					}
				}
				[]func(){groups[away].start, restores[away]}[rng.IntN(2)]()
				groups[away].operator().ok(code.AuthListUser, nil, nil)
				expected := strings.Join(slices.Sorted(maps.Values(want)), "")
				check.Equal(t, fmt.Sprint("seed ", seed, ", the returning group"), groups[away].accounts(), expected)
				time.Sleep(2 * time.Second)
				for _, b := range groups {
					check.Equal(t, "root", b.definitions.Table.Root(), groups[0].definitions.Table.Root())
				}
			}
		})
	}
}
