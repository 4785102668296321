package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Numbers in the POP tests' comments are reports in the tracker of Apache RocketMQ.

// 3787, 8835, 10736: acknowledged messages came back. 3443, 9318: state was lost. 4815: late retry.
func TestPopRedeliversExactlyTheUnacknowledged(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d e")
	got := b.pop("a b c d", popAtMost(4))
	h := got[0].header
	b.equal("header", []any{h.StartOffsetInfo, h.MsgOffsetInfo, h.RestNum}, "[0 0 0 0 0 0,1,2,3 1]")
	b.ack(got[0], got[0])
	b.awaitOffset("T", 4)
	b.restart()
	b.skip(popInvisible - time.Minute)
	b.ack(got[2])
	b.ack(b.pop("e")...)
	b.skip(time.Minute + time.Second)
	b.restart()
	b.ack(b.pop("b d")...)
	b.skip(2 * popInvisible)
	b.pop("")
	b.pop("a b c d e", popAs("other"))
}

// 6339: the copy lost the flag. 11195: retries had the wrong topic.
func TestPopRetryKeepsTheMessage(t *testing.T) {
	t.Parallel()
	for v2, source := range map[string]receipt.Source{"false": receipt.RetryV1, "true": receipt.RetryV2} {
		b := startPopBroker(t, 1, "enableRetryTopicV2", v2, "enabledAppendPropCRC", "true")
		b.client.ok(code.SendMessageV2, &header.SendMessageRequestV2{
			ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", Flag: 7, SysFlag: 1, BornTimestamp: 5,
			Properties: propText("TAGS", "red", "own", "x"),
		}, "a")
		first := b.pop("a")[0]
		for retries := 1; retries <= 2; retries++ {
			b.skip(popInvisible)
			d := b.pop("a", popWhere("TAG", "red"))[0]
			b.equal("fields", []any{string(d.Topic()), d.Flag(), d.SysFlag(), d.BornTimestamp(), d.BornHost()},
				[]any{"T", 7, 1, 5, first.BornHost()})
			b.equal("retries and source", []any{d.ReconsumeTimes(), d.handle.Source}, []any{retries, source})
			want := first.Properties().Map()
			delete(want, message.PropCRC32)
			want["POP_CK"], want["ORIGIN_GROUP"] = d.handle.String(), "G"
			want["1ST_POP_TIME"] = fmt.Sprint(first.handle.PopTimeMs)
			b.equal("properties", d.Properties().Map(), want)
		}
		b.client.ok(code.UpdateBrokerConfig, nil, "popResponseReturnActualRetryTopic=true")
		b.skip(popInvisible)
		b.equal("topic", string(b.pop("a")[0].Topic()), source.Topic("G", "T"))
	}
}

// 7543: the two retry topics had the same mark.
func TestPopReadsBothRetryTopics(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "popFromRetryProbability", "100")
	b.fill(0, "a b c")
	got := b.pop("a b", popAtMost(2))
	b.change(got[0], 0)
	b.skip(0)
	b.client.ok(code.UpdateBrokerConfig, nil, "enableRetryTopicV2=true")
	b.skip(popInvisible)
	b.equal("startOffsetInfo", b.pop("a b c")[0].header.StartOffsetInfo, "1 0 0;2 0 0;0 0 2")
	b.skip(popInvisible)
	b.client.ok(code.UpdateBrokerConfig, nil, "retrieveMessageFromPopRetryTopicV1=false")
	got = b.deliveries(b.client.call(code.PopMessage, popHeader(), nil))
	b.equal("offsets", got[0].header.MsgOffsetInfo, "2 0 1,2")
}

func TestPopGroupsThatShareARetryTopicGetOnlyTheirOwn(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "mine")
	b.client.send("x_T", 0, "theirs")
	theirs := func(h *header.PopMessageRequest) { h.Topic = "x_T" }
	for range 2 {
		b.pop("mine", popAs("G_x"))
		b.pop("theirs", theirs)
		b.skip(popInvisible)
	}
}

// 9583, 11174, 7412: handles went stale. 10278, 4783: renewals outlived the message.
func TestPopChangeInvisible(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d")
	got := b.pop("a b c d")
	b.skip(popInvisible / 2)
	before := b.clk.NowMs()
	renewed := b.change(got[1], popInvisible)
	if at := renewed.handle.PopTimeMs + renewed.handle.InvisibleMs - popInvisible.Milliseconds(); at < before ||
		at > b.clk.NowMs() {
		t.Errorf("the new handle %v does not end one hour after %d", renewed.handle, before)
	}
	b.change(got[0], popInvisible)
	b.change(got[2], popInvisible)
	suspend := changeHeader(got[3].handle, -time.Second)
	suspend.Suspend = true
	b.client.ok(code.ChangeMessageInvisibleTime, suspend, nil)
	b.skip(popInvisible * 3 / 4)
	again := b.pop("d")[0]
	b.equal("retries after a suspension", again.ReconsumeTimes(), 0)
	b.ack(got[0], renewed, again)
	b.change(got[0], 0)
	b.skip(popInvisible)
	b.pop("c")
}

