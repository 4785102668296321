package broker

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// mqttQueue is a name as rocketmq-mqtt makes them.
const mqttQueue = "%LMQ%home%+%温度 GID@@@1%#%"

func (p *peer) pulled(group, topic string) string {
	p.b.t.Helper()
	_, got := p.pull(group, topic, 0, 0)
	return strings.Join(bodies(got), " ")
}

// offsetOf returns the field "offset" of a reply.
func (p *peer) offsetOf(rc code.Request, h header.Appender) string {
	p.b.t.Helper()
	offset, _ := p.ok(rc, h, nil).Ext("offset")
	return offset
}

func popFrom(topic string) popOption { return func(h *header.PopMessageRequest) { h.Topic = topic } }

func TestAnyLMQIsReadWithoutBeingCreated(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2, "autoCreateSubscriptionGroup", "false", "autoCreateTopicEnable", "false")
	p, before := b.client, b.store.State.TopicsAndGroups()
	b.want("unused", p.read(pullRequest("%LMQ%g", mqttQueue, 0, 0)), "PULL_NOT_FOUND 0")
	p.refused(code.PullMessage, pullRequest("%LMQ%g", mqttQueue, 1, 0), nil, code.InvalidParameter, "queueId[1]")
	p.refused(code.PullMessage, pullRequest("G", mqttQueue, 0, 0), nil, code.SubscriptionGroupNotExist, "")
	tooLong := "%LMQ%" + strings.Repeat("x", 508)
	p.refused(code.PullMessage, pullRequest("%LMQ%g", tooLong, 0, 0), nil, code.TopicNotExist, "")

	wait := pullRequest(rocketmq.MQTTGroup, mqttQueue, 0, 0)
	wait.SysFlag, wait.SuspendTimeoutMillis = wait.SysFlag|rocketmq.PullSuspend, math.MaxInt32
	held := p.post(code.PullMessage, wait, nil)
	b.until("the pull is held", func() bool { return b.polls.Len() == 1 })
	b.fill(1, "other")
	b.fill(1, "a", multiDispatch, mqttQueue)
	first := p.records((<-held).Body)[0]
	b.equal("record", []any{string(first.Topic()), first.QueueID(), first.QueueOffset()}, "[T 1 1]")
	p.send(mqttQueue, 0, "direct")
	b.want("both", p.pulled(rocketmq.MQTTGroup, mqttQueue), "a direct")

	queue := rawHeader{"topic": mqttQueue, "queueId": "0", "consumerGroup": "%LMQ%g", "timestamp": "0"}
	b.want("max", p.offsetOf(code.GetMaxOffset, queue), "2")
	b.want("min", p.offsetOf(code.GetMinOffset, queue), "0")
	b.want("by time", p.offsetOf(code.SearchOffsetByTimestamp, queue), "0")
	b.commitOffset("%LMQ%g", mqttQueue, 0, 1)
	b.want("committed", p.offsetOf(code.QueryConsumerOffset, queue), "1")
	reset := header.ResetOffsetRequest{Group: "%LMQ%g", Topic: mqttQueue, Timestamp: -1}
	p.ok(code.InvokeBrokerToResetOffset, &reset, nil)
	b.want("reset", p.offsetOf(code.QueryConsumerOffset, queue), "2")

	p.ok(code.UpdateAndCreateTopic, newTopic(mqttQueue, 8), nil)
	settings := newTopic(mqttQueue, 1)
	settings.Attributes = "+message.type=FIFO"
	p.refused(code.UpdateAndCreateTopic, settings, nil, code.InvalidParameter, "has no settings")
	settings.Attributes, settings.Perm = "", rocketmq.PermRead
	p.refused(code.UpdateAndCreateTopic, settings, nil, code.InvalidParameter, "has no settings")
	p.refused(code.EmptyTopic, queue, nil, code.InvalidParameter, "cannot be emptied")
	config := decode[body.TopicConfig](t, p.ok(code.GetTopicConfig, queue, nil).Body)
	b.equal("configuration", []any{config.ReadQueueNums, config.WriteQueueNums, config.Perm}, "[1 1 6]")
	own := body.MessageQueue{Topic: mqttQueue, BrokerName: b.conf.Load().BrokerName}
	table := decode[body.TopicStatsTable](t, p.ok(code.GetTopicStatsInfo, queue, nil).Body).OffsetTable
	b.equal("statistics", []any{len(table), table[own].MaxOffset}, "[1 2]")
	ask := body.QueryAssignmentRequestBody{Topic: mqttQueue, ConsumerGroup: "%LMQ%g", MessageModel: body.Broadcasting}
	given := decode[body.QueryAssignmentResponseBody](t, p.ok(code.QueryAssignment, nil, &ask).Body)
	b.equal("assignment", []any{len(given.MessageQueueAssignments), given.MessageQueueAssignments[0].MessageQueue},
		[]any{1, own})
	b.want("stored topics and groups", b.store.State.TopicsAndGroups(), before)

	p.ok(code.CleanUnusedTopic, nil, nil)
	b.want("after cleaning", p.offsetOf(code.GetMaxOffset, queue), "2")
	p.ok(code.DeleteTopicInBroker, queue, nil)
	b.equal("deleted", []any{p.offsetOf(code.GetMaxOffset, queue), b.offset("%LMQ%g", mqttQueue, 0)}, "[0 -1]")
}

