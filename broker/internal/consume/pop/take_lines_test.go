package pop_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

var inOrder = ordered("")

func (f *fixture) orderBy(value string) {
	f.PutGroup("G", orderedBy(value))
}

func orderedBy(value string) func(*body.SubscriptionGroupConfig) {
	return func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{schema.OrderBy: value} }
}

// sendKeyed stores a message for each word. Its first letter is the sharding key.
func (f *fixture) sendKeyed(words string) {
	for word := range strings.FieldsSeq(words) {
		f.Put("T", 0, word, message.PropShardingKey, word[:1])
	}
	synctest.Wait()
}

func byKey(t *testing.T, name string, test func(*testing.T, *fixture)) {
	scenario(t, name, func(t *testing.T, f *fixture) {
		f.orderBy("key")
		test(t, f)
	})
}

func TestOrderByKey(t *testing.T) {
	byKey(t, "lets other keys pass", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 b1 a3 b2 c1")
		first := f.pop(inOrder, upTo(1)).is("a1")
		second := f.pop(inOrder, upTo(1)).is("b1")
		f.pop(inOrder, upTo(1)).is("c1")
		waiting := f.pop(inOrder, patiently).is(pending)
		f.ack(second.ack(0))
		f.ack(waiting.is("b2").ack(0))
		f.Pass(tick)
		check.Equal(t, "the offset stays at the stuck key", f.committed("T"), 0)
		f.expectInFlight("4 0 6")
		f.ack(first.ack(0))
		f.pop(inOrder).is("a2")
	})
	byKey(t, "gives a batch one message of each key", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 b1 b2")
		first := f.pop(inOrder).is("a1 b1")
		f.ack(first.ack(1), first.ack(0))
		f.sendKeyed("c1 a3")
		f.pop(inOrder).is("a2 b2 c1")
	})
	byKey(t, "repeats only the head, and counts that", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2")
		f.pop(inOrder).is("a1")
		waiting := f.pop(inOrder, patiently)
		f.restart()
		waiting.is(nothing)
		waiting = f.pop(inOrder, patiently).is(pending)
		f.Pass(time.Second + tick)
		check.Equal(t, "redeliveries", waiting.is("a1").Messages[0].Redeliveries, 1)
		check.Must(f.change(waiting.ack(0), 0, true).Wait(t))
		again := f.pop(inOrder).is("a1")
		check.Equal(t, "redeliveries after a suspension", again.Messages[0].Redeliveries, 1)
		f.ack(again.ack(0))
		check.Equal(t, "redeliveries of the next", f.pop(inOrder).is("a2").Messages[0].Redeliveries, 0)
	})
	byKey(t, "answers a repeated attempt with the same messages", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 b1")
		f.pop(ordered("x"), upTo(1)).is("a1")
		check.Equal(t, "redeliveries", f.pop(ordered("x")).is("a1").Messages[0].Redeliveries, 0)
		f.pop(ordered("y")).is("b1")
	})
	byKey(t, "keeps a line for the present consumer after a late ack", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2")
		first := f.pop(inOrder).is("a1")
		f.Pass(time.Second + tick)
		f.pop(inOrder).is("a1")
		check.Equal(t, "the late ack", f.ack(first.ack(0)), "ok")
		waiting := f.pop(inOrder, patiently).is(pending)
		f.Pass(time.Second + tick)
		waiting.is("a2")
	})
	byKey(t, "does not wait for the confirmation of other takes", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 b1")
		f.pop(inOrder, inQueue(1))
		f.Hold()
		first, second := f.pop(inOrder, upTo(1)), f.pop(inOrder, upTo(1))
		f.Release()
		first.is("a1")
		second.is("b1")
	})
	byKey(t, "lets a repeated attempt wait while another pop takes its message", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1")
		f.pop(ordered("x")).is("a1")
		f.Pass(time.Second + tick)
		f.Hold()
		other := f.pop(ordered("y"), invisible(60_000))
		repeated := f.pop(ordered("x"), patiently).is(pending)
		f.Release()
		other.is("a1")
		f.sendKeyed("b1")
		f.Pass(time.Second + tick)
		repeated.is("b1")
	})
	byKey(t, "notifies of a line whose head has had a late ack", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2")
		first := f.pop(inOrder).is("a1")
		f.Pass(time.Second + tick)
		f.pop(inOrder).is("a1")
		f.ack(first.ack(0))
		f.notify(inOrder).is(nothing)
		f.Pass(time.Second + tick)
		check.Equal(t, "messages", len(f.notify(inOrder).Messages), 1)
		f.pop(inOrder, patiently).is("a2")
	})
	byKey(t, "takes no further keys above the threshold of unacknowledged messages", func(_ *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.EnablePopMessageThreshold, c.PopInflightMessageThreshold = true, 1 })
		f.sendKeyed("a1 a2 b1 c1")
		f.pop(inOrder, upTo(1)).is("a1")
		f.pop(inOrder, upTo(1)).is("b1")
		f.sendKeyed("d1")
		f.pop(inOrder).is("c1")
		f.pop(inOrder).is(nothing)
		f.Pass(time.Second + tick)
		again := f.pop(inOrder).is("a1 b1 c1")
		waiting := f.pop(inOrder, patiently).is(pending)
		f.ack(again.ack(1), again.ack(2))
		waiting.is("d1")
	})
	byKey(t, "starts again at a reset", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 a3")
		f.pop(inOrder).is("a1")
		f.Commit(state.ResetPut("G", "T", 0, 1))
		f.pop(inOrder).is("a2")
	})
	byKey(t, "gives up the messages that retention has deleted", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 a3")
		f.pop(inOrder).is("a1")
		f.Expire()
		f.sendKeyed("a4")
		waiting := f.pop(inOrder, patiently)
		f.Pass(time.Second + tick)
		waiting.is("a4")
		check.Equal(t, "dropped", f.counts().Dropped, 3)
	})
	byKey(t, "lets the queue wait at the limit", func(t *testing.T, f *fixture) {
		f.sendKeyed(strings.Repeat("a ", lease.MaxWaiting+40) + "b")
		head := f.pop(inOrder, upTo(1), invisible(60_000)).is("a")
		waiting := f.pop(inOrder, patiently).is(pending)
		waiting.poll.Cancel()
		saysWhy := func(want bool) {
			var b adminext.Backlog
			f.service.AddKeys(&b, brokerapi.GroupQueue{Group: "G", Topic: "T"})
			check.Equal(t, "stuck keys", b.StuckKeyCount, 0)
			check.Equal(t, "the queue is full", b.FullQueues == 1 && b.LongestKeys[0].Key == "a", want)
			check.Equal(t, "b waits for room", f.service.Delivery("G", "T", 0, lease.MaxWaiting+40).QueueFull, want)
		}
		saysWhy(true)
		for f.ack(head.ack(0)); ; f.ack(head.ack(0)) {
			saysWhy(true)
			if head = f.pop(inOrder, invisible(60_000)); head.summary() != "a" {
				break
			}
		}
		head.is("a b")
		for range 150 {
			f.ack(head.ack(0))
			head = f.pop(inOrder, invisible(60_000))
		}
		saysWhy(false)
	})
	byKey(t, "names the keys that are stuck, and what waits behind them", func(t *testing.T, f *fixture) {
		report := func() string {
			var b adminext.Backlog
			f.service.AddKeys(&b, brokerapi.GroupQueue{Group: "G", Topic: "T"})
			return fmt.Sprint(b.StuckKeyCount, b.BehindStuckKeys, b.StuckKeys)
		}
		f.sendKeyed("b1 a1 a2 a3")
		first := f.pop(inOrder, invisible(60_000)).is("b1 a1")
		f.ack(first.ack(0))
		check.Equal(t, "a key that is being processed", report(), "0 0 []")
		f.Pass(adminext.StuckMs * time.Millisecond)
		check.Equal(t, "a stuck key", report(), fmt.Sprintf("1 2 [{T 0 1 a 2 0 %d}]", first.PopTimeMs))
		check.Equal(t, "the head is leased", f.service.Delivery("G", "T", 0, 1).Leased, true)
		check.Equal(t, "a3 waits for", *f.service.Delivery("G", "T", 0, 3).Behind, 1)
	})
}

