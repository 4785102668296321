package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

func TestDelayedMessages(t *testing.T) {
	t.Parallel()
	clk := clock.NewManual(time.UnixMilli(1_700_000_000_000))
	b := startBrokerAt(t, clk, nil)
	p := b.client
	p.send("t", 3, "later", message.PropDelay, "2", message.PropUniqueKey, "KEY", message.PropTags, "tag")
	p.send("t", 3, "sooner", message.PropDelay, "1")
	p.send("t", 3, "now")
	if diff := cmp.Diff([]string{"now"}, bodies(b.all("t", 3))); diff != "" {
		t.Fatal(diff)
	}
	clk.Advance(999 * time.Millisecond)
	if n := len(b.all("t", 3)); n != 1 {
		t.Fatalf("%d messages before the first is due", n)
	}
	clk.Advance(time.Millisecond)
	b.until("the first delayed message", func() bool { clk.Advance(0); return len(b.all("t", 3)) == 2 })
	for range 4 {
		clk.Advance(time.Second)
	}
	b.until("the second delayed message", func() bool { clk.Advance(time.Millisecond); return len(b.all("t", 3)) == 3 })
	if diff := cmp.Diff([]string{"now", "sooner", "later"}, bodies(b.all("t", 3))); diff != "" {
		t.Fatal(diff)
	}
	got := b.last("t", 3)
	props := got.Properties().Map()
	if props[message.PropDelay] != "2" || props[message.PropRealTopic] != "t" || props[message.PropRealQueueID] != "3" || props[message.PropTags] != "tag" || props[message.PropUniqueKey] != "KEY" {
		t.Errorf("%v", props)
	}
	b.until("the offsets of the levels, which follow the messages in the log", func() bool {
		return cmp.Equal(map[int32]int64{1: 1, 2: 1}, b.store.State.DelayOffsets())
	})
	b.restart()
	p = b.client
	p.send("t", 3, "after the restart", message.PropDelay, "1")
	b.until("delivered after the restart", func() bool { clk.Advance(100 * time.Millisecond); return len(b.all("t", 3)) == 4 })
	clk.Advance(10 * time.Second)
	p.send("t", 3, "barrier", message.PropDelay, "1")
	b.until("the barrier", func() bool {
		clk.Advance(100 * time.Millisecond)
		return string(func() []byte { v := b.last("t", 3); return v.Body() }()) == "barrier"
	})
	if diff := cmp.Diff([]string{"now", "sooner", "later", "after the restart", "barrier"}, bodies(b.all("t", 3))); diff != "" {
		t.Fatal(diff)
	}
}

// TestDelayWakesConsumer is about the machine's clock, and about a consumer that waits for the first message. How late a delivery
// may be is a matter of dueIn (TestDueIn).
func TestDelayWakesConsumer(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	for range 3 {
		b.client.send("t", 0, "x", message.PropDelay, "1")
	}
	h := *pullRequest("g", "t", 0, 0)
	h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|pullSuspend, 9000
	if got := b.client.records(b.client.ok(code.PullMessage, &h, nil).Body); len(got) == 0 {
		t.Error("the consumer was not woken")
	}
	b.until("all are delivered", func() bool { return len(b.all("t", 0)) == 3 })
	for i, v := range b.all("t", 0) {
		delayed := b.all(store.ScheduleTopic, 0)[i]
		if early := delayed.StoreTimestamp() + 1000 - v.StoreTimestamp(); early > 0 {
			t.Errorf("%d ms early", early)
		}
	}
}

func TestDelayedMessagesWithoutATarget(t *testing.T) {
	t.Parallel()
	clk := clock.NewManual(time.UnixMilli(1_700_000_000_000))
	b := startBrokerAt(t, clk, nil)
	p := b.client
	for _, topic := range []string{"gone", "t", "shrunk"} {
		p.send(topic, 3, topic, message.PropDelay, "1")
	}
	shrunk := *b.meta.Topic("shrunk")
	shrunk.ReadQueueNums, shrunk.WriteQueueNums = 2, 2
	check.NoError(t, b.commit(state.TopicDelete("gone"), state.TopicPut(&shrunk)))
	clk.Advance(time.Second)
	b.until("the messages behind it are delivered", func() bool {
		clk.Advance(time.Millisecond)
		return len(b.all("t", 3)) == 1 && len(b.all("shrunk", 1)) == 1
	})
	dropped := removal.Count{What: "delayed messages", Reason: removal.Command, N: 1}
	if b.store.Queues.Get("gone", 3) != nil || !slices.Contains(b.store.Removals.Counts(), dropped) {
		t.Error("the message of a deleted topic")
	}
}
