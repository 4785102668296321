package broker

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// oneMinute makes every delay level last a minute.
var oneMinute = map[string]string{"messageDelayLevel": "1m 1m 1m"}

// outliveLog sends ordinary messages until retention has deleted all that is in the log now.
func (b *smallBroker) outliveLog(replicas ...*smallBroker) {
	b.t.Helper()
	end := b.store.Log.End()
	for _, r := range append(replicas, b) {
		for n := int64(0); r.store.Log.Min() < end; n++ {
			if n > 2*r.segments {
				b.t.Fatal("retention does not pass the messages")
			}
			b.sendSegments(1, replicas...)
		}
	}
}

func (b *smallBroker) awaitBodies(topic, want string) {
	b.t.Helper()
	check.Within(b.t, 70*time.Second, topic+" has its messages", func() bool {
		q := b.store.Queues.Get(topic, 0)
		return q != nil && q.Max()-q.Min() >= int64(len(strings.Fields(want)))
	})
	b.want("messages of "+topic, strings.Join(bodies(b.all(topic, 0)), " "), want)
}

func delayedSend(topic string) *header.SendMessageRequest {
	h := sendToQueueZero(topic)
	h.Properties = propText(message.PropDelay, "1")
	return h
}

func TestDelayedMessagesAndRetriesOutliveRetentionInOrder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 12, oneMinute)
		b.client.send("U", 0, "retried")
		failed := b.last("U", 0)
		b.client.ok(code.ConsumerSendMsgBack, back("G", failed.PhyOffset(), 0), nil)
		for _, text := range []string{"a", "b"} { // The copy of a is copied again, behind b.
			b.client.send("T", 0, text, message.PropDelay, "1")
			b.outliveLog()
		}
		b.client.send("T", 0, "c", message.PropDelay, "1")
		b.restart()
		retries, _ := b.delays.WaitingRetries()
		b.want("waiting retries", retries["%RETRY%G"], int64(1))
		b.want("early messages", len(b.all("T", 0)), 0)

		b.awaitBodies("T", "a b c")
		b.awaitBodies("%RETRY%G", "retried")
		b.want("the pin", b.waiting.Pinned(), int64(math.MaxInt64))
	})
}

func TestNewMasterDeliversCopiedMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 20, 20, 20)
		g[0].client.send("T", 0, "a", message.PropDelay, "5")
		g[0].outliveLog(g[1], g[2])
		g[0].client.send("T", 0, "b", message.PropDelay, "5")
		g[0].stop()
		g[1].awaitBodies("T", "a b")
		b, c := g[1].derived.waiting.Encode(nil), g[2].derived.waiting.Encode(nil)
		g[1].want("the tables are equal", len(b) > 0 && string(b) == string(c), true)
	})
}

func TestDelayLevelsAreRefusedBeyondTheirShare(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 20, oneMinute)
		b.client.send("T", 0, bulk)
		first := b.last("T", 0)
		retry := back("G", first.PhyOffset(), 0)
		accepted := func(rc code.Request, h header.Appender) (n int) {
			for ; n < 100 && b.client.call(rc, h, bulk).Err() == nil; n++ {
			}
			return n
		}
		sends := accepted(code.SendMessage, delayedSend("T"))
		b.want("sends take about a twelfth of 18 segments", sends >= 21 && sends <= 24, true)
		b.restart()
		time.Sleep(time.Second)
		b.client.refused(code.SendMessage, delayedSend("T"), bulk, code.ServiceNotAvailable, "a twelfth of the disk")
		b.want("retries have more room", accepted(code.ConsumerSendMsgBack, retry) > 0, true)
		b.client.refused(code.ConsumerSendMsgBack, retry, nil, code.ServiceNotAvailable, "a tenth of the disk")
		b.client.ok(code.ConsumerSendMsgBack, back("G", first.PhyOffset(), -1), nil) // A dead letter does not wait.

		// Apache's Go client would take the refusal for a success.
		apache := b.connect()
		apache.Represent(remoting.Origin{Language: code.Go, Version: 317})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		reply, _ := check.Must(apache.Conn(ctx, b.Addr())).Call(ctx, code.ConsumerSendMsgBack, retry, nil)
		b.want("the Go client has no answer", reply == nil && ctx.Err() != nil, true)

		time.Sleep(time.Minute)
		b.want("delivered messages", len(b.all("T", 0)), 1+sends)
		b.client.ok(code.SendMessage, delayedSend("T"), bulk)
		apache.ok(code.ConsumerSendMsgBack, retry, nil)
		tooLarge := b.waiting.Admit(limits.Owner{}, smallSegment-1000, time.Minute, false)
		b.want("a message whose copy would not fit is refused", tooLarge != nil &&
			strings.Contains(tooLarge.Error(), "mappedFileSizeCommitLog"), true)
	})
}

