package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// 5268, 9695: order and its cursor. 10827: a repeated attempt. 7205: batch acks.
func TestPopInOrder(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	b.fill(0, "a b c d e")
	b.pop("a b c", popOrdered("1"), popAtMost(3))
	b.pop("", popOrdered("2"))
	b.fill(1, "x")
	b.restart()
	got := b.pop("a b c", popOrdered("1"))
	b.equal("repeated attempt", []any{got[0].header.OrderCountInfo, got[0].header.ReviveQid}, "[0 0 0 999]")
	b.ack(b.pop("x", popOrdered("3"))...)

	outside := got[0].handle
	outside.Offset = 4
	b.client.refused(code.AckMessage, ackHeader(outside), nil, code.MessageIllegal, "not part")
	b.ack(got[0], got[2])
	b.awaitOffset("T", 1)
	b.change(got[1], 2*popInvisible)
	b.skip(popInvisible)
	b.pop("", popOrdered("4"))
	b.skip(popInvisible)
	got = b.pop("b c", popOrdered("5"))
	b.equal("redelivery", got[0].header.OrderCountInfo, "0 qo0%1 1;0 qo0%2 1;0 0 1")
	b.client.ok(code.BatchAckMessage, nil, batchAckOf(got...))
	b.ack(b.pop("d", popOrdered("6"), popAtMost(1))...)
	b.pop("e", popOrdered("7"))

	b.pop("") // 8154: only the request decides on order. Without it, e becomes an ordinary lease.
	b.until("the pop is applied", func() bool { return b.popper.Gauges().UnconfirmedTakes == 0 })
	b.skip(popInvisible)
	b.pop("e")
}

func TestPopOrderedRedeliveryRepeatsTheRestOfItsBatch(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d e")
	got := b.pop("a b c", popOrdered("1"), popAtMost(3))
	for _, attempt := range []string{"2", "", "3", "3"} {
		b.ack(got[1:]...)
		b.skip(popInvisible)
		got = b.pop("a b c", popOrdered(attempt))
	}
	b.ack(got[2])
	b.ack(b.pop("a", popOrdered("3"), popAtMost(1))...)
	b.ack(got[1])
	got = b.pop("c", popOrdered("4"))
	b.ack(got...)

	// An ack out of sequence counts, also after a restart, once those before it have arrived.
	got = b.pop("d e", popOrdered("5"))
	b.ack(got[1])
	b.restart()
	b.change(got[1], popInvisible)
	b.ack(got[0])
	b.equal("in flight", b.popper.Gauges().InFlight, 0)

	// It also counts if the group stops popping in order.
	b.fill(0, "f g")
	b.ack(b.pop("f g", popOrdered("6"))[1])
	b.pop("")
	b.until("the pop is applied", func() bool { return b.popper.Gauges().UnconfirmedTakes == 0 })
	b.skip(popInvisible)
	b.pop("f")
}

// Consumers pop, acknowledge and change invisible times at random, with any handle they ever had.
func TestPopOrderedHistoryNeverPassesAFailingMessage(t *testing.T) {
	t.Parallel()
	const messages = 40
	b := startPopBroker(t, 1)
	for range messages {
		b.fill(0, "m", "TAGS", "wanted")
		b.fill(0, "other", "TAGS", "unwanted")
	}
	for seed := range uint64(8) {
		c := orderedConsumer{popBroker: b, rng: rand.New(rand.NewPCG(seed, 0)), group: fmt.Sprint("seed", seed)}
		for step := 0; c.settled < messages; step++ {
			switch n := c.rng.IntN(10); {
			case step == 5000:
				t.Fatalf("%s is stuck at message %d", c.group, c.settled)
			case step == 100 && seed%4 == 0:
				b.restart()
			case n < 3 || len(c.handles) == 0:
				c.popSome()
			case n < 8:
				c.ackOne()
			case n < 9:
				h := changeHeader(c.anyHandle().handle, popInvisible*time.Duration(c.rng.IntN(3)))
				h.ConsumerGroup = c.group
				b.client.ok(code.ChangeMessageInvisibleTime, h, nil)
			default:
				b.skip(popInvisible)
			}
		}
	}
}

// orderedConsumer pops every second message of a queue, and checks each answer.
type orderedConsumer struct {
	popBroker
	rng     *rand.Rand
	group   string
	handles []popDelivery
	acked   []bool // by message: an ack was sent after the last delivery of it or of an earlier one
	settled int    // the first message of the last answer, or the number of messages when all are acked
}

func (c *orderedConsumer) anyHandle() popDelivery {
	return c.handles[max(0, len(c.handles)-1-int(3*c.rng.ExpFloat64()))]
}

func (c *orderedConsumer) ackOne() {
	d := c.anyHandle()
	h := ackHeader(d.handle)
	h.ConsumerGroup, c.acked[d.handle.Offset/2] = c.group, true
	c.client.ok(code.AckMessage, h, nil)
	if inFlight := c.leases(c.group).Leased; inFlight == 0 {
		c.settle(len(c.acked))
	}
}

func (c *orderedConsumer) settle(upTo int) {
	if upTo < c.settled || upTo > len(c.acked) || slices.Contains(c.acked[c.settled:upTo], false) {
		c.t.Fatalf("%s went from message %d to %d with the acks %v", c.group, c.settled, upTo, c.acked[c.settled:])
	}
	c.settled = upTo
}

