package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// smallFrames allows batches of 768 KiB, whatever the other key says.
var smallFrames = []string{"frameMaxLength", "1048576", "maxTransferBytesOnMessageInMemory", "33554432"}

func TestBatchesEndBeforeTheFrameLimit(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2, smallFrames...)
	large := strings.Repeat("x", 300_000)
	for i := range int32(6) {
		b.client.send("T", i%2, large)
	}
	_, pulled := b.client.pull("H", "T", 0, 0)
	b.equal("pulled", len(pulled), 2)
	for range 3 {
		b.equal("popped", len(b.deliveries(b.client.call(code.PopMessage, popHeader(), nil))), 2)
	}
	b.pop("")

	b.client.liteParent()
	b.client.liteGroup("L")
	c := b.client.liteClient("L", "c")
	c.control("COMPLETE_ADD", "a", "b", "c")
	c.sendLite("a:"+large, "b:"+large, "c:"+large)
	for _, want := range []int{2, 1} {
		reply := c.ok(code.PopLiteMessage, c.popRequest(32, 60_000, 20_000), nil)
		b.equal("popped from lite topics", len(c.records(reply.Body)), want)
	}
}

func TestTheFrameFollowsMaxMessageSize(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "mappedFileSizeCommitLog", fmt.Sprint(36<<20))
	b.client.ok(code.UpdateBrokerConfig, nil, "maxMessageSize=33554432")
	b.client.send("T", 0, strings.Repeat("x", 17<<20))
	b.client.ok(code.UpdateBrokerConfig, nil, "maxMessageSize=1024") // It does not strand what is stored.
	_, pulled := b.client.pull("H", "T", 0, 0)
	b.equal("pulled", len(pulled[0].Body()), 17<<20)
	b.equal("popped", len(b.deliveries(b.client.call(code.PopMessage, popHeader(), nil))), 1)
	b.client.ok(code.ConsumerSendMsgBack,
		&header.ConsumerSendMsgBackRequest{Group: "H", Offset: pulled[0].PhyOffset(), DelayLevel: -1}, nil)
}

func TestLargePropertiesBecomeADeadLetterThatCanBeResent(t *testing.T) {
	t.Parallel()
	for _, room := range []int{1000, 300, 150, 100, 70, 50} {
		t.Run(fmt.Sprint("room for ", room), func(t *testing.T) { testDeadLetterWithRoom(t, room) })
	}
}

func testDeadLetterWithRoom(t *testing.T, room int) {
	b := startPopBroker(t, 1)
	b.fill(0, "a", "p", strings.Repeat("x", message.MaxProperties-room))
	b.pop("a")
	b.skip(popInvisible)
	b.client.ok(code.ConsumerSendMsgBack,
		&header.ConsumerSendMsgBackRequest{Group: "G", Offset: b.pop("a")[0].PhyOffset(), DelayLevel: -1}, nil)
	dead := b.last("%DLQ%G", 0)
	check.Equal(t, "the producer's property", len(dead.Properties().Lookup("p")), message.MaxProperties-room)
	for _, name := range []string{message.PropMsgRegion, message.PropDLQOriginID, rocketmq.PropOriginGroup} {
		if room >= 1000 && dead.Properties().Lookup(name) == nil {
			t.Errorf("%s is missing although there is room", name)
		}
	}
	b.client.ok(code.SendMessage, &header.SendMessageRequest{
		ProducerGroup: "P", Topic: "T", Properties: string(rocketmq.Resend.Props(nil, dead.Properties())),
	}, "a")
}

func TestAnOrderedPopTakesFromOneQueue(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 4)
	for queue := range int32(4) {
		b.fill(queue, "a b")
	}
	seen := map[int32]bool{}
	for attempt := range 4 {
		batch := b.pop("a b", popOrdered(fmt.Sprint(attempt)))
		b.equal("queue", batch[1].handle.QueueID, batch[0].handle.QueueID)
		seen[batch[0].handle.QueueID] = true
	}
	b.equal("queues", len(seen), 4)
}
