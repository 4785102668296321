package broker

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// popInvisible is the invisible time of the tests' pops. It ends only when a test skips time.
const popInvisible = time.Hour

// skippingClock is the real clock, which a test can move ahead. wall moves only the wall clock.
type skippingClock struct {
	clock.Real
	skipped, wall atomic.Int64
}

func (c *skippingClock) Now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }
func (c *skippingClock) NowMs() int64   { return c.Now().Add(time.Duration(c.wall.Load())).UnixMilli() }

// popBroker is a broker with the topic T, from which the group G pops.
type popBroker struct {
	*testBroker
	time *skippingClock
}

// startPopBroker takes configuration keys and values in turn.
func startPopBroker(t testing.TB, queues int32, config ...string) popBroker {
	keys := map[string]string{"syncFlushTimeout": "2000000000"} // Skipped time must not fail appends.
	for pair := range slices.Chunk(config, 2) {
		keys[pair[0]] = pair[1]
	}
	b := popBroker{time: new(skippingClock)}
	b.testBroker = startBrokerAt(t, b.time, keys)
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", queues), nil)
	return b
}

// skip moves time ahead and waits until the expired messages are in their retry topics.
func (b popBroker) skip(d time.Duration) {
	b.t.Helper()
	b.until("the broker is master", func() bool { return b.journal.Accepting() != nil })
	b.time.skipped.Add(int64(d))
	b.until("no lease is overdue", func() bool { return b.popper.Gauges().Overdue == 0 })
}

// fill sends each word as a message to a queue of T.
func (b popBroker) fill(queue int32, words string, props ...string) {
	b.t.Helper()
	for _, word := range strings.Fields(words) {
		b.client.send("T", queue, word, props...)
	}
}

type popOption = func(*header.PopMessageRequest)

func popAtMost(n int32) popOption { return func(h *header.PopMessageRequest) { h.MaxMsgNums = n } }
func popAs(group string) popOption {
	return func(h *header.PopMessageRequest) { h.ConsumerGroup = group }
}
func popFromEnd(h *header.PopMessageRequest) { h.InitMode = 1 }
func popWaiting(h *header.PopMessageRequest) { h.PollTime = 10 * popInvisible.Milliseconds() }

func popOrdered(attempt string) popOption {
	return func(h *header.PopMessageRequest) { h.Order, h.AttemptID = true, attempt }
}

func popWhere(kind, expression string) popOption {
	return func(h *header.PopMessageRequest) { h.ExpType, h.Exp = kind, expression }
}

func popHeader(options ...popOption) *header.PopMessageRequest {
	h := &header.PopMessageRequest{
		ConsumerGroup: "G", Topic: "T", QueueID: -1, MaxMsgNums: 32, InvisibleTime: popInvisible.Milliseconds(),
	}
	for _, option := range options {
		option(h)
	}
	return h
}

// popDelivery is a popped message with the handle that a client builds for it.
type popDelivery struct {
	message.View
	handle receipt.Handle
	header header.PopMessageResponse
}

// pop requires a pop to return the words in want.
func (b popBroker) pop(want string, options ...popOption) []popDelivery {
	b.t.Helper()
	return b.expectPopped(want, b.client.call(code.PopMessage, popHeader(options...), nil))
}

func (b popBroker) expectPopped(want string, reply *remoting.Reply) []popDelivery {
	b.t.Helper()
	if got := strings.Join(bodies(b.client.records(reply.Body)), " "); got != want {
		b.t.Fatalf("popped %q (%v), want %q", got, reply.Err(), want)
	}
	return b.deliveries(reply)
}

func (b popBroker) deliveries(reply *remoting.Reply) (list []popDelivery) {
	b.t.Helper()
	var h header.PopMessageResponse
	if err := reply.Decode(&h); err != nil || (len(reply.Body) == 0) != (reply.Code == int32(code.PollingTimeout)) {
		b.t.Fatalf("pop: %v, %v", reply.Err(), err)
	}
	records := b.client.records(reply.Body)
	for entry := range strings.FieldsFuncSeq(h.MsgOffsetInfo, func(r rune) bool { return r == ';' }) {
		handle := receipt.Handle{
			PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid, BrokerName: "b",
		}
		var offsets string
		if _, err := fmt.Sscan(entry, &handle.Source, &handle.QueueID, &offsets); err != nil {
			b.t.Fatal(err)
		}
		for i, text := range strings.Split(offsets, ",") {
			if handle.Offset, _ = strconv.ParseInt(text, 10, 64); i == 0 {
				handle.StartOffset = handle.Offset
			}
			list = append(list, popDelivery{records[len(list)], handle, h})
		}
	}
	return list
}

// hold sends a long poll and returns a function that waits for its answer.
func (b popBroker) hold(p *peer, rc code.Request, h header.Appender) func() *remoting.Reply {
	b.t.Helper()
	conn, err := p.Conn(b.t.Context(), p.b.Addr())
	check.NoError(b.t, err)
	before, replies := b.popper.Gauges().Waiting, make(chan *remoting.Reply, 1)
	conn.Go(rc, h, nil, func(r *remoting.Reply, _ error) { replies <- r })
	b.until("the request waits", func() bool { return b.popper.Gauges().Waiting > before })
	return func() *remoting.Reply {
		b.t.Helper()
		b.until("the long poll is answered", func() bool { return len(replies) > 0 })
		return <-replies
	}
}

func (b popBroker) holdPop(options ...popOption) func() *remoting.Reply {
	b.t.Helper()
	return b.hold(b.client, code.PopMessage, popHeader(append(options, popWaiting)...))
}

func ackHeader(h receipt.Handle) *header.AckMessageRequest {
	return &header.AckMessageRequest{
		ConsumerGroup: "G", Topic: h.Source.Topic("G", "T"), QueueID: h.QueueID,
		ExtraInfo: h.String(), Offset: h.Offset,
	}
}

func (b popBroker) ack(list ...popDelivery) {
	b.t.Helper()
	for _, d := range list {
		b.client.ok(code.AckMessage, ackHeader(d.handle), nil)
	}
}

func changeHeader(h receipt.Handle, invisible time.Duration) *header.ChangeInvisibleTimeRequest {
	return &header.ChangeInvisibleTimeRequest{
		ConsumerGroup: "G", Topic: h.Source.Topic("G", "T"), QueueID: h.QueueID,
		ExtraInfo: h.String(), Offset: h.Offset, InvisibleTime: invisible.Milliseconds(),
	}
}

// change sets a new invisible time and returns the delivery with its new handle.
func (b popBroker) change(d popDelivery, invisible time.Duration) popDelivery {
	b.t.Helper()
	var h header.ChangeInvisibleTimeResponse
	reply := b.client.ok(code.ChangeMessageInvisibleTime, changeHeader(d.handle, invisible), nil)
	check.NoError(b.t, reply.Decode(&h))
	d.handle.StartOffset, d.handle.PopTimeMs, d.handle.InvisibleMs = d.handle.Offset, h.PopTime, h.InvisibleTime
	return d
}

func (b popBroker) awaitOffset(topic string, want int64) {
	b.t.Helper()
	b.until(fmt.Sprintf("the offset in %s is %d", topic, want), func() bool {
		got, ok := b.store.State.Offset("G", topic, 0)
		return ok && got == want
	})
}

func (b popBroker) equal(what string, got, want any) {
	b.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		b.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
