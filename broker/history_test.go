package broker

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// events leaves out the joining of replicas, which is recorded at any time after their start.
func (p *peer) events(q adminext.HistoryQuery) []adminext.Event {
	p.b.t.Helper()
	return slices.DeleteFunc(p.allEvents(q), func(e adminext.Event) bool { return e.Request == replicaJoin })
}

func (p *peer) allEvents(q adminext.HistoryQuery) []adminext.Event {
	p.b.t.Helper()
	return decode[adminext.History](p.b.t, p.ok(code.GetHistory, nil, &q).Body).Events
}

// changes sends a request, and checks that the description of its events contains a text.
func (p *peer) changes(rc code.Request, h header.Appender, data any, want string) {
	p.b.t.Helper()
	known := len(p.events(adminext.HistoryQuery{}))
	p.ok(rc, h, data)
	events, got := p.events(adminext.HistoryQuery{}), ""
	for _, e := range events[:len(events)-known] {
		got += fmt.Sprintf("%s/%s %s %v", e.Subject, e.Topic, e.Action, e.Changes)
	}
	if want == "" && got != "" || !strings.Contains(got, want) {
		p.b.t.Errorf("%v has made the events %q, want %q", rc, got, want)
	}
}

func topicOf(name string, queues int32, attributes string) *header.CreateTopicRequest {
	return &header.CreateTopicRequest{
		Topic: name, DefaultTopic: "TBW102", ReadQueueNums: queues, WriteQueueNums: 1, Perm: 6,
		TopicFilterType: "SINGLE_TAG", Attributes: attributes,
	}
}

func TestHistoryHasTheOldAndNewValueOfEveryChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newTestBroker(t, clock.Real{}, nil)
		b.verbose = -1
		b.start()
		c := b.client
		c.changes(code.UpdateAndCreateTopic, topicOf("T", 1, ""), nil, "Topic:T/ created [{order  false} {perm  6}")
		c.changes(code.UpdateAndCreateTopic, topicOf("T", 1, ""), nil, "")
		c.changes(code.UpdateAndCreateTopic, topicOf("T", 2, "+message.type=FIFO"), nil,
			"changed [{attributes.message.type  FIFO} {readQueueNums 1 2}]")
		c.changes(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"G"}`, "Group:G/ created")
		c.changes(code.UpdateAndCreateSubscriptionGroupList, nil,
			`{"groupConfigList":[{"groupName":"G","retryMaxTimes":3}]}`, "changed [{retryMaxTimes 16 3}]")
		pair := rawHeader{"group": "G", "topic": "T"}
		c.changes(code.UpdateAndGetGroupForbidden, pair, nil, "")
		c.changes(code.SetMessageRequestMode, nil, `{"topic":"T","consumerGroup":"G","mode":"POP"}`, "{mode  POP}")
		c.send("T", 0, "a")
		c.ok(code.UpdateConsumerOffset, commitOf(0), nil)
		skip := &header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1}
		c.changes(code.InvokeBrokerToResetOffset, skip, nil, "Group:G/T changed [{queue 0 0 1}]")
		pair["readable"] = "false"
		c.changes(code.UpdateAndGetGroupForbidden, pair, nil, "Group:G/T changed [{readable true false}]")
		c.changes(code.EmptyTopic, rawHeader{"topic": "T"}, nil, "Topic:T/ changed [{start of queue 0 0 1}]")
		c.changes(code.UpdateQuotas, nil, `[{"subject":"topic:T","limits":{"`+adminext.QuotaKinds[0]+`":5}}]`,
			"Topic:T/ changed [{quota "+adminext.QuotaKinds[0]+"  5}]")
		c.changes(code.UpdateColdDataFlowCtrConfig, nil, "G=7", "[{cold read threshold  7}]")
		c.changes(code.UpdateBrokerConfig, nil, "fileReservedTime=100", "Broker:b/ changed [{fileReservedTime 72 100}]")
		c.changes(code.DeleteSubscriptionGroup, rawHeader{"groupName": "G", "cleanOffset": "true"}, nil,
			"{offset in T queue 0 1 }")
		c.changes(code.DeleteTopicInBrokerList, nil, `{"topicList":["T","T","none"]}`, "Topic:T/ deleted [{attributes")
		c.changes(code.SetRetirement, nil, &adminext.Retirement{Stage: adminext.Serving + 1, Heirs: []string{"c"}},
			"Broker:b/ changed [{heirs  [c]} {stage")

		logged := b.logs.FilterMessage("change made").All()
		check.Equal(t, "lines in the log", len(logged), len(c.events(adminext.HistoryQuery{})))
		line := fmt.Sprint(logged[1].ContextMap())
		check.Equal(t, line, strings.Contains(line, "{readQueueNums 1 2}") && strings.Contains(line, "client:"), true)
		b.restart()
		check.Equal(t, "after a restart", len(b.client.events(adminext.HistoryQuery{Subject: "T"})), 8)
	})
}

func TestHistoryShowsACallerOnlyWhatItMayGet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newTestBroker(t, clock.Real{}, secured(nil))
		b.verbose = -1
		b.start()
		root := b.login("root")
		owner, other := root.addUser("owner", "Topic:T", "Group:G"), root.addUser("other", "Topic:O")
		owner.ok(code.UpdateAndCreateTopic, topicOf("T", 1, ""), nil)
		root.ok(code.UpdateQuotas, nil, `[{"subject":"Topic:T","limits":{"`+adminext.QuotaKinds[0]+`":5}}]`)
		root.ok(code.UpdateAndCreateTopic, topicOf("X", 1, ""), nil)
		root.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"G"}`)
		root.ok(code.SetMessageRequestMode, nil, `{"topic":"X","consumerGroup":"G","mode":"POP"}`)
		root.ok(code.UpdateBrokerConfig, nil, "fileReservedTime=100")
		own := owner.events(adminext.HistoryQuery{})
		check.Equal(t, "events of the owner", len(own), 2)
		check.Equal(t, "their user", own[1].User, "owner")
		check.Equal(t, "events of another tenant", len(other.events(adminext.HistoryQuery{})), 0)
		check.Equal(t, "by user", len(root.events(adminext.HistoryQuery{User: "owner"})), 1)

		root.changes(code.AuthUpdateUser, rawHeader{"username": "other"}, body.UserInfo{Password: "new-password"},
			"User:other/ changed [{password ****** ******}]")
		root.changes(code.AuthDeleteACL, rawHeader{"subject": "User:other", "resource": "Topic:O"}, nil,
			"[{Custom rule on Topic:O Allow All }]")
		root.changes(code.AuthDeleteUser, rawHeader{"username": "other"}, nil, "User:other/ deleted")
		root.refused(code.AuthCreateUser, rawHeader{"username": "owner"}, body.UserInfo{Password: "x-password"},
			code.NoPermission, "")
		check.Equal(t, "failures in the log", b.logs.FilterMessage("change failed").Len(), 1)
		all := fmt.Sprint(b.store.State.History())
		for _, line := range b.logs.All() {
			all += fmt.Sprint(line.ContextMap())
		}
		check.Equal(t, "a password is kept", strings.Contains(all, "-password"), false)
	})
}

func TestHistoryAndUndoOutliveTheMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		g.master.client.pull("G", "T", 0, 0)
		g.master.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
		// The test's network gives this client the address of the other replica.
		client, skip := g.other.client, &header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1}
		check.NoError(t, check.Must(g.other.Broker.client.Call(t.Context(), g.follower.Addr(),
			code.InvokeBrokerToResetOffset, skip, nil)).Err())
		g.master.stop()
		g.other.until("there is a new master", func() bool {
			return g.other.journal.Accepting() != nil || g.follower.journal.Accepting() != nil
		})
		e := client.events(adminext.HistoryQuery{Subject: "Group:G"})[0]
		check.Equal(t, "the client", netip.MustParseAddrPort(e.Address).Addr(),
			netip.MustParseAddrPort(g.other.Addr()).Addr())
		client.undo(false)
		check.Equal(t, "offset", client.startOffset("G", "T", 0), 0)
		check.Equal(t, "missed", client.missed(), "")
		check.Equal(t, "events", len(client.events(adminext.HistoryQuery{Subject: "Group:G"})), 2)

		g.master.keys["storePathRootDir"] = t.TempDir()
		g.master.start()
		g.master.until("a wiped replica has them", func() bool {
			all := g.master.client.allEvents(adminext.HistoryQuery{})
			return len(all) >= 2 && len(g.master.store.State.History()) == len(all)
		})
	})
}

func undoOf(id string) *adminext.Undo { return &adminext.Undo{Group: "G", Topic: "T", ID: id} }

func (p *peer) lastReset() adminext.LastReset {
	p.b.t.Helper()
	return decode[adminext.LastReset](p.b.t, p.ok(code.GetLastReset, nil, undoOf("")).Body)
}

func (p *peer) undo(allowExpired bool) {
	p.b.t.Helper()
	u := undoOf(p.lastReset().ID)
	u.AllowExpired = allowExpired
	p.ok(code.UndoReset, nil, u)
}

func TestUndoKeepsTheAccountOfMissedMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.fill(0, "a b c d e f")
		c := b.client
		expect := func(what string, offset int64, missed string) {
			t.Helper()
			check.Equal(t, what, fmt.Sprintf("%d %s", c.startOffset("G", "T", 0), c.missed()),
				fmt.Sprintf("%d %s", offset, missed))
		}
		c.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		c.refused(code.UndoReset, nil, undoOf(""), code.InvalidParameter, "is not the last reset")
		c.resetQueue(0, 4)
		c.resetQueue(0, 4)
		c.pull("G", "T", 0, 1) // A running consumer takes the reset.
		c.refused(code.UndoReset, nil, undoOf("another"), code.InvalidParameter, "is not the last reset")
		c.undo(false)
		expect("after a repeated reset", 1, "")
		moved, _ := c.pull("G", "T", 0, 4)
		check.Equal(t, "the running consumer", moved, code.PullOffsetMoved)

		c.resetQueue(0, 3)
		c.pull("G", "T", 0, 1)
		c.pull("G", "T", 0, 3)
		c.ok(code.UpdateConsumerOffset, commitOf(5), nil)
		c.resetQueue(0, 0)
		expect("after a replay", 0, "")
		c.undo(false)
		expect("after undoing the replay", 5, "G T 0 1-3 2 reset")
		c.changes(code.UndoReset, nil, undoOf(c.lastReset().ID), "")

		c.describeMisses(code.DismissMissed, adminext.MissQuery{})
		b.fill(0, "g h")
		c.resetQueue(0, 8)
		b.expire(0, 6)
		c.refused(code.UndoReset, nil, undoOf(c.lastReset().ID), code.InvalidParameter, "1 messages")
		c.undo(true)
		expect("after an expiry", 6, "G T 0 5-6 1 reset")

		c.ok(code.DeleteTopicInBroker, rawHeader{"topic": "T"}, nil)
		c.ok(code.UpdateAndCreateTopic, topicOf("T", 1, ""), nil)
		check.Equal(t, "recreated", c.lastReset().Recreated, true)
	})
}

func TestUndoDeliversUnacknowledgedPopsAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c d")
		b.ack(b.pop("a b", popAtMost(2))[0])
		b.client.resetQueue(0, 4)
		b.pop("")
		b.client.undo(false)
		b.pop("b c d")
		check.Equal(t, "missed", b.client.missed(), "")
	})
}

func TestAProtectedTopicIsNeitherDeletedNorEmptied(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		c := b.client
		c.refused(code.UpdateAndCreateTopic, topicOf("T", 1, "+deletion.protection=yes"), nil,
			code.SystemError, "boolean")
		c.ok(code.UpdateAndCreateTopic, topicOf("A", 1, ""), nil)
		for _, name := range []string{"T", "%RETRY%G"} {
			c.ok(code.UpdateAndCreateTopic, topicOf(name, 1, "+deletion.protection=True"), nil)
		}
		c.ok(code.UpdateAndCreateTopic, topicOf("T", 2, ""), nil)
		c.send("T", 0, "a")
		const remark = "is protected against deletion"
		c.refused(code.DeleteTopicInBroker, rawHeader{"topic": "T"}, nil, code.NoPermission, remark)
		c.refused(code.EmptyTopic, rawHeader{"topic": "T"}, nil, code.NoPermission, remark)
		c.refused(code.DeleteTopicInBrokerList, nil, `{"topicList":["A","T"]}`, code.NoPermission, remark)
		c.refused(code.DeleteSubscriptionGroup, rawHeader{"groupName": "G", "cleanOffset": "true"}, nil,
			code.NoPermission, remark)
		c.ok(code.CleanUnusedTopic, nil, nil)
		check.Equal(t, "left", fmt.Sprint(bodies(b.all("T", 0)), b.meta.Topic("A") != nil), "[a] true")

		b.stop()
		core, logs := observer.New(zap.WarnLevel)
		check.NoError(t, store.Export(check.Must(StoreConfig(b.conf.Load())), b.disk, zap.New(core), t.TempDir()))
		check.Equal(t, "warnings of an export", logs.FilterMessageSnippet("does not protect").Len(), 2)
		b.start()
		c = b.client
		c.ok(code.UpdateAndCreateTopic, topicOf("T", 1, "+deletion.protection=false"), nil)
		c.ok(code.DeleteTopicInBroker, rawHeader{"topic": "T"}, nil)
	})
}

func TestAResetThatConsumersCarryOutCanBeUndone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1, "useServerSideResetOffset", "false")
		b.fill(0, "a b c")
		b.client.beat(consumerBeat("c", "G", "T"))
		b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		h := &header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1, IsForce: true}
		b.client.changes(code.InvokeBrokerToResetOffset, h, nil, "[{queue 0 1 3}]")
		b.client.ok(code.UpdateConsumerOffset, commitOf(3), nil)
		b.client.changes(code.UndoReset, nil, undoOf(b.client.lastReset().ID), "[{queue 0 3 1}]")
		moved, _ := b.client.pull("G", "T", 0, 3)
		check.Equal(t, "the running consumer", moved, code.PullOffsetMoved)
		check.Equal(t, "missed", b.client.missed(), "")
	})
}

