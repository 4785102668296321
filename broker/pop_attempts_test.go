package broker

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// batchConsumer consumes ordered batches for the group G, which allows two retries. A proxy would make a
// dead letter of a message that comes with the count 3.
type batchConsumer interface {
	// fill sends messages of one queue or lite topic, each with a key of its own.
	fill(words string)
	// receive returns up to n messages, each with its number of earlier attempts if there were any.
	receive(n int32) string
	acknowledge(words string)
	// deferAck returns the ack of a message's present delivery.
	deferAck(word string) func()
	// giveBack makes messages visible at once. Unless they are put off, that is a failure.
	giveBack(words string, putOff bool)
	moveTo(*testBroker)
}

type fifoConsumer struct {
	popBroker
	got map[string]popDelivery
}

func newFIFOConsumer(b *testBroker, attributes map[string]string) batchConsumer {
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, &body.SubscriptionGroupConfig{
		GroupName: "G", ConsumeEnable: true, ConsumeMessageOrderly: true, RetryMaxTimes: 2, Attributes: attributes,
	})
	return &fifoConsumer{popBroker{testBroker: b}, map[string]popDelivery{}}
}

func (c *fifoConsumer) moveTo(b *testBroker) { c.testBroker = b }

func (c *fifoConsumer) fill(words string) {
	for _, word := range strings.Fields(words) {
		c.client.send("T", 0, word, "__SHARDINGKEY", word)
	}
}

func (c *fifoConsumer) receive(n int32) string {
	h := popHeader(popOrdered(""), popAtMost(n))
	h.PollTime = 500
	h.InvisibleTime = time.Minute.Milliseconds()
	var words []string
	for _, d := range c.deliveries(c.client.call(code.PopMessage, h, nil)) {
		word := string(d.Body())
		c.got[word] = d
		count := regexp.MustCompile(fmt.Sprintf(`qo0%%%d ([1-9]\d*)`, d.handle.Offset))
		if match := count.FindStringSubmatch(d.header.OrderCountInfo); match != nil {
			word += "*" + match[1]
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func (c *fifoConsumer) acknowledge(words string) {
	for _, word := range strings.Fields(words) {
		c.ack(c.got[word])
	}
}

func (c *fifoConsumer) deferAck(word string) func() {
	d := c.got[word]
	return func() { c.ack(d) }
}

func (c *fifoConsumer) giveBack(words string, putOff bool) {
	for _, word := range strings.Fields(words) {
		h := changeHeader(c.got[word].handle, 0)
		h.Suspend = putOff
		c.client.ok(code.ChangeMessageInvisibleTime, h, nil)
	}
}

type liteConsumer struct{ *liteClient }

func newLiteConsumer(b *testBroker) batchConsumer {
	b.client.liteParent()
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, &body.SubscriptionGroupConfig{
		GroupName: "G", ConsumeEnable: true, RetryMaxTimes: 2, Attributes: map[string]string{"+lite.bind.topic": "P"},
	})
	c := b.client.liteClient("G", "c")
	c.control("COMPLETE_ADD", "s")
	return liteConsumer{c}
}

// liteBodies returns the bodies under which words are sent.
func liteBodies(words string) (texts []string) {
	for _, word := range strings.Fields(words) {
		texts = append(texts, "s:"+word)
	}
	return texts
}

func (c liteConsumer) moveTo(b *testBroker)               { c.peer = b.client }
func (c liteConsumer) fill(words string)                  { c.sendLite(liteBodies(words)...) }
func (c liteConsumer) acknowledge(words string)           { c.ack(liteBodies(words)...) }
func (c liteConsumer) giveBack(words string, putOff bool) { c.change(0, putOff, liteBodies(words)...) }

func (c liteConsumer) deferAck(word string) func() {
	h := c.got["s:"+word]
	return func() { c.ok(code.AckMessage, h, nil) }
}

func (c liteConsumer) receive(n int32) string {
	reply := c.call(code.PopLiteMessage, c.popRequest(n, time.Minute.Milliseconds(), 500), nil)
	return strings.ReplaceAll(c.parse(reply), "s:", "")
}

var batchConsumers = map[string]func(*testBroker) batchConsumer{
	"FIFO": func(b *testBroker) batchConsumer { return newFIFOConsumer(b, nil) },
	"lite": newLiteConsumer,
}

// batchRound is one delivery, and what the consumer does with its messages.
type batchRound struct {
	max                 int32 // 0 means 32.
	want                string
	acks, fails, putOff string
}

func (r batchRound) play(t *testing.T, c batchConsumer) {
	t.Helper()
	if r.max == 0 {
		r.max = 32
	}
	check.Equal(t, "received", c.receive(r.max), r.want)
	c.acknowledge(r.acks)
	c.giveBack(r.fails, false)
	c.giveBack(r.putOff, true)
}

// batchHistories holds what can become of the messages a, b and c.
var batchHistories = map[string][]batchRound{
	"the first fails": {
		{want: "a b c", acks: "b c", fails: "a"},
		{want: "a*1 b*1 c*1", acks: "b c", fails: "a"},
		{want: "a*2 b*2 c*2", acks: "b c", fails: "a"},
		{want: "a*3 b*2 c*2", acks: "a b c"},
	},
	"the first is put off": {
		{want: "a b c", acks: "b c", putOff: "a"},
		{want: "a b*1 c*1", acks: "b c", putOff: "a"},
		{want: "a b*2 c*2", acks: "b c", putOff: "a"},
		{want: "a b*2 c*2", acks: "b c", putOff: "a"},
		{max: 1, want: "a", acks: "a"},
		{want: "b*2 c*2", acks: "b c"},
	},
	"the others are given up with one that is put off": {
		{want: "a b c", fails: "b c", putOff: "a"},
		{want: "a b c", fails: "a b c"},
		{want: "a*1 b*1 c*1", acks: "a b c"},
	},
	"a repetition is not acknowledged": {
		{want: "a b c", acks: "b", fails: "a c"},
		{want: "a*1 b*1 c*1", fails: "a b c"},
		{want: "a*2 b*2 c*2", fails: "a b c"},
		{want: "a*3 b*2 c*3", acks: "a b c"},
	},
	"a smaller batch leaves it out": {
		{want: "a b c", acks: "b", fails: "a c"},
		{max: 1, want: "a*1", acks: "a"},
		{want: "b*1 c*1", acks: "b c"},
	},
	"every repetition fails": {
		{want: "a b c", acks: "b", fails: "a c"},
		{max: 2, want: "a*1 b*1", acks: "a", fails: "b"},
		{max: 1, want: "b*2", fails: "b"},
		{want: "c*1", acks: "c"},
	},
	"the last has become a dead letter": {
		{want: "a b c", acks: "b", fails: "a c"},
		{want: "a*1 b*1 c*1", fails: "a c", acks: "b"},
		{want: "a*2 b*2 c*2", fails: "a c", acks: "b"},
		{want: "a*3 b*2 c*3", acks: "b c", fails: "a"},
		{want: "a*4 b*2", acks: "a b"},
	},
}

func TestOrderedMessageIsNoDeadLetterForItsNeighbors(t *testing.T) {
	for kind, start := range batchConsumers {
		for name, rounds := range batchHistories {
			t.Run(kind+"/"+name, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					c := start(startBroker(t, nil))
					c.fill("a b c")
					for _, r := range rounds {
						r.play(t, c)
					}
					c.fill("d")
					check.Equal(t, "the next batch", c.receive(32), "d")
				})
			})
		}
	}
}

