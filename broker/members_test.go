package broker

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// pushBeat is the heartbeat of a push consumer of G. It takes topics and their tags in turn.
func pushBeat(id string, subscriptions ...string) *body.HeartbeatData {
	d := consumerBeat(id, "G", "%RETRY%G")
	for i := 0; i < len(subscriptions); i += 2 {
		group := &d.ConsumerDataSet[0]
		group.SubscriptionDataSet = append(group.SubscriptionDataSet, body.SubscriptionData{
			Topic: subscriptions[i], SubString: subscriptions[i+1], ExpressionType: session.TypeTag, SubVersion: 1,
		})
	}
	return d
}

// member returns a connection that has joined G.
func (b *testBroker) member(id string, subscriptions ...string) *peer {
	p := b.connect()
	p.beat(pushBeat(id, subscriptions...))
	return p
}

func (p *peer) leaveG(id string) {
	p.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: id, ConsumerGroup: "G"}, nil)
}

// pullAsMember describes the answer to a pull of queue 0 that relies on the heartbeats.
func (p *peer) pullAsMember(topic string, offset int64) string {
	h := pullRequest("G", topic, 0, offset)
	h.SysFlag, h.Subscription, h.SubVersion = h.SysFlag&^rocketmq.PullSubscription, "", 1
	reply := p.call(code.PullMessage, h, nil)
	var answer header.PullMessageResponse
	if code.Response(reply.Code) == code.SubscriptionNotLatest || reply.Decode(&answer) != nil {
		return "waits"
	}
	return fmt.Sprint(bodies(p.records(reply.Body)), answer.NextBeginOffset)
}

// lockInG asks for queues of t, and returns those that the client holds then.
func (p *peer) lockInG(client string, ids ...int32) (got []int32) {
	request := &body.LockBatchRequestBody{ClientID: client, ConsumerGroup: "G", MqSet: lockQueues(ids...)}
	reply := p.ok(code.LockBatchMQ, nil, request)
	for _, mq := range decode[body.LockBatchResponseBody](p.b.t, reply.Body).LockOKMQSet {
		got = append(got, mq.QueueID)
	}
	return got
}

func (p *peer) sendTagged(tags string) {
	for _, tag := range strings.Fields(tags) {
		p.send("T", 0, tag, message.PropTags, tag, message.PropKeys, tag)
	}
}

func TestNarrowerMemberLeavesItsQueuesToAWiderOne(t *testing.T) {
	for _, oldJoinsLast := range []bool{false, true} {
		t.Run(fmt.Sprint("oldJoinsLast=", oldJoinsLast), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.sendTagged("paid refunded paid")
				old, wide := b.member("old", "T", "paid"), b.member("wide", "T", "paid || refunded")
				if oldJoinsLast {
					later := pushBeat("old", "T", "paid")
					later.ConsumerDataSet[0].SubscriptionDataSet[1].SubVersion = 2
					old.beat(later)
				}
				check.Equal(t, "lists", fmt.Sprint(old.list("G"), wide.list("G"), b.client.list("G")),
					"[wide] [wide] [wide]")
				check.Equal(t, "the wider member", wide.pullAsMember("T", 0), "[paid refunded paid] 3")
				check.Equal(t, "the narrower member", old.pullAsMember("T", 0), "[paid] 1")
				check.Equal(t, "at the refund", old.pullAsMember("T", 1), "waits")
				check.Equal(t, "alerts", b.client.conditions(), "CastorSubscriptionsDiffer G T\n\"old\"")

				wide.leaveG("wide")
				check.Equal(t, "the list without the wider member", fmt.Sprint(old.list("G")), "[old]")
				check.Equal(t, "alone", old.pullAsMember("T", 1), "[paid] 3")
				check.Equal(t, "missed", b.client.missed(), "")
			})
		})
	}
}

func TestWiderMemberIsAwaitedAfterItsConnectionIsLost(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.sendTagged("refunded paid")
				old, wide := b.member("old", "T", "paid"), b.member("wide", "T", "paid || refunded")
				time.Sleep(time.Second)
				if restart {
					b.restart()
					old = b.member("old", "T", "paid")
				} else {
					wide.Close()
				}
				time.Sleep(34 * time.Second)
				old.beat(pushBeat("old", "T", "paid"))
				check.Equal(t, "the list meanwhile", fmt.Sprint(old.list("G")), "[old]")
				check.Equal(t, "while its heartbeat may come", old.pullAsMember("T", 0), "waits")
				time.Sleep(2 * time.Second)
				check.Equal(t, "later", fmt.Sprint(old.list("G"), old.pullAsMember("T", 0)), "[old][paid] 2")
			})
		})
	}
}