func TestLiteTopicIsReadBesideItsParent(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "other")
	b.fill(0, "a b", rocketmq.PropLiteTopic, "x")
	h := pullRequest("G", "T", 0, 0)
	h.LiteTopic = "x"
	b.want("pull", b.client.read(h), "SUCCESS 2")
	search := header.SearchOffsetRequest{Topic: "T", LiteTopic: "x", Timestamp: math.MaxInt64}
	b.want("search", b.client.offsetOf(code.SearchOffsetByTimestamp, &search), "2")
	check.NoError(t, b.meta.SetReadable("G", "T", false, nil))
	b.client.refused(code.PopMessage, popHeader(popFrom("%LMQ%$T$x")), nil, code.NoPermission, "forbidden")
	closed := newTopic("T", 1)
	closed.Perm = rocketmq.PermWrite
	b.client.ok(code.UpdateAndCreateTopic, closed, nil)
	b.client.refused(code.PullMessage, h, nil, code.NoPermission, "forbidden")
	h.LiteTopic = "x$y"
	b.client.refused(code.PullMessage, h, nil, code.InvalidParameter, "letters, digits")
}

func TestPopCountsInTheLMQAndRetries(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	from := popFrom(mqttQueue)
	b.fill(1, "x y z")
	held := b.holdPop(from, popFromEnd)
	b.fill(1, "a", multiDispatch, "%LMQ%other,"+mqttQueue)
	got := b.expectPopped("a", held())
	b.fill(0, "b", multiDispatch, mqttQueue)
	b.client.send(mqttQueue, 0, "c")
	got = append(got, b.pop("b c", from)...)
	b.want("offsets", got[0].header.MsgOffsetInfo+";"+got[1].header.MsgOffsetInfo, "0 0 0;0 0 1,2")
	ack := func(d popDelivery) {
		h := ackHeader(d.handle)
		h.Topic = d.handle.Source.Topic("G", mqttQueue)
		b.client.ok(code.AckMessage, h, nil)
	}
	ack(got[0])
	longer := changeHeader(got[2].handle, 10*popInvisible)
	longer.Topic = mqttQueue
	b.client.ok(code.ChangeMessageInvisibleTime, longer, nil)
	b.awaitOffset(mqttQueue, 3)
	b.restart()
	b.skip(2 * popInvisible)
	retry := b.pop("b", from)[0]
	b.equal("retry", []any{string(retry.Topic()), retry.ReconsumeTimes(), retry.handle.Source},
		[]any{mqttQueue, 1, receipt.RetryV1})
	ack(retry)
	b.restart()
	b.skip(10 * popInvisible)
	b.pop("c", from)
	b.pop("a b c", from, popAs("%LMQ%g"), popOrdered("1"))
	b.until("the implied group has an offset", func() bool { return b.offset("%LMQ%g", mqttQueue, 0) == 0 })
	for _, name := range []string{"%LMQ%/../x", `%LMQ%a\b`, "%LMQ%a\nb"} {
		b.client.refused(code.PopMessage, popHeader(popFrom(name)), nil, code.InvalidParameter, "cannot be popped")
	}
}

