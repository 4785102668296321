package broker

import (
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

func (p *peer) createDedupTopic(name string) {
	h := newTopic(name, 4)
	h.Attributes = "+" + meta.DedupWindowAttribute + "=60"
	p.ok(code.UpdateAndCreateTopic, h, nil)
}

func (b *testBroker) wantStored(topic string, want int) {
	b.t.Helper()
	got := 0
	for queue := range int32(4) {
		got += len(b.all(topic, queue))
	}
	if got != want {
		b.t.Fatalf("%s holds %d messages, want %d", topic, got, want)
	}
}

func TestDedupAnswersWithTheFirstResult(t *testing.T) {
	t.Parallel()
	clk := &steppedClock{Manual: clock.NewManual(time.Now())}
	b := startBrokerAt(t, clk, nil)
	b.client.createDedupTopic("T")
	var results [8]header.SendMessageResponse
	var wg sync.WaitGroup
	for i := range results {
		p := b.connect()
		wg.Go(func() { results[i] = p.send("T", int32(i%4), "x", "UNIQ_KEY", "a") })
	}
	wg.Wait()
	if got := b.gauges.Status()["dedupDuplicates"]; got != "7" {
		t.Errorf("dedupDuplicates is %s, want 7", got)
	}
	b.restart()
	clk.stepMs.Store(59_000)
	last := b.client.send("T", 3, "x", "UNIQ_KEY", "a")
	for _, r := range results {
		if r != last {
			t.Errorf("answered both %+v and %+v", r, last)
		}
	}
	b.wantStored("T", 1)
	clk.stepMs.Store(61_000)
	b.client.send("T", 0, "x", "UNIQ_KEY", "a")
	b.wantStored("T", 2)
}

func TestDedupWindowIgnoresAStepBack(t *testing.T) {
	t.Parallel()
	clk := &steppedClock{Manual: clock.NewManual(time.Now())}
	b := startBrokerAt(t, clk, nil)
	b.client.createDedupTopic("T")
	send := func(after time.Duration, key string, wantStored int) {
		t.Helper()
		clk.Advance(after)
		b.connect().send("T", 0, "x", "UNIQ_KEY", key)
		b.wantStored("T", wantStored)
	}
	send(0, "before", 1)
	clk.stepMs.Store(-8 * time.Hour.Milliseconds())
	send(30*time.Second, "after", 2)
	send(29*time.Second, "before", 2)
	send(2*time.Second, "before", 3)
	send(28*time.Second, "after", 3)
	send(2*time.Second, "after", 4)
	b.restart()
	send(59*time.Second, "after", 4)
	send(2*time.Second, "after", 5)
}

func TestDedupScope(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"messageDelayLevel": "1h"})
	for _, topic := range []string{"T", "other", "keyless"} {
		b.client.createDedupTopic(topic)
	}
	for range 2 {
		b.client.send("keyless", 0, "x")
		for _, topic := range []string{"T", "other", "plain"} {
			b.client.send(topic, 0, "x", "UNIQ_KEY", "a")
		}
	}
	for topic, want := range map[string]int{"T": 1, "other": 1, "plain": 2, "keyless": 2} {
		b.wantStored(topic, want)
	}

	// The first batch stands for the prefix that a crash has left of the second.
	b.client.sendBatch("T", propText("UNIQ_KEY", "b"))
	b.client.sendBatch("T", propText("UNIQ_KEY", "b"), propText("UNIQ_KEY", "c"))
	b.client.sendBatch("T", propText("UNIQ_KEY", "b"), propText("UNIQ_KEY", "c"))
	b.wantStored("T", 3)

	first := b.client.send("T", 2, "x", "UNIQ_KEY", "d", "DELAY", "1")
	if second := b.client.send("T", 3, "x", "UNIQ_KEY", "d", "DELAY", "1"); second != first {
		t.Errorf("a delayed message was answered %+v and then %+v", first, second)
	}
	b.wantStored(store.ScheduleTopic, 1)

	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.createDedupTopic("T")
	for _, topic := range []string{"T", "other"} {
		b.client.send(topic, 0, "x", "UNIQ_KEY", "a")
		b.wantStored(topic, 1)
	}
}

func TestDedupOnNewMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.master.client.createDedupTopic("T")
		first := g.master.client.send("T", 1, "x", "UNIQ_KEY", "a")
		g.master.stop()
		b := g.replica
		b.until("the replica is master", func() bool {
			return b.journal.Accepting() != nil && len(b.ha.Assigned().SyncStateSet) == 1
		})
		if second := b.client.send("T", 2, "x", "UNIQ_KEY", "a"); second != first {
			t.Errorf("answered %+v and then %+v", first, second)
		}
		b.wantStored("T", 1)
	})
}
