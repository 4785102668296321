package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

const topicT, groupG = adminext.TopicSubject + "T", adminext.GroupSubject + "G"

func (p *peer) deletions(subject string) []adminext.Deletion {
	p.b.t.Helper()
	reply := p.ok(code.ListDeletions, nil, &adminext.DeletionQuery{Subject: subject})
	return decode[adminext.Deletions](p.b.t, reply.Body).Deletions
}

func restorationOf(d adminext.Deletion) *adminext.Restoration {
	return &adminext.Restoration{Subject: d.Subject, ID: d.ID}
}

// restore undoes a deletion of a subject. The newest has the number 0.
func (p *peer) restore(subject string, number int) (d adminext.Deletion) {
	p.b.t.Helper()
	u := restorationOf(p.deletions(subject)[number])
	for d.State != adminext.Restored {
		d = decode[adminext.Deletion](p.b.t, p.ok(code.UndoDeletion, nil, u).Body)
	}
	return d
}

func (p *peer) dropTopic(name string) {
	p.b.t.Helper()
	p.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: name}, nil)
}

func (p *peer) dropGroup(withOffsets bool) {
	p.b.t.Helper()
	p.ok(code.DeleteSubscriptionGroup, rawHeader{"groupName": "G", "cleanOffset": fmt.Sprint(withOffsets)}, nil)
}

// bodiesFrom returns what a group gets from an offset of the first queue of T on, or the code of the answer
// and the offset at which it must go on.
func (p *peer) bodiesFrom(group string, offset int64) string {
	p.b.t.Helper()
	reply := p.call(code.PullMessage, pullRequest(group, "T", 0, offset), nil)
	if next, _ := reply.Ext("nextBeginOffset"); reply.Err() != nil {
		return strings.TrimSpace(fmt.Sprint(code.Response(reply.Code), " ", next))
	}
	return strings.Join(bodies(p.records(reply.Body)), " ")
}

func TestDeletedTopicComesBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		b.client.ok(code.UpdateAndCreateTopic, topicOf("T", 2, "+reserve.time=5"), nil)
		b.fill(0, "a b c", message.PropKeys, "key")
		b.commitOffset("Pullers", "T", 0, 2)
		b.ack(b.pop("a b c")[0])
		last := b.last("T", 0)
		b.client.dropTopic("T")
		b.client.dropTopic("T")
		b.restart()
		b.equal("a pull of the deleted topic", b.client.bodiesFrom("Pullers", 0), "TOPIC_NOT_EXIST")
		list := b.client.deletions(adminext.TopicSubject)
		b.equal("deletions", fmt.Sprint(len(list), list[0].Messages, list[0].Offsets), "1 3 2")
		b.equal("its end", list[0].UntilMs-list[0].TimeMs, (72 * time.Hour).Milliseconds())

		b.equal("restored messages", b.client.restore(topicT, 0).RestoredMessages, int64(3))
		b.equal("a repetition", b.client.restore(topicT, 0).RestoredMessages, int64(3))
		b.equal("the attribute", b.meta.Topic("T").Attributes["reserve.time"], "5")
		b.equal("the offset", b.offset("Pullers", "T", 0), int64(2))
		again := b.last("T", 0)
		b.equal("the last record", string(again.Bytes()), string(last.Bytes()))
		b.client.ok(code.QueryMessage,
			&header.QueryMessageRequest{Topic: "T", Key: "key", MaxNum: 8, EndTimestamp: 1 << 50}, nil)
		b.fill(0, "d")
		b.equal("a consumer that has kept its offset", b.client.bodiesFrom("Pullers", 2), "c d")
		b.pop("d")
		b.equal("the history", b.client.events(adminext.HistoryQuery{Subject: topicT})[0].Request, "UNDO_DELETION")
	})
}

func TestRestorationOverwritesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c")
		b.commitOffset("G", "T", 0, 1)
		b.client.dropTopic("T")
		b.putTopic("T", "")
		b.fill(0, "x y")
		d := b.client.deletions(topicT)[0]
		b.equal("the obstacle", fmt.Sprint(d.InUse, " ", d.Obstacle), "true the topic T exists again")
		b.client.refused(code.UndoDeletion, nil, restorationOf(d), code.SystemError, "exists again")
		b.equal("the new topic", b.client.bodiesFrom("G", 0), "x y")

		b.client.dropTopic("T")
		b.client.restore(topicT, 1)
		b.equal("a consumer with an offset of the second topic", b.client.bodiesFrom("G", 2), "PULL_OFFSET_MOVED 1")
		b.equal("both topics", b.client.bodiesFrom("G", 1), "b c x y")
		b.equal("the second deletion", b.client.deletions(topicT)[0].State, adminext.Restored)
		b.client.refused(code.UndoDeletion, nil, &adminext.Restoration{Subject: topicT, ID: "0"},
			code.InvalidParameter, "no deletion")
		b.client.refused(code.UndoDeletion, nil, &adminext.Restoration{ID: d.ID}, code.InvalidParameter, "no deletion")
	})
}

func TestInterruptedRestorationKeepsItsName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b")
		b.client.dropTopic("T")
		interrupt := func() { check.NoError(t, b.commit(state.RestoredPut("T", state.LogRanges{{To: 1}}))) }
		interrupt()
		b.client.refused(code.UpdateAndCreateTopic, newTopic("T", 1), nil, code.SystemBusy, "is being restored")
		b.client.dropTopic("T")
		b.putTopic("T", "")
		b.client.dropTopic("T")
		interrupt()
		b.client.restore(topicT, 1)
		b.equal("the messages", b.client.bodiesFrom("Other", 0), "a b")
	})
}

func TestEveryAcknowledgedSendOutlastsTheDeletion(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "autoCreateTopicEnable", "false")
	var senders sync.WaitGroup
	acked := make([]int64, 4)
	for i := range acked {
		sender := b.connect()
		senders.Go(func() {
			for sender.call(code.SendMessage, rawHeader{"topic": "T", "queueId": "0", "producerGroup": "p",
				"defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "sysFlag": "0", "bornTimestamp": "1",
				"flag": "0",
			}, "text").Err() == nil {
				acked[i]++
			}
		})
	}
	b.until("messages arrive", func() bool { _, end := b.offsets.Bounds("T", 0); return end > 100 })
	check.NoError(t, b.meta.DeleteTopic("T", meta.ThisGroup))
	senders.Wait()
	b.equal("restored messages", b.client.restore(topicT, 0).RestoredMessages, acked[0]+acked[1]+acked[2]+acked[3])
}

func TestEmptiedTopicComesBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c")
		b.commitOffset("G", "T", 0, 1)
		b.commitOffset("Away", "T", 0, 2)
		b.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil)
		b.fill(0, "d")
		b.commitOffset("G", "T", 0, 4)
		b.client.dropTopic("T")
		b.client.refused(code.UndoDeletion, nil, restorationOf(b.client.deletions(topicT)[1]),
			code.SystemError, "restore that deletion first")
		b.client.restore(topicT, 0)
		b.equal("restored messages", b.client.restore(topicT, 1).RestoredMessages, int64(3))
		b.equal("a consumer that has moved on", b.client.bodiesFrom("G", 4), "PULL_OFFSET_MOVED 1")
		b.equal("its messages", b.client.bodiesFrom("G", 1), "b c d")
		b.equal("a consumer that was away", b.client.bodiesFrom("Away", 2), "c d")
		b.equal("missed messages", len(b.account.Missed(adminext.MissQuery{})), 0)
	})
}

func TestCompactedTopicComesBackCompacted(t *testing.T) {
	for _, rc := range []code.Request{code.DeleteTopicInBroker, code.EmptyTopic} {
		eachInVirtualTime(t, func(t *testing.T) {
			b := popBroker{testBroker: startBroker(t, map[string]string{"compactionScheduleInternal": "1000"})}
			b.putTopic("T", "+cleanup.policy=COMPACTION")
			b.fill(0, "old new", message.PropKeys, "one")
			b.fill(0, "other", message.PropKeys, "two")
			b.until("the topic is compacted", func() bool { return b.client.bodiesFrom("G", 0) == "new other" })
			b.client.ok(rc, &header.DeleteTopicRequest{Topic: "T"}, nil)
			b.client.restore(topicT, 0)
			time.Sleep(10 * time.Second)
			b.equal("the survivors", b.client.bodiesFrom("Other", 0), "new other")
		})
	}
}

func TestDeletedGroupComesBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putTopic("U", "")
		group := meta.DefaultGroup("G")
		group.RetryMaxTimes = 3
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, group)
		b.fill(0, "done retried leased")
		b.client.send("U", 0, "first")
		b.commitOffset("G", "U", 0, 1)
		popped := b.pop("done retried leased")
		b.ack(popped[0])
		b.change(popped[1], 0)
		b.until("the retry is stored", func() bool { return b.store.Queues.Get("%RETRY%G_T", 0) != nil })
		b.client.dropGroup(false)
		b.client.dropGroup(true)
		b.client.dropTopic("U")
		b.putTopic("U", "")
		list := b.client.deletions(groupG)
		b.equal("deletions", len(list), 1)
		b.equal("the loss", strings.HasPrefix(list[0].Losses[0], "The offsets in U do not come back"), true)

		b.client.restore(groupG, 0)
		b.equal("the configuration", b.meta.Group("G").RetryMaxTimes, int32(3))
		_, stale := b.store.State.Offset("G", "U", 0)
		b.equal("an offset in the new topic U", stale, false)
		b.skip(2 * popInvisible)
		got := b.client.records(b.client.ok(code.PopMessage, popHeader(), nil).Body)
		b.equal("the messages that were not acknowledged", fmt.Sprint(sorted(bodies(got))), "[leased retried]")

		b.client.dropGroup(true)
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		b.client.refused(code.UndoDeletion, nil, restorationOf(b.client.deletions(groupG)[0]),
			code.SystemError, "the consumer group G exists again")
	})
}

func TestOffsetsComeBackIfTheGroupIsRestoredBeforeItsTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		b.fill(0, "a b c")
		b.commitOffset("G", "T", 0, 2)
		b.client.dropGroup(true)
		b.client.dropTopic("T")
		b.client.restore(groupG, 0)
		b.restart()
		b.client.restore(adminext.TopicSubject+"T", 0)
		offset, _ := b.store.State.Offset("G", "T", 0)
		b.equal("the offset", offset, int64(2))
	})
}

func TestAdoptedDeletionComesBackOnEachGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		groups := []*testBroker{c.add("a"), c.add("b")}
		for _, b := range groups {
			b.putTopic("T", "")
			b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
			popBroker{testBroker: b}.fill(0, "one two")
			b.commitOffset("G", "T", 0, 1)
		}
		time.Sleep(time.Second)
		deletion := forCluster(rawHeader{"groupName": "G", "cleanOffset": "true"})
		groups[0].client.ok(code.DeleteSubscriptionGroup, deletion, nil)
		time.Sleep(time.Second)
		groups[0].purgeTopic("T")
		time.Sleep(time.Second)
		check.Equal(t, "the log of the adopted deletion", groups[1].store.Removals.Counts()[1].What, "topic")
		for _, subject := range []string{topicT, groupG} {
			for _, b := range groups {
				b.client.restore(subject, 0)
				time.Sleep(time.Second)
			}
		}
		for _, b := range groups {
			check.Equal(t, "the messages", b.client.bodiesFrom("G", b.offset("G", "T", 0)), "two")
			check.Equal(t, "conflicts", b.conflicts(), "")
		}
	})
}

func TestRestoredTopicReachesEveryReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := newColdGroup(t)
		first := g.join()
		g.join()
		first.putTopic("T", "")
		first.fill(0, "a b")
		first.client.dropTopic("T")
		second := popBroker{testBroker: g.kill(first.testBroker)}
		second.client.restore(topicT, 0)
		g.join()
		third := popBroker{testBroker: g.kill(second.testBroker)}
		third.fill(0, "c")
		third.equal("the messages", third.client.bodiesFrom("G", 0), "a b c")
	})
}

func TestDeletionIsForgottenWithItsSegment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1, "fileReservedTime", "0")
		b.fill(0, "a")
		b.client.dropTopic("T")
		for b.store.Log.End() < b.store.Log.SegmentSize() {
			b.client.send("U", 0, strings.Repeat("x", 1<<19))
		}
		check.NoError(t, b.store.Clean(true))
		b.until("no deletion is kept", func() bool { return len(b.store.State.Kept("")) == 0 })
	})
}