func TestPopBeforeAnyHeartbeatLeavesMessagesToTheWiderMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.member("old", "T", "paid")
		b.member("wide", "T", "paid||refunded")
		time.Sleep(time.Second)
		b.restart()
		b.client.sendTagged("refunded paid")
		for range 2 { // The first pop must not end the note of the wider filter.
			reply := b.client.call(code.PopMessage, popHeader(popWhere("TAG", "paid")), nil)
			check.Equal(t, "bytes for the narrower member", len(reply.Body), 0)
			time.Sleep(time.Second)
		}
		wide := b.member("wide", "T", "paid||refunded")
		request := popHeader(popWhere("TAG", "paid||refunded"), popAtMost(1))
		b.expectPopped("refunded", wide.call(code.PopMessage, request, nil))
	})
}

func TestWiderSQLExpressionGetsTheQueues(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{"enablePropertyFilter": "true"})
		member := func(id, expression string) *peer {
			p, d := b.connect(), pushBeat(id, "T", expression)
			d.ConsumerDataSet[0].SubscriptionDataSet[1].ExpressionType = session.TypeSQL
			p.beat(d)
			return p
		}
		b.client.sendTagged("paid")
		b.client.send("T", 0, "odd", message.PropTags, "paid", "n", "no number")
		old, wide := member("old", "TAGS = 'paid'"), member("wide", "n > 5 OR TAGS = 'paid'")
		check.Equal(t, "lists", fmt.Sprint(old.list("G"), wide.list("G")), "[wide] [wide]")
		check.Equal(t, "pull", wide.pullAsMember("T", 0), "[paid] 2")
		check.Equal(t, "where the evaluation fails", b.client.missed(), "G T 0 1-2 1 member-filter")
	})
}

func TestVIPConnectionStandsForTheOnlyMemberOnItsHost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		connectFrom := func(host string) *peer {
			p := b.connect()
			plain := conf.TLS{TLSServerMode: "disabled"}
			tls := check.Must(remoting.NewTLS(plain, vfs.OS{}, clock.Real{}, zap.NewNop()))
			tls.UseNetwork(networkOf(t).Endpoint(netip.MustParseAddr(host)))
			p.Client = tls.NewClient(p)
			t.Cleanup(p.Close)
			return p
		}
		connectFrom("10.0.0.1").beat(pushBeat("a", "A", "*"))
		connectFrom("10.0.0.2").beat(pushBeat("b", "B", "*"))
		vip := connectFrom("10.0.0.1")
		check.Equal(t, "lists", fmt.Sprint(vip.list("G"), b.client.list("G")), "[a] [a b]")
		connectFrom("10.0.0.1").beat(pushBeat("c", "C", "*"))
		check.Equal(t, "with two on its host", fmt.Sprint(vip.list("G")), "[a b c]")
	})
}

func TestMembersWithOtherTopicsAreNotToldOfEachOther(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		a1, a2, other := b.member("a1", "A", "*"), b.member("a2", "A", "*"), b.member("b", "B", "*")
		check.Equal(t, "lists", fmt.Sprint(a1.list("G"), a2.list("G"), other.list("G")), "[a1 a2] [a1 a2] [b]")

		// Both parties read the retry topic, and each waits until the other has committed its retries.
		for _, topic := range []string{"A", "B", "A"} {
			b.client.send("%RETRY%G", 0, topic, message.PropRetryTopic, topic)
		}
		commit := func(p *peer, offset int64) {
			h := commitOf(offset)
			h.Topic = "%RETRY%G"
			p.ok(code.UpdateConsumerOffset, h, nil)
		}
		check.Equal(t, "A's retries", a1.pullAsMember("%RETRY%G", 0), "[A] 1")
		check.Equal(t, "B before A's commit", other.pullAsMember("%RETRY%G", 0), "waits")
		commit(a1, 1)
		commit(other, 0)
		check.Equal(t, "B after it", other.pullAsMember("%RETRY%G", 0), "[B] 2")
		commit(other, 2)
		check.Equal(t, "A again", a1.pullAsMember("%RETRY%G", 1), "[A] 3")

		bridge := b.member("c", "A", "x", "B", "x", "C", "*")
		check.Equal(t, "with a member of both", fmt.Sprint(a1.list("G"), bridge.list("G")), "[a1 a2 b c] [a1 a2 b c]")
	})
}

func TestMessageThatAnotherMemberWantsIsCounted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.sendTagged("a b c b") // The topic has one message already.
		g.master.member("b", "T", "b")
		g.follower.member("b", "T", "b")
		g.master.member("a", "T", "a")
		time.Sleep(time.Second)
		check.Equal(t, "through a follower", g.follower.member("a", "T", "a").pullAsMember("T", 0), "[a] 5")
		check.Equal(t, "missed", g.master.client.missed(), "G T 0 2-3 1 member-filter; G T 0 4-5 1 member-filter")
	})
}