func TestReadingLMQsLeavesNoRowForEach(t *testing.T) {
	t.Parallel()
	for keep, want := range map[string]int{"false": 1, "true": 3} {
		b := startPopBroker(t, 1, "enableLmqStats", keep)
		b.fill(0, "m", multiDispatch, "%LMQ%0,%LMQ%1,%LMQ%2")
		for i := range 3 {
			name := fmt.Sprint("%LMQ%", i)
			b.want("pulled", b.client.pulled(name, name), "m")
			b.want("pull offset", b.offsets.PullOffset(name, name, 0), int64(-1))
			b.pop("m", popAs(name), popFrom(name))
		}
		rows := 0
		b.stats.EachGroup(func(stats.Consumption) { rows++ })
		b.equal("rows of pulls and pops", []any{rows, len(b.popper.Counts())}, []any{want, want})
	}
}

func TestMessagesThatTheirTopicHidesAreHiddenInLMQs(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.client.send("U", 0, "u", multiDispatch, "%LMQ%a")
	b.fill(0, "old", multiDispatch, "%LMQ%a,%LMQ%$T$x")
	b.client.ok(code.EmptyTopic, rawHeader{"topic": "T"}, nil)
	b.fill(0, "new", multiDispatch, "%LMQ%a,%LMQ%$T$x")
	b.want("LMQ", b.client.pulled("G", "%LMQ%a"), "u new")
	b.want("lite topic", b.client.pulled("G", "%LMQ%$T$x"), "new")
	b.client.ok(code.DeleteTopicInBroker, rawHeader{"topic": "U"}, nil)
	b.want("offset", b.pop("new", popFrom("%LMQ%a"))[0].handle.Offset, int64(2))
}

func TestNoTenantUsesTheLMQOfAnother(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setRule("a", "Allow", "All", "Topic:%LMQ%a-*")
	s.root.setRule("b", "Allow", "All", "Topic:%LMQ%b-*")
	s.root.setRule("b", "Allow", "Pub", "Topic:"+s.conf.Load().BrokerClusterName+rocketmq.ReplySuffix)
	foreign := propText(multiDispatch, "%LMQ%b-1,%LMQ%a-1")
	for _, props := range []string{
		foreign, foreign + propText(message.PropTimerDelayMs, "1"), propText(multiDispatch, "%LMQ%b-1") + foreign,
		propText(multiDispatch, "%LMQ%$a-t$x"),
	} {
		h := header.SendMessageRequestV2{Topic: "b-t", Properties: props}
		s.b.refused(code.SendMessageV2, &h, "x", code.NoPermission, noPermission)
		s.b.refused(code.SendReplyMessageV2, &h, "x", code.NoPermission, noPermission)
		batch := message.AppendBatchItem(nil, 0, []byte("x"), nil)
		batch = message.AppendBatchItem(batch, 0, []byte("y"), message.Props(props))
		h = header.SendMessageRequestV2{Topic: "b-t", Batch: header.Some(true)}
		s.b.refused(code.SendMessageV2, &h, batch, code.NoPermission, noPermission)
	}
	s.b.cannotSend("%LMQ%a-1", noPermission)
	s.b.send("%RETRY%b-g", 0, "A retry enters no LMQ.", multiDispatch, "%LMQ%a-1")
	s.a.send("a-t", 0, "own", multiDispatch, "%LMQ%a-1,%LMQ%$a-t$x")
	for _, queue := range []string{"%LMQ%a-1", "%LMQ%$a-t$x"} {
		s.want(queue, s.a.pulled("a-g", queue), "own")
		s.b.refused(code.PullMessage, pullRequest("b-g", queue, 0, 0), nil, code.NoPermission, noPermission)
		s.b.refused(code.DeleteTopicInBroker, rawHeader{"topic": queue}, nil, code.NoPermission, noPermission)
		s.a.refused(code.PullMessage, pullRequest("%LMQ%a-g", queue, 0, 0), nil, code.NoPermission, noPermission)
	}

	check.NoError(t, s.meta.EnsureQueues("%RETRY%a-g_%LMQ%a-+", 1))
	s.root.setRule("b", "Allow", "All", "Group:a-g_*")
	s.b.refused(code.PullMessage, pullRequest("b-g", "%RETRY%a-g_%LMQ%a-+", 0, 0), nil, code.NoPermission, noPermission)

	s.root.setQuota("Topic:a-t", "messagesOut", 1000)
	s.a.pulled("a-g", "%LMQ%$a-t$x")
	s.want("the parent's quota is charged", s.root.quotas("a-t")[0].Use > 0, true)
}