func TestSwitchingTheOrder(t *testing.T) {
	scenario(t, "to keys waits for the batch that a consumer has", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1 a2 b1 c1")
		f.pop(inOrder, upTo(3)).is("a1 a2 b1")
		f.orderBy("key")
		waiting := f.pop(inOrder, patiently).is(pending)
		f.Pass(time.Second + tick)
		waiting.is("a1 b1 c1")
	})
	byKey(t, "to queues first empties the lines", func(_ *testing.T, f *fixture) {
		f.sendKeyed("a1 a2")
		first := f.pop(inOrder).is("a1")
		f.orderBy("queue")
		f.sendKeyed("b1 b2")
		waiting := f.pop(inOrder, patiently).is(pending)
		f.ack(first.ack(0))
		f.ack(waiting.is("a2").ack(0))
		f.pop(inOrder).is("b1 b2")
	})
	byKey(t, "off delivers the waiting messages as first attempts", func(t *testing.T, f *fixture) {
		f.sendKeyed("a1 a2")
		first := f.pop(inOrder).is("a1")
		waiting := f.pop(patiently, inQueue(-1))
		f.Pass(4 * tick)
		check.Equal(t, "retries", waiting.is("a2").view(0).ReconsumeTimes(), 0)
		check.Equal(t, "the ack of the head", f.ack(first.ack(0)), "ok")
	})
}