func TestAProtectedTopicSurvivesADeletionFromAnotherGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "+deletion.protection=true")
		b.client.send("T", 0, "kept")
		time.Sleep(time.Minute)
		a.client.call(code.DeleteTopicInBroker, forCluster(&header.DeleteTopicRequest{Topic: "T"}), nil)
		a.putTopic("U", "")
		time.Sleep(time.Second)
		check.Equal(t, "messages", fmt.Sprint(bodies(b.all("T", 0))), "[kept]")
		check.Equal(t, b.conflicts(), strings.Contains(b.conflicts(), "is protected here"), true)
	})
}

// awaitChange waits until the newest event of a broker's group has certain changes, and returns it.
func (b *testBroker) awaitChange(want string) (e adminext.Event) {
	b.t.Helper()
	b.until("the history has "+want, func() bool {
		for _, e = range b.client.events(adminext.HistoryQuery{}) {
			return fmt.Sprint(e.Changes) == want
		}
		return false
	})
	return e
}

func TestHistoryHasASettingThatWasSentToAFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.replica.setKeys("fileReservedTime=720")
		e := g.master.awaitChange("[{fileReservedTime 72 720}]")
		check.Equal(t, "the replica", e.Replica, g.replica.Addr())
		check.Equal(t, "events", len(g.master.client.events(adminext.HistoryQuery{})), 1)

		heal := g.replica.cutOff(g.master.Addr())
		g.replica.setKeys("deleteFileBatchMax=4")
		time.Sleep(time.Second)
		heal()
		g.master.awaitChange("[{deleteFileBatchMax 10 4}]")
	})
}

func TestHistoryHasAChangeBelowTheMinimum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"minInSyncReplicas": "2"})
		g.replica.stop()
		g.master.until("it keeps progress aside", func() bool { return g.master.ha.Role().Aside })
		g.master.setKeys("minInSyncReplicas=1")
		g.master.awaitChange("[{minInSyncReplicas 2 1}]")
	})
}

func TestAChangeWaitsOnlyBrieflyForItsEvent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.awaitWhole()
		heal := g.master.cutOff(g.replica.Addr(), g.controller) // Nobody tells it that the replica is gone.
		began := time.Now()
		g.master.setKeys("allAckInSyncStateSet=false")
		if took := time.Since(began); took >= 3*time.Second { // The master waits 2 s for the controllers.
			t.Errorf("the answer took %v", took)
		}
		heal()
	})
}

func TestARepeatedSkipKeepsItsOldOffsetsWhileMessagesArrive(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.fill(0, "a b c")
		b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		skip := &header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1}
		b.client.ok(code.InvokeBrokerToResetOffset, skip, nil)
		b.fill(0, "d")
		b.client.changes(code.InvokeBrokerToResetOffset, skip, nil, "[{queue 0 3 4}]")
		b.client.undo(false)
		check.Equal(t, "offset", b.client.startOffset("G", "T", 0), 1)
		check.Equal(t, "missed", b.client.missed(), "")
	})
}

func TestHistoryHasAChangeWhoseEventTheMasterCouldNotStore(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		crashed := make(chan struct{})
		g.master.meta.Subscribe(meta.Listener{TopicDeleted: func(string) { <-crashed }})
		go func() {
			deletion := &header.DeleteTopicRequest{Topic: "T"}
			_, _ = g.other.Broker.client.Call(t.Context(), g.master.Addr(), code.DeleteTopicInBroker, deletion, nil)
		}()
		time.Sleep(time.Second)
		ofTopic := adminext.HistoryQuery{Subject: "Topic:T"}
		check.Equal(t, "events while the request runs", len(g.master.client.events(ofTopic)), 1)
		heal := g.master.cutOff(g.follower.Addr(), g.other.Addr(), g.controller)
		g.other.until("there is a new master", func() bool {
			return g.other.journal.Accepting() != nil || g.follower.journal.Accepting() != nil
		})
		e := g.other.client.events(ofTopic)[0]
		close(crashed)
		heal()
		check.Equal(t, "the newest event", fmt.Sprint(e.Request, " ", e.Action), "DELETE_TOPIC_IN_BROKER unconfirmed")
	})
}

func TestHistoryHasTheChangesOfAReplicaThatRestartsWithoutAMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.awaitWhole()
		g.replica.stop()
		g.master.awaitGuarantee("the master alone", true)
		g.master.stop()
		g.replica.start()
		g.replica.setKeys("deleteFileBatchMax=4")
		g.replica.stop()
		g.master.start()
		g.replica.start()
		g.master.awaitChange("[{deleteFileBatchMax 10 4}]")
		time.Sleep(time.Minute)
		check.Equal(t, "events", len(g.master.client.events(adminext.HistoryQuery{})), 1)
	})
}