func TestNameOfAnLMQAddsNoPropertyToAPendingMessage(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setRule("b", "Allow", "All", "Topic:%LMQ%b-*")
	for _, more := range []string{propText(message.PropRealTopic, "a-t"), propText(multiDispatch, "%LMQ%a-1")} {
		for _, pending := range []string{
			propText(message.PropTimerDelayMs, "1"), propText(message.PropDelay, "1"),
			propText(message.PropTransaction, "true", message.PropProducerGroup, "P"),
		} {
			h := header.SendMessageRequestV2{Topic: "%LMQ%b-1\x02" + more, Properties: pending}
			s.b.refused(code.SendMessageV2, &h, "x", code.InvalidParameter, "illegal characters")
		}
	}
}

func TestImpliedGroupsGetRetryTopicsOnlyWithinTheLimits(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	_, offset, _ := message.ParseID(b.client.send("T", 0, "x").MsgID)
	refused := func(group string, rc code.Response, remark string) {
		t.Helper()
		b.client.refused(code.PopMessage, popHeader(popAs(group)), nil, rc, remark)
		back := header.ConsumerSendMsgBackRequest{Group: group, Offset: offset}
		b.client.refused(code.ConsumerSendMsgBack, &back, nil, rc, remark)
		beat := body.HeartbeatData{ClientID: "c", ConsumerDataSet: []body.ConsumerData{{GroupName: group}}}
		b.client.refused(code.HeartBeat, nil, &beat, rc, remark)
		b.want("a retry topic", b.meta.IsStored(message.RetryPrefix+group), false)
	}
	b.commitOffset("%LMQ%GID@@@a+b", mqttQueue, 0, 0)
	refused("%LMQ%GID@@@a+b", code.InvalidParameter, "illegal characters")
	b.prepare = func(b *Broker) { b.meta.MaxEntries = 1 }
	b.restart()
	refused("%LMQ%g", code.SystemBusy, "would exceed the limit")
}

func TestPoppedNamesHaveALimit(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.pop("", popFrom("%LMQ%0"))
	b.prepare = func(b *Broker) { b.meta.MaxNames = 8 }
	b.restart()
	b.fill(0, "m", multiDispatch, "%LMQ%0,%LMQ%1,%LMQ%2,%LMQ%3,%LMQ%4,%LMQ%5")
	for i := range 4 {
		b.pop("m", popFrom(fmt.Sprint("%LMQ%", i)))
	}
	b.client.refused(code.PopMessage, popHeader(popFrom("%LMQ%4")), nil, code.LMQQuotaExceeded, "popped 4 queues")
	b.client.deleteTopicNamed("%LMQ%3")
	b.pop("m", popFrom("%LMQ%4"))
	b.pop("m") // An ordinary topic is not refused, and neither is a name that has a position.
	b.fill(0, "n", multiDispatch, "%LMQ%0")
	b.pop("n", popFrom("%LMQ%0"))
}