// Consumers process what they get in turn, unless they fail or their lease has ended. Whatever happens,
// a message may be processed only after the one before it of its key, and all are processed in the end.
func TestEachKeyKeepsItsOrder(t *testing.T) {
	for seed := range uint64(12) {
		byKey(t, fmt.Sprint("seed ", seed), func(t *testing.T, f *fixture) {
			random := rand.New(rand.NewPCG(seed, 0))
			sent, processed := map[string]int{}, map[string]int{}
			var pops []*reply
			process := func(r *reply, mayFail bool) {
				for i := range r.Messages {
					text := string(r.view(i).Body())
					key, n := text[:1], check.Must(strconv.Atoi(text[1:]))
					if n > processed[key]+1 {
						t.Fatalf("%s is delivered after %s%d", text, key, processed[key])
					}
					if mayFail && random.IntN(5) == 0 {
						return
					}
					processed[key] = max(processed[key], n)
					f.submitAcks(r.ack(i))
				}
			}
			for range 400 {
				synctest.Wait()
				switch action := random.IntN(100); {
				case action < 30:
					f.Release()
					key := string(rune('a' + random.IntN(5)))
					sent[key]++
					f.sendKeyed(fmt.Sprint(key, sent[key]))
				case action < 55:
					pops = append(pops, f.pop(inOrder, upTo(1+random.Int32N(4)), wait(time.Second)))
				case action < 82:
					if i := slices.IndexFunc(pops, func(r *reply) bool { return r.done }); i >= 0 {
						process(pops[i], true)
						pops = slices.Delete(pops, i, i+1)
					}
				case action < 88:
					f.Hold()
				case action < 95:
					f.Release()
					f.Pass(10 * tick)
				case action < 98:
					f.Release()
					f.orderBy([]string{"key", "key", "queue"}[random.IntN(3)])
				default:
					f.Release()
					f.restart()
				}
			}
			f.Release()
			f.Pass(2 * time.Second) // The pops that still wait take messages, and end.
			f.Pass(2 * time.Second)
			for r := f.pop(inOrder); r.summary() != nothing; r = f.pop(inOrder) {
				process(r, false)
				f.Pass(time.Second + tick)
			}
			check.Equal(t, "processed", fmt.Sprint(processed), fmt.Sprint(sent))
		})
	}
}