func TestRestorationNeedsTheRightToDelete(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, withInner(nil))
		root := b.operator()
		for _, name := range []string{"T", "Theirs"} {
			b.putTopic(name, "")
			root.dropTopic(name)
		}
		root.ok(code.AuthCreateUser, rawHeader{"username": "u"},
			body.UserInfo{Username: "u", Password: "u-password", UserType: "Normal"})
		allow := func(action string) {
			root.ok(code.AuthUpdateACL, rawHeader{"subject": "User:u"}, `{"subject":"User:u","policies":[{`+
				`"policyType":"Custom","entries":[{"resource":"Topic:T","actions":["`+action+`"],`+
				`"decision":"Allow"}]}]}`)
		}
		allow("Get")
		user := b.login("u")
		list := user.deletions("")
		check.Equal(t, "the visible deletions", fmt.Sprint(len(list), " ", list[0].Subject), "1 "+topicT)
		user.refused(code.UndoDeletion, nil, restorationOf(list[0]), code.NoPermission, "")
		allow("Delete")
		b.login("u").restore(topicT, 0)
	})
}

func TestConsumerThatOutlivesItsTopicSkipsNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		m := popBroker{testBroker: g.master}
		m.putTopic("T", "")
		m.fill(0, "a b")
		m.commitOffset("G", "T", 0, 1)
		m.commitOffset("Fresh", "T", 0, 2)
		m.equal("a group that commits nothing", m.client.bodiesFrom("Silent", 0), "a b")
		for range 2 {
			m.client.dropTopic("T")
			m.client.dropTopic("T")
			m.putTopic("T", "")
		}
		m.fill(0, "x y z")
		m.commitOffset("G", "T", 0, 2)
		m.stop()
		g.replica.awaitMastership()
		p := g.replica.client
		for _, group := range []string{"G", "Silent"} {
			m.equal("a pull at the old offset", p.bodiesFrom(group, 2), "PULL_OFFSET_MOVED 0")
			m.equal("its repetition", p.bodiesFrom(group, 2), "PULL_OFFSET_MOVED 0")
		}
		g.replica.until("the old offset is gone", func() bool { return g.replica.offset("G", "T", 0) == 0 })
		for _, group := range []string{"G", "Silent", "Fresh"} {
			m.equal("a pull at the start", p.bodiesFrom(group, 0), "x y z")
			m.equal("the same offset in the new topic", p.bodiesFrom(group, 2), "z")
		}
		m.equal("a group that did not exist at the deletion", p.bodiesFrom("New", 2), "z")
	})
}

func (p *peer) broadcaster(id string) *peer {
	p.ok(code.HeartBeat, nil, body.HeartbeatData{ClientID: id, ConsumerDataSet: []body.ConsumerData{{
		GroupName: "G", ConsumeType: body.ConsumePassively, MessageModel: body.Broadcasting,
		SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*"}},
	}}})
	return p
}

func TestBroadcastConsumersThatOutliveTheirTopicSkipNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b")
		readers := []*peer{b.connect().broadcaster("0"), b.connect().broadcaster("1")}
		for _, p := range readers {
			b.equal("the first topic", p.bodiesFrom("G", 0), "a b")
		}
		b.client.dropTopic("T")
		b.putTopic("T", "")
		b.fill(0, "x y z")
		for _, p := range readers {
			b.equal("a pull at the old offset", p.bodiesFrom("G", 2), "PULL_OFFSET_MOVED 0")
			b.equal("the second topic", p.bodiesFrom("G", 0), "x y z")
		}
	})
}

func TestBroadcastConsumerAtAFollowerSkipsNothingOfARecreatedTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		recreate := func(bodies ...string) {
			g.master.client.dropTopic("T")
			g.master.putTopic("T", "")
			for _, text := range bodies {
				g.master.client.send("T", 0, text)
			}
			time.Sleep(time.Second)
		}
		g.master.putGroupAt("G", "T", 0)
		recreate("a", "b")
		early, late := g.other.connect().broadcaster("early"), g.other.connect().broadcaster("late")
		check.Equal(t, "the first topic", late.bodiesFrom("G", 0), "a b") // The master serves this pull.
		time.Sleep(time.Second)
		check.Equal(t, "the first topic", early.bodiesFrom("G", 0), "a b")
		time.Sleep(3 * time.Second)
		recreate("x", "y", "z")
		check.Equal(t, "another member", early.bodiesFrom("G", 0), "x y z")
		time.Sleep(time.Second)
		check.Equal(t, "it is not sent back", early.bodiesFrom("G", 2), "z")
		check.Equal(t, "a pull at the old offset", late.bodiesFrom("G", 2), "PULL_OFFSET_MOVED 0")
		check.Equal(t, "the second topic", late.bodiesFrom("G", 0), "x y z")
	})
}