func TestPopOfAMessageThatAnotherMemberWantsIsCounted(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	a, _ := b.member("a", "T", "a"), b.member("b", "T", "b")
	b.client.sendTagged("b c a")
	b.expectPopped("a", a.call(code.PopMessage, popHeader(popWhere("TAG", "a")), nil))
	check.Equal(t, "missed", b.client.missed(), "G T 0 0-1 1 member-filter")
	b.client.awaitState("b", "T stored [G missed(member-filter)]")
}

func TestAttributeRestoresOneListForAll(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.putGroup("G", func(g *body.SubscriptionGroupConfig) {
		g.Attributes = map[string]string{meta.MemberProtectionAttribute: "false"}
	})
	b.client.sendTagged("refunded")
	old, _ := b.member("old", "T", "paid"), b.member("wide", "T", "*")
	check.Equal(t, "list", fmt.Sprint(old.list("G")), "[old wide]")
	check.Equal(t, "pull", old.pullAsMember("T", 0), "[] 1")
	check.Equal(t, "missed", b.client.missed(), "G T 0 0-1 1 member-filter")
}

// process returns a member with the id "twin" that tells the broker when it was started.
func (b *testBroker) process(startMs int64, strategy string) *peer {
	p := b.connect()
	p.runningInfo.Store(&body.ConsumerRunningInfo{Properties: map[string]string{
		"PROP_CONSUMER_START_TIMESTAMP": fmt.Sprint(startMs), "allocateMessageQueueStrategy": strategy,
	}})
	p.beat(pushBeat("twin", "T", "*"))
	time.Sleep(time.Second)
	return p
}

const averagely = "org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely@1f"

func TestTwinsDivideTheQueuesOnEveryReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("t", 2), nil)
		// The replicas see them arrive in different orders.
		older, younger := g.master.process(100, averagely), g.master.process(200, averagely)
		farYounger, farOlder := g.follower.process(200, averagely), g.follower.process(100, averagely)
		third := g.master.member("z", "T", "*")
		check.Equal(t, "lists", fmt.Sprint(older.list("G"), younger.list("G"), third.list("G")),
			"[twin twin~ z] [twi twin z] [twin twin z]")
		check.Equal(t, "forwarded", fmt.Sprint(farOlder.list("G"), farYounger.list("G")), "[twin twin~ z] [twi twin z]")
		if got := g.master.client.conditions(); !strings.Contains(got, "CastorClientIDShared G twin\n") ||
			strings.Count(got, ":") != 2 {
			t.Errorf("the alert lacks an address: %s", got)
		}

		check.Equal(t, "locks", fmt.Sprint(older.lockInG("twin", 0), younger.lockInG("twin", 0, 1)), "[0] [1]")
		check.Equal(t, "forwarded locks",
			fmt.Sprint(farOlder.lockInG("twin", 0, 1), farYounger.lockInG("twin", 0, 1)), "[0] [1]")
		older.Close()
		time.Sleep(time.Second)
		check.Equal(t, "the survivor", fmt.Sprint(younger.list("G"), younger.lockInG("twin", 1)), "[twin z] [1]")
	})
}

// After a failover, clients reach the new master over new connections, too.
func TestTwinsKeepTheirQueuesWhileOneReconnects(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		older, younger := b.process(100, averagely), b.process(200, averagely)
		again := b.connect()
		check.Equal(t, "before its heartbeat", fmt.Sprint(again.list("G")), "[]")
		time.Sleep(20 * time.Second)

		again.runningInfo.Store(younger.runningInfo.Load())
		again.infoDelay.Store(int64(time.Second))
		older.infoDelay.Store(int64(time.Second))
		again.beat(pushBeat("twin", "T", "*"))
		time.Sleep(time.Second / 2)
		check.Equal(t, "before the answers",
			fmt.Sprint(older.list("G"), younger.list("G"), again.list("G")), "[twin twin~] [twi twin] []")
		time.Sleep(time.Second)
		check.Equal(t, "then", fmt.Sprint(older.list("G"), again.list("G")), "[twin twin~] [twi twin]")

		apache := b.connect()
		apache.Represent(remoting.Origin{Language: code.Go, Version: 317})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		reply, _ := check.Must(apache.Conn(ctx, b.Addr())).Call(ctx, code.GetConsumerListByGroup,
			&header.GetConsumerListByGroupRequest{ConsumerGroup: "G"}, nil)
		check.Equal(t, "the Go client has no answer", reply == nil && ctx.Err() != nil, true)

		vip := b.connect()
		for range 2 {
			check.Equal(t, "while a heartbeat may come", fmt.Sprint(vip.list("G")), "[]")
			time.Sleep(20 * time.Second)
		}
		check.Equal(t, "a connection that sends no heartbeats", fmt.Sprint(vip.list("G")), "[twin]")
	})
}