func TestDeliveriesFreeADiskThatIsFullOfDelayedMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 100, oneMinute)
		b.client.ok(code.UpdateBrokerConfig, nil, "diskSpaceCleanForciblyRatio=89")
		const count = 6 * 16
		for range count {
			b.client.ok(code.SendMessage, delayedSend("T"), bulk)
		}
		time.Sleep(2 * time.Second)
		check.NoError(t, check.Must(b.mem.Create("/other")).Allocate(0, 84*smallSegment))
		b.store.Pins.Retention.Send()
		time.Sleep(time.Second)
		b.client.refused(code.SendMessage, sendToQueueZero("T"), "x", code.ServiceNotAvailable, "disk")
		time.Sleep(2 * time.Minute)
		b.want("delivered messages", b.store.Queues.GetOrCreate("T", 0).Max(), int64(count))
		b.client.send("T", 0, "the disk has room")
	})
}

func TestLeasedMessagesOutliveRetentionWithinTheirShare(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		// By default they would all be kept, as the backlog of their consumer group.
		small := startSmallBroker(t, clock.Real{}, 12, map[string]string{"cleanFileForciblyEnable": "true"})
		b := popBroker{testBroker: small.testBroker}
		b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		b.fill(0, "acked extended expired")
		popped := b.pop("acked extended expired", func(h *header.PopMessageRequest) { h.InvisibleTime = 30_000 })
		for range 16 {
			b.client.send("T", 0, bulk)
		}
		for leased := 0; leased < 16; {
			leased += len(b.deliveries(b.client.ok(code.PopMessage, popHeader(), nil)))
		}
		small.outliveLog()
		small.outliveLog()
		b.ack(popped[0])
		b.change(popped[1], 40*time.Second)
		time.Sleep(time.Minute)
		b.pop("expired extended")
		small.want("the copies are within their share", b.waiting.PinnedBytes() <= 11*smallSegment/24, true)
		small.want("the others are reported", b.logs.FilterMessageSnippet("exceed their share").Len() > 0, true)
	})
}

func TestOutboxOutlivesRetentionAndBoundsHeldSends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 12, nil)
		b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		mapping := decode[body.TopicQueueMappingDetail](t, []byte(`{"topic":"T","bname":"b","totalQueues":1,
			"epoch":1,"hostedQueues":{0:[{"bname":"b","endOffset":-1},{"bname":"c","gen":1,"endOffset":-1}]}}`))
		check.NoError(t, b.commit(state.QueueMappingPut(&mapping)))
		timed := sendToQueueZero("T")
		timed.Properties = propText(message.PropTimerDelayMs, "1")
		sent := 0
		for ; sent < 30 && b.client.call(code.SendMessage, timed, strconv.Itoa(sent)+bulk).Err() == nil; sent++ {
			time.Sleep(100 * time.Millisecond)
		}
		b.client.refused(code.SendMessage, timed, bulk, code.ServiceNotAvailable, "in outboxes")
		b.outliveLog()
		outbox := b.static.Waiting()[0]
		b.want("the waiting offsets", fmt.Sprint(outbox.Ranges), fmt.Sprintf("[{0 %d}]", sent))
		for i := range sent {
			var v message.View
			check.Must(b.waiting.ReadAt(outbox.Queue, int64(i), nil, &v))
			b.want("the message is intact", string(v.Body()) == strconv.Itoa(i)+bulk, true)
		}
	})
}

func TestDedupWindowOutlivesItsSegment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 12, map[string]string{"recallMessageEnable": "true"})
		b.client.createDedupTopic("T")
		send := func(queue int32) (results [3]header.SendMessageResponse) {
			for i, held := range []string{"plain", message.PropDelay, message.PropTimerDelaySec} {
				results[i] = b.client.send("T", queue, "x", message.PropUniqueKey, held, held, "30")
			}
			return results
		}
		first := send(1)
		recall := &header.RecallMessageRequest{Topic: "T", RecallHandle: first[2].RecallHandle}
		b.client.ok(code.RecallMessage, recall, nil)
		b.outliveLog()
		b.want("the answers", send(2), first)
		b.restart()
		b.want("the answers after a restart", send(3), first)
		b.want("pending timers", b.pendingTimers(), int64(0))
		b.wantStored("T", 0)
	})
}
