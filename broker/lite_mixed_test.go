package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func TestDeletedParentLeavesNoOrdinaryOffsetsInItsLiteTopics(t *testing.T) {
	b, c := startLite(t, nil)
	c.sendLite("a:0", "a:1")
	c.send("PP", 0, "x", rocketmq.PropLiteTopic, "a")
	b.commitOffset("puller", "%LMQ%$P$a", 0, 2)
	b.commitOffset("puller", "%LMQ%$PP$a", 0, 1)
	c.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "P"}, nil)
	check.Equal(t, "offsets", fmt.Sprint(b.store.State.OffsetsOfGroup("puller")), "[{puller %LMQ%$PP$a 0 1}]")
}

func TestTransactionsTimersAndDuplicatesInALiteTopic(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"recallMessageEnable": "true"})
	p, inA := b.client, []string{rocketmq.PropLiteTopic, "a"}
	p.createDedupTopic("T")
	committed, rolledBack := p.begin("committed", inA...), p.begin("rolledBack", inA...)
	for range 2 {
		p.send("T", 0, "once", append(inA, message.PropUniqueKey, "K")...)
	}
	timer := p.send("T", 0, "recalled", append(inA, message.PropTimerDelayMs, "3600000")...)
	b.restart()
	p = b.client
	p.ok(code.RecallMessage, rawHeader{"producerGroup": "P", "topic": "T", "recallHandle": timer.RecallHandle}, nil)
	p.ok(code.EndTransaction, rollbackOf(rolledBack), nil)
	for range 2 {
		p.ok(code.EndTransaction, committed, nil)
	}
	p.send("T", 0, "timer", append(inA, message.PropTimerDelayMs, "50")...)
	b.awaitLMQ("%LMQ%$T$a", "once@0 committed@1 timer@2")
}

func TestWaitingLitePopFollowsItsGroup(t *testing.T) {
	_, c := startLite(t, nil, "lite.sub.wildcard", "a*")
	c.control("COMPLETE_ADD")
	popped := c.waiting()
	c.liteGroup("G", "lite.sub.wildcard", "b*")
	c.sendLite("a:0", "b:0")
	check.Equal(t, "with a new pattern", popped(), "b:0")

	c.ack("b:0")
	popped = c.waiting()
	c.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "P"}, nil)
	c.liteParent()
	c.sendLite("b:again")
	c.control("COMPLETE_ADD")
	check.Equal(t, "with a new parent", popped(), "b:again")
}

func TestHiddenMessagesOfLiteTopicsAreNoLag(t *testing.T) {
	t.Parallel()
	clk := &skippingClock{}
	b := startBrokerAt(t, clk, map[string]string{"cleanResourceInterval": "100"})
	b.client.liteParent("+reserve.time=1")
	b.client.liteGroup("G")
	c := b.client.liteClient("G", "c")
	c.control("COMPLETE_ADD", "a", "b", "c")
	lags := func() string {
		sum := func(group, topic string) int64 {
			p := b.progress(group, topic)[0]
			_, next, inFlight := p.Unconsumed()
			return inFlight + p.End - next
		}
		return fmt.Sprint(sum("G", "P"), check.Must(b.lite.GroupInfo("G", "", 5)).TotalLagCount,
			check.Must(b.lite.GroupInfo("G", "a", 0)).TotalLagCount, sum("puller", "%LMQ%$P$a"))
	}
	c.sendLite("a:0", "a:1", "b:0")
	c.send("P", 1, "a:2", rocketmq.PropLiteTopic, "a")
	clk.wall.Store(int64(2 * time.Hour))
	c.sendLite("a:3", "c:0")
	b.until("the old ones are hidden", func() bool { return lags() == "2 2 1 1" })
	c.liteParent("+reserve.time=-1")
	b.until("they are back", func() bool { return lags() == "6 6 4 4" })
	c.ok(code.EmptyTopic, rawHeader{"topic": "P"}, nil)
	check.Equal(t, "emptied", lags(), "0 0 0 0")
	c.sendLite("a:4")
	check.Equal(t, "after a further message", lags(), "1 1 1 1")
	c.expect(32, "a:4")
}

func TestLiteTopicExpiresWhenItsOrdinaryConsumersHaveReadItAndAreIdle(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "liteTtlCheckInterval", "1", "minLiteTTl", "1")
	b.client.liteParent("+lite.topic.expiration=1")
	c := b.client
	c.sendLite("read:0", "behind:0", "pulling:0", "committing:0", "leased:0", "first:0")
	for _, name := range []string{"read", "behind", "pulling", "committing"} {
		b.commitOffset("puller", "%LMQ%$P$"+name, 0, 1)
	}
	b.commitOffset("slow", "%LMQ%$P$behind", 0, 0)
	b.pop("leased:0", popFrom("%LMQ%$P$leased"), func(h *header.PopMessageRequest) { h.InvisibleTime = 3_600_000 })
	b.awaitOffset("%LMQ%$P$leased", 1)
	c.liteGroup("L")
	lite := c.liteClient("L", "c")
	lite.control("COMPLETE_ADD", "first")
	lite.expect(1, "first:0")
	lite.ack("first:0")
	b.time.wall.Store(int64(2 * time.Minute))
	b.until("a pass has seen the offsets", func() bool { return b.lite.Totals().Expired == 1 })

	b.time.skipped.Add(int64(40 * time.Second))
	c.pull("puller", "%LMQ%$P$pulling", 0, 1)
	b.commitOffset("puller", "%LMQ%$P$committing", 0, 1)
	b.time.skipped.Add(int64(21 * time.Second))
	b.until("another has expired", func() bool { return b.lite.Totals().Queues < 5 })
	b.want("remaining", b.lite.Totals().Queues, 4)
	b.want("the offset", b.offset("puller", "%LMQ%$P$read", 0), int64(0))
	c.sendLite("read:again")
	b.want("pulled", c.pulled("puller", "%LMQ%$P$read"), "read:again")
}

func TestJavaSeesOnlyGroupsAndQueuesThatExist(t *testing.T) {
	b, c := startLite(t, nil)
	c.control("COMPLETE_ADD", "a")
	c.sendLite("a:0", "a:1", "a:2", "b:0")
	c.expect(2, "a:0 a:1")
	c.ack("a:0")
	check.NoError(t, b.journal.Active().Commit(state.OffsetPut("caches@broadcast", "P", 0, 1)))
	java := newClient(t, nil)
	java.Represent(remoting.Origin{Language: code.Java, Version: code.Current})
	ask := func(rc code.Request) []byte {
		return check.Must(java.Call(t.Context(), b.Addr(), rc, rawHeader{"consumerGroup": "G", "topic": "P"}, nil)).Body
	}
	check.Equal(t, "groups", fmt.Sprint(decode[body.GroupList](t, ask(code.QueryTopicConsumeByWho)).GroupList), "[G]")
	want := map[body.MessageQueue]body.OffsetWrapper{
		{Topic: "P", BrokerName: b.conf.Load().BrokerName}: {BrokerOffset: 2, PullOffset: 1},
	}
	check.Equal(t, "rows", fmt.Sprint(decode[body.ConsumeStats](t, ask(code.GetConsumeStats)).OffsetTable),
		fmt.Sprint(want))
}