func TestQueueGoesOnAfterAnAcknowledgedMessageHasUsedUpItsAttempts(t *testing.T) {
	for kind, start := range batchConsumers {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := start(startBroker(t, nil))
				c.fill("a b c")
				for _, r := range []batchRound{
					{max: 2, want: "a b", acks: "b", fails: "a"},
					{want: "a*1 b*1", acks: "a", fails: "b"},
					{want: "b*2", fails: "b"},
					{want: "c"},
				} {
					r.play(t, c)
				}
			})
		})
	}
}

func TestEarlierAckOutlastsARestart(t *testing.T) {
	for kind, start := range batchConsumers {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				c := start(b)
				c.fill("a b c")
				for _, r := range batchHistories["a repetition is not acknowledged"] {
					r.play(t, c)
					b.restart()
					c.moveTo(b)
				}
			})
		})
	}
}

func TestKeyIsNotChargedForAnotherKey(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newFIFOConsumer(startBroker(t, nil), map[string]string{"+order.by": "key"})
		c.fill("a b c")
		for _, r := range []batchRound{
			{want: "a b c", acks: "b", fails: "a", putOff: "c"},
			{want: "a*1 c", acks: "c", fails: "a"},
			{want: "a*2", acks: "a"},
			{want: ""},
		} {
			r.play(t, c)
		}
	})
}

func TestEarlierAckOutlastsAFailover(t *testing.T) {
	rounds := batchHistories["a repetition is not acknowledged"]
	for kind, start := range batchConsumers {
		for before := 1; before < len(rounds); before++ {
			t.Run(fmt.Sprint(kind, " after round ", before), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					g := startGroup(t, nil)
					c := start(g.master)
					c.fill("a b c")
					for _, r := range rounds[:before] {
						r.play(t, c)
					}
					g.master.stop()
					g.replica.until("it is master", func() bool { return g.replica.journal.Accepting() != nil })
					c.moveTo(g.replica)
					for _, r := range rounds[before:] {
						r.play(t, c)
					}
				})
			})
		}
	}
}

func TestLateAckIsDurable(t *testing.T) {
	mishaps := map[string]func(t *testing.T) (first *testBroker, next func() *testBroker){
		"restart": func(t *testing.T) (*testBroker, func() *testBroker) {
			b := startBroker(t, nil)
			return b, func() *testBroker {
				b.restart()
				return b
			}
		},
		"failover": func(t *testing.T) (*testBroker, func() *testBroker) {
			g := startGroup(t, nil)
			return g.master, func() *testBroker {
				g.master.stop()
				g.replica.until("it is master", func() bool { return g.replica.journal.Accepting() != nil })
				return g.replica
			}
		},
	}
	for kind, start := range batchConsumers {
		for name, mishap := range mishaps {
			t.Run(kind+"/"+name, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					first, next := mishap(t)
					c := start(first)
					c.fill("a b")
					c.receive(32)
					ackLate := c.deferAck("b")
					c.giveBack("a b", false)
					batchRound{want: "a*1 b*1", fails: "a b"}.play(t, c)
					ackLate()
					c.moveTo(next())
					batchRound{want: "a*2 b*2", fails: "a b"}.play(t, c)
					batchRound{want: "a*3 b*2", acks: "a b"}.play(t, c)
				})
			})
		}
	}
}

// Without retries, no count both shows a repetition and keeps a proxy from making a dead letter.
func TestAcknowledgedMessageIsNotRepeatedWithoutRetries(t *testing.T) {
	for kind, start := range batchConsumers {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				c := start(b)
				b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil,
					&body.SubscriptionGroupConfig{GroupName: "G", ConsumeEnable: true})
				c.fill("a b c")
				batchRound{want: "a b c", acks: "b", fails: "c", putOff: "a"}.play(t, c)
				batchRound{want: "a c", acks: "a c"}.play(t, c)
			})
		})
	}
}