// Behind groupAddress, a consumer also sends heartbeats to its replica's own address.
func TestConsumerWithTwoConnectionsIsListedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		listed := func() int {
			h := &header.GetConsumerConnectionListRequest{ConsumerGroup: "G"}
			reply := b.client.ok(code.GetConsumerConnectionList, h, nil)
			return len(decode[body.ConsumerConnection](t, reply.Body).ConnectionSet)
		}
		b.process(100, averagely)
		b.process(100, averagely)
		check.Equal(t, "one process", listed(), 1)
		b.process(200, averagely)
		check.Equal(t, "with its twin", listed(), 2)
	})
}

func TestYoungerTwinStandsByUnderAnUnknownStrategy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		younger, older := b.process(200, ""), b.process(100, "")
		check.Equal(t, "lists", fmt.Sprint(older.list("G"), younger.list("G")), "[twin] [twin~]")
	})
}

func TestClientThatReconnectsIsNoTwin(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		b.client.ok(code.UpdateAndCreateTopic, newTopic("t", 2), nil)
		first := b.process(100, averagely)
		first.lockInG("twin", 0)
		again := b.process(100, averagely)
		check.Equal(t, "a second connection", fmt.Sprint(again.list("G"), again.lockInG("twin", 0)), "[twin] [0]")

		first.runningInfo.Store(nil) // Its host is lost, and the connections stay open.
		again.runningInfo.Store(nil)
		restarted := b.process(300, averagely)
		check.Equal(t, "a new process", fmt.Sprint(restarted.list("G"), restarted.lockInG("twin", 0)), "[twin] [0]")
		check.Equal(t, "alerts", b.client.conditions(), "")
	})
}

func TestLockOfAKilledMemberComesFreeWhenItCannotBeTrusted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		b.client.ok(code.UpdateAndCreateTopic, newTopic("t", 2), nil)
		killed, silent, next := b.member("killed", "T", "*"), b.member("silent", "T", "*"), b.member("next", "T", "*")
		killed.lockInG("killed", 0)
		silent.lockInG("silent", 1)
		time.Sleep(10 * time.Second)
		killed.lockInG("killed", 0) // This grant writes no record.
		granted := time.Now()
		killed.Close()
		time.Sleep(29 * time.Second)
		check.Equal(t, "while it may be trusted", len(next.lockInG("next", 0, 1)), 0)
		for len(next.pushed) > 0 {
			<-next.pushed
		}
		next.notified("G")
		check.Equal(t, "seconds until the group is told", time.Since(granted).Round(time.Second), 31*time.Second)
		check.Equal(t, "then", fmt.Sprint(next.lockInG("next", 0, 1)), "[0]")
	})
}

func TestLockMaxLiveTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{"lockMaxLiveTime": "35000"})
		b.client.ok(code.UpdateAndCreateTopic, newTopic("t", 2), nil)
		b.client.lockInG("first", 0)
		time.Sleep(34 * time.Second)
		check.Equal(t, "before its end", len(b.client.lockInG("second", 0)), 0)
		time.Sleep(2 * time.Second)
		check.Equal(t, "after it", len(b.client.lockInG("second", 0)), 1)
	})
}

func TestNoLockIsGrantedThatIsNotReplicated(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("t", 2), nil)
		check.Equal(t, "with replicas", len(g.master.client.lockInG("c", 0)), 1)
		g.follower.stop()
		g.other.stop()
		g.master.until("the master keeps progress aside", g.master.journal.Forked)
		request := &body.LockBatchRequestBody{ConsumerGroup: "G", ClientID: "c", MqSet: lockQueues(1)}
		g.master.client.refused(code.LockBatchMQ, nil, request, code.SystemError, "lockInStrictMode")
	})
}

func TestGroupThatPopsAFIFOTopicWithoutOrderIsNamed(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	topic := newTopic("T", 1)
	topic.Attributes = "+message.type=FIFO"
	b.client.ok(code.UpdateAndCreateTopic, topic, nil)
	b.member("c", "T", "*")
	b.fill(0, "a b")
	b.pop("a", popAtMost(1))
	check.Equal(t, "without order", b.client.conditions(), "CastorOrderIgnored G T")
	b.putGroup("G", func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{"alerts.order": "false"} })
	check.Equal(t, "declined", b.client.conditions(), "")
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.pop("b", popOrdered("1"))
	check.Equal(t, "in order", b.client.conditions(), "")
}