func (c *orderedConsumer) popSome() {
	h := popHeader(popAs(c.group), popOrdered(strings.Repeat("x", c.rng.IntN(4))), popAtMost(1+c.rng.Int32N(5)),
		popWhere("TAG", "wanted"))
	got := c.deliveries(c.client.call(code.PopMessage, h, nil))
	if len(got) == 0 {
		return
	}
	first, known := int(got[0].handle.Offset/2), len(c.acked)
	c.settle(first)
	for i, d := range got {
		if d.handle.Offset != int64(2*(first+i)) || first < known && first+i >= known {
			c.t.Fatalf("%s got the offsets %q after %d messages", c.group, d.header.MsgOffsetInfo, known)
		}
	}
	c.acked = append(c.acked[:first], make([]bool, max(len(got), known-first))...)
	c.handles = append(c.handles, got...)
}

func TestPopLateOrderedAckDoesNotOvertakeTheNextConsumer(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b")
	late := b.pop("a", popOrdered("1"), popAtMost(1))
	b.skip(popInvisible)
	b.pop("a", popOrdered("2"), popAtMost(1))
	b.ack(late...)
	b.pop("", popOrdered("3"))
	b.skip(popInvisible)
	b.pop("b", popOrdered("4"))
}

// 8592: the polls of a blocked queue were woken all the time.
func TestPopOrderedPollWakesOnAckAndDeadline(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a")
	first := b.pop("a", popOrdered("1"))
	second, third := b.holdPop(popOrdered("2")), b.holdPop(popOrdered("3"))
	b.fill(0, "b")
	b.equal("waiting", b.popper.Gauges().Waiting, 2)
	b.ack(first...)
	b.expectPopped("b", second())
	b.skip(popInvisible)
	b.expectPopped("b", third())
}

// 9339: filtered messages did not advance the offset.
func TestPopFilters(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b", "TAGS", "blue", "n", "1")
	b.pop("", popOrdered("1"), popWhere("TAG", "red"))
	b.awaitOffset("T", 2)
	b.fill(0, "c", "TAGS", "red", "n", "2")
	b.pop("c", popOrdered("2"), popWhere("TAG", "red || green"))
	for range 2 {
		b.pop("c", popAs("sql"), popWhere("SQL92", "n > 1"))
		b.skip(popInvisible)
	}
}

func TestPopPriorities(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 3, "useSeparateRetryQueue", "true")
	topic := newTopic("T", 3)
	topic.Attributes = "+message.type=PRIORITY"
	b.client.ok(code.UpdateAndCreateTopic, topic, nil)
	const priority = "_SYS_MSG_PRIORITY_"
	for _, p := range []string{"1", "0", "9", "2"} {
		b.fill(0, p, priority, p)
	}
	b.pop("9 2 1 0")
	b.skip(popInvisible)
	b.fill(0, "fifo", priority, "2", "__SHARDINGKEY", "k")
	b.equal("priority of an ordered message", b.pop("fifo 9 2 1", popAtMost(4))[0].Properties().Map()[priority], "")
	b.client.ok(code.UpdateBrokerConfig, nil, "priorityOrderAsc=false")
	b.client.ok(code.UpdateBrokerConfig, nil, "popFromRetryProbabilityForPriority=100")
	b.pop("0 fifo 1 9 2", popAs("descending"))
	b.fill(0, "new")
	b.pop("0 new")

	group := *b.meta.Group("G")
	group.GroupName, group.Attributes = "fair", map[string]string{"+priority.factor": "101"}
	b.client.refused(code.UpdateAndCreateSubscriptionGroup, nil, group, code.SystemError, "range(0, 100)")
	group.Attributes["+priority.factor"] = "0"
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, group)
	peek := &header.PeekMessageRequest{ConsumerGroup: "fair", Topic: "T", QueueID: -1, MaxMsgNums: 1}
	b.until("the lowest priority comes first", func() bool {
		return b.client.records(b.client.ok(code.PeekMessage, peek, nil).Body)[0].QueueID() == 2
	})
}

func TestPopAssignment(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 4, "defaultMessageRequestMode", "POP", "defaultPopShareQueueNum", "1")
	assigned := func(client string) (list []any) {
		reply := b.client.ok(code.QueryAssignment, nil, ask("T", client, body.Clustering))
		for _, a := range decode[body.QueryAssignmentResponseBody](t, reply.Body).MessageQueueAssignments {
			list = append(list, a.Mode, a.MessageQueue.QueueID)
		}
		return list
	}
	for i, want := range []string{"[POP -1]", "[POP -1]", "[POP 3 POP 0 POP 1]", "[POP 3 POP 0]", "[POP 0]"} {
		client := fmt.Sprint("c", i)
		b.connect().beat(consumerBeat(client, "G", "T"))
		b.equal(client, assigned(client), want)
	}
	mode := body.SetMessageRequestModeRequestBody{Topic: "T", ConsumerGroup: "G", Mode: body.ModePop}
	b.client.ok(code.SetMessageRequestMode, nil, mode)
	b.equal("with the group's own setting", assigned("c1"), "[POP -1]")
}