func TestPopLateAckCancelsTheRetry(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c")
	got := b.pop("a b c")
	b.skip(popInvisible)
	b.ack(got[0])
	b.pop("b", popAtMost(1))
	b.pop("c")
	b.ack(got[1])
	b.skip(popInvisible)
	b.ack(got[2])
	b.pop("")
}

// 9956, 5408: many equal deadlines stalled the revive service.
func TestPopManyEqualDeadlines(t *testing.T) {
	t.Parallel()
	const n = lease.MaxCopies + 64
	b := startPopBroker(t, 1)
	b.fill(0, strings.Repeat("m ", n))
	batch := strings.TrimSpace(strings.Repeat("m ", 32))
	first := b.pop(batch)[0]
	b.change(first, popInvisible/2)
	for range n/32 - 1 {
		b.pop(batch)
	}
	b.skip(popInvisible / 2)
	b.skip(popInvisible)
	b.equal("retries", len(b.all("%RETRY%G_T", 0)), n)
	b.client.refused(code.AckMessage, ackHeader(first.handle), nil, code.NoMessage, "may be delivered again")
}

// 7914: messages were lost under random acks.
func TestPopConcurrentConsumersShareNothing(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	for i := range 200 {
		b.fill(int32(i%2), fmt.Sprint(i))
	}
	for _, want := range []int{200, 100} {
		var wg sync.WaitGroup
		seen := make(chan string, 1000)
		for range 6 {
			c := b.connect()
			wg.Go(func() {
				for more := true; more; {
					list := b.deliveries(c.call(code.PopMessage, popHeader(popAtMost(3)), nil))
					for _, d := range list {
						if seen <- string(d.Body()); d.QueueOffset()%2 == 0 {
							b.ack(d)
						}
					}
					more = len(list) > 0
				}
			})
		}
		wg.Wait()
		total, distinct := len(seen), map[string]bool{}
		for range total {
			distinct[<-seen] = true
		}
		b.equal("deliveries, and distinct ones", []int{total, len(distinct)}, []int{want, want})
		b.skip(popInvisible)
	}
}

func batchAckOf(list ...popDelivery) (req body.BatchAckMessageRequestBody) {
	for _, d := range list {
		h := d.handle
		a := body.BatchAck{
			ConsumerGroup: "G", Topic: "T", Retry: fmt.Sprint(h.Source), QueueID: h.QueueID,
			StartOffset: h.StartOffset, PopTime: h.PopTimeMs, ReviveQueueID: h.ReviveQueue,
		}
		a.BitSet.Set(int(h.Offset - h.StartOffset))
		req.Acks = append(req.Acks, a)
	}
	return req
}

// 11180: offsets were cut to 32 bits. 10256: acknowledged records stayed in memory.
func TestPopBatchAck(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d")
	first, second := b.pop("a b", popAtMost(2)), b.pop("c d")
	req := batchAckOf(first[0], first[1], second[1])
	req.Acks[0].StartOffset += 1 << 32
	b.client.ok(code.BatchAckMessage, nil, req)
	b.skip(popInvisible)
	b.client.ok(code.BatchAckMessage, nil, batchAckOf(b.pop("a c")...))
	b.equal("in flight", b.popper.Gauges().InFlight, 0)

	b.client.refused(code.BatchAckMessage, nil, nil, code.NoMessage, "no acks")
	req.Acks[0].BitSet = []byte(strings.Repeat("\xff", 4096))
	b.client.refused(code.BatchAckMessage, nil, req, code.InvalidParameter, "at most")
	req.Acks[0].Retry = "3"
	b.client.refused(code.BatchAckMessage, nil, req, code.SystemError, "retry mark")
}

func TestPopBadRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b")
	b.putGroup("off", func(g *body.SubscriptionGroupConfig) { g.ConsumeEnable = false })
	for remark, c := range map[string]struct {
		option popOption
		want   code.Response
	}{
		"large than 32":    {popAtMost(33), code.InvalidParameter},
		"at least 1":       {popAtMost(0), code.InvalidParameter},
		"attemptId":        {popOrdered(strings.Repeat("x", 300)), code.InvalidParameter},
		"no permission":    {popAs("off"), code.NoPermission},
		"group not exist":  {popAs("a b"), code.SubscriptionGroupNotExist},
		"parse":            {popWhere("SQL92", "a >"), code.SubscriptionParseFailed},
		"topic[U]":         {func(h *header.PopMessageRequest) { h.Topic = "U" }, code.TopicNotExist},
		"queueId[1]":       {func(h *header.PopMessageRequest) { h.QueueID = 1 }, code.InvalidParameter},
		"timerMaxDelaySec": {func(h *header.PopMessageRequest) { h.InvisibleTime = 1<<63 - 1 }, code.SystemError},
	} {
		b.client.refused(code.PopMessage, popHeader(c.option), nil, c.want, remark)
	}
	valid := b.pop("a", popAtMost(1))[0].handle
	for _, c := range []struct {
		forge func(*receipt.Handle)
		want  code.Response
	}{
		{func(h *receipt.Handle) { h.PopTimeMs++ }, code.Success},
		{func(h *receipt.Handle) { h.Offset = 1 }, code.Success},
		{func(h *receipt.Handle) { h.Offset = 1 << 32 }, code.NoMessage},
		{func(h *receipt.Handle) { h.QueueID = 1 }, code.MessageIllegal},
		{func(h *receipt.Handle) { h.Source = receipt.RetryV2 }, code.TopicNotExist},
	} {
		h := valid
		c.forge(&h)
		b.client.refused(code.AckMessage, ackHeader(h), nil, c.want, "")
		b.client.refused(code.ChangeMessageInvisibleTime, changeHeader(h, 9*popInvisible), nil, c.want, "")
	}
	b.client.ok(code.UpdateBrokerConfig, nil, "timerMaxDelaySec=3600")
	tooLong := changeHeader(valid, 2*time.Hour)
	b.client.refused(code.ChangeMessageInvisibleTime, tooLong, nil, code.SystemError, "allows")
	b.ack(b.pop("b")...)
	b.skip(popInvisible)
	b.pop("a")
}

// 7117: messages in a new queue were skipped.
func TestPopFirstOffset(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "initPopOffsetByCheckMsgInMem", "false")
	b.pop("", popFromEnd)
	b.fill(0, "a b c")
	b.pop("a b c", popFromEnd)
	b.pop("c", popFromEnd, popAs("late"))
	b.client.ok(code.UpdateBrokerConfig, nil, "initPopOffsetByCheckMsgInMem=true")
	b.pop("a b c", popFromEnd, popAs("recent"))
	b.client.ok(code.UpdateBrokerConfig, nil, "initPopOffsetByCheckMsgInMem=false")
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil)
	b.fill(1, "d e")
	b.pop("d e", popFromEnd)
}

// 8479: the leases of a deleted topic hit the messages of its successor.
func TestPopDeletionEndsLeases(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b")
	b.change(b.pop("a b")[0], 0)
	b.skip(0)
	b.awaitOffset("T", 2)
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
	b.fill(0, "x y z")
	b.skip(popInvisible)
	b.pop("x y z")
	b.client.ok(code.DeleteSubscriptionGroup, &header.DeleteSubscriptionGroupRequest{GroupName: "G"}, nil)
	b.equal("in flight", b.popper.Gauges().InFlight, 0)
}

func TestPopFollowsResetsAndCommits(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c")
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.commitOffset("G", "T", 0, 1)
	old := b.pop("b c", popOrdered("1"))
	b.skip(time.Second)
	answer := b.holdPop(popOrdered("2"))
	b.client.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
		Topic: "T", Group: "G", QueueID: header.Some[int32](0), Offset: header.Some[int64](0),
	}, nil)
	again := b.expectPopped("a b c", answer())
	b.ack(old...)
	b.equal("in flight", b.popper.Gauges().InFlight, 3)
	b.ack(again...)
	b.awaitOffset("T", 3)
	b.equal("queried offset", b.client.startOffset("G", "T", 0), 3)
	b.commitOffset("G", "T", 0, 2)
	b.pop("c")
}

func TestPopFollowsACommitOfTheOffsetThatIsStillStored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b")
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.commitOffset("G", "T", 0, 0)
		b.ack(b.pop("a b", popOrdered("1"))...)
		b.commitOffset("G", "T", 0, 0)
		b.pop("a b", popOrdered("2"))
	})
}

// 7724: the next message was revived in place of a deleted one. 10658: it blocked all others.
func TestPopDropsOnlyDeletedMessages(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b")
	b.pop("a b")
	b.store.Queues.Get("T", 0).Cut(1)
	b.skip(popInvisible)
	b.pop("a")
	b.equal("warnings", b.logs.FilterMessageSnippet("deleted from the log").Len(), 1)
}

func TestPopRetriesAMessageWithFullProperties(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a", "p", strings.Repeat("x", message.MaxProperties-50))
	for retries := range 3 {
		b.equal("retries", b.pop("a")[0].ReconsumeTimes(), retries)
		b.skip(popInvisible)
	}
}

func TestPopIgnoresStepsOfTheWallClock(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a")
	b.pop("a")
	b.time.wall.Store(int64(5 * popInvisible))
	b.skip(0)
	b.pop("")
	b.time.wall.Store(int64(-5 * popInvisible))
	b.skip(popInvisible)
	b.pop("a")
}
