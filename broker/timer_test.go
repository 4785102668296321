package broker

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func recallRequest(topic, handle string) *header.RecallMessageRequest {
	return &header.RecallMessageRequest{Topic: topic, RecallHandle: handle}
}

func timedSend(props ...string) *header.SendMessageRequestV2 {
	return &header.SendMessageRequestV2{
		ProducerGroup: "producers", Topic: "T", DefaultTopic: "TBW102", Properties: propText(props...),
	}
}

func (b *testBroker) msFromNow(ms int64) string { return strconv.FormatInt(b.clk.NowMs()+ms, 10) }

func (b *testBroker) expectTimers(want int64) {
	b.t.Helper()
	answer := decode[body.TimerMetricsSerializeWrapper](b.t, b.client.ok(code.GetTimerMetrics, nil, nil).Body)
	got, status := answer.TimingCount["T"].Count, b.gauges.Status()["timerCongestNum"]
	if got != want || status != strconv.FormatInt(want, 10) {
		b.t.Fatalf("%d timers are pending, and %s by brokerStatus; want %d", got, status, want)
	}
}

func TestTimerMessages(t *testing.T) {
	t.Parallel()
	b := promBroker(t, map[string]string{"timerStopDequeue": "true", "recallMessageEnable": "true"})
	if r := b.client.send("T", 1, "past", message.PropTimerDeliverMs, "5"); r.RecallHandle != "" {
		t.Error("an ordinary message has a recall handle")
	}
	b.client.send("T", 1, "forwarded", message.PropTimerDelaySec, "600", message.PropTimerOutMs, "5")
	first := b.client.send("T", 1, "ms", message.PropTimerDelayMs, "1", "TIMER_DUE_MS", b.msFromNow(1e9), "k", "v")
	b.client.send("T", 1, "seconds win", message.PropTimerDelayMs, "1", message.PropTimerDelaySec, "600")
	recalled := b.client.send("T", 1, "recalled", message.PropTimerDelayMs, "1")
	b.client.ok(code.RecallMessage, recallRequest("T", recalled.RecallHandle), nil)
	b.restart()
	if n := len(b.all("T", 1)); n != 2 {
		t.Fatalf("%d messages are visible under timerStopDequeue", n)
	}
	b.keys["timerStopDequeue"] = "false"
	b.restart()
	b.client.send("Gone", 0, "orphan", message.PropTimerDelaySec, "600")
	check.NoError(t, b.commit(state.TopicDelete("Gone")))
	b.client.send("T", 1, "last", message.PropTimerDelayMs, "50")
	b.until("the deliveries", func() bool { return len(b.all("T", 1)) >= 4 && b.derived.timers.Pending()["T"] == 1 })
	got := b.all("T", 1)
	if want := []string{"past", "forwarded", "ms", "last"}; !slices.Equal(bodies(got), want) {
		t.Fatalf("got %q, want %q", bodies(got), want)
	}
	p := got[2].Properties().Map()
	if p["k"] != "v" || p[message.PropUniqueKey] != first.TransactionID || p["TIMER_DEQUEUE_MS"] == "" {
		t.Errorf("the delivered message has the properties %v", p)
	}
	b.client.refused(code.RecallMessage, recallRequest("T", first.RecallHandle), nil,
		code.IllegalOperation, "timestamp invalid")
	b.expectTimers(1)
	b.expectSeries("rocketmq_timing_messages", `topic="T"`, "1")
	b.expectSeries("rocketmq_timer_dequeue_total", `topic="T"`, "2")
	b.expectSeries("rocketmq_timer_message_snapshot", `timer_bound_s="900"`, "1")
	b.expectSeries("rocketmq_go_timer_events_total", `event="dropped"`, "1")
}

func (b *testBroker) expectSeries(name, label, want string) {
	b.t.Helper()
	for series, value := range b.scraped() {
		if strings.HasPrefix(series, name+"{") && strings.Contains(series, label) && value == want {
			return
		}
	}
	b.t.Errorf("%s{%s} is not %s", name, label, want)
}

func TestTimerSendRefusals(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"timerMaxDelaySec": "1000", "timerCongestNumEachSlot": "1"})
	at := b.msFromNow(900_000)
	b.client.send("T", 0, "x", message.PropTimerDeliverMs, at, message.PropUniqueKey, "K")
	b.client.send("T", 0, "x", message.PropTimerDeliverMs, at)
	b.client.refused(code.SendMessageV2, timedSend(message.PropTimerDeliverMs, at), "x",
		code.SystemError, "flow control")
	for _, props := range [][]string{
		{message.PropTimerDelaySec, "1001"}, {message.PropTimerDelaySec, "9223372036854775807"},
		{message.PropTimerDelayMs, "1000001"}, {message.PropTimerDelayMs, "soon"},
		{message.PropTimerDeliverMs, b.msFromNow(2e6)}, {message.PropTimerDeliverMs, "5", "TIMER_DEL_UNIQKEY", "K"},
	} {
		b.client.refused(code.SendMessageV2, timedSend(props...), "x", code.MessageIllegal, "max delay 1000000ms")
	}
	b.expectTimers(2)
	b.client.send("T", 0, "x", message.PropTimerDeliverMs, at, "TIMER_DEL_UNIQKEY", "T+K")
	b.expectTimers(1)
	b.client.refused(code.RecallMessage, recallRequest("T", "x"), nil, code.NoPermission, "forbidden")
	b.keys["timerWheelEnable"] = "false"
	b.restart()
	b.client.refused(code.SendMessageV2, timedSend(message.PropTimerDelaySec, "1"), "x",
		code.SystemError, "timerWheelEnable is false")
}

func TestRecallRefusals(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"recallMessageEnable": "true"})
	handle := b.client.send("T", 0, "x", message.PropTimerDelaySec, "600", message.PropUniqueKey, "K").RecallHandle
	h, err := rocketmq.ParseRecallHandle(handle)
	check.NoError(t, err)
	forged := func(topic, broker string, dueMs int64, key string) string {
		h := rocketmq.RecallHandle{Topic: topic, BrokerName: broker, DueMs: dueMs, UniqueKey: key}
		return string(h.Append(nil))
	}
	for bad, remark := range map[string]string{
		"x": "recall handle is invalid", forged("U", "b", h.DueMs, "K"): "topic not match",
		forged("T", "c", h.DueMs, "K"): "broker service not available",
		forged("T", "b", -1, "K"):      "timestamp invalid", forged("T", "b", 1<<63-7, "K"): "timestamp invalid",
	} {
		b.client.refused(code.RecallMessage, recallRequest("T", bad), nil, code.IllegalOperation, remark)
	}
	b.client.refused(code.RecallMessage, recallRequest("U", handle), nil, code.TopicNotExist, "not exist")
	b.client.ok(code.RecallMessage, recallRequest("T", forged("T", "b", h.DueMs, "other")), nil)
	b.keys["brokerPermission"], b.keys["allowRecallWhenBrokerNotWriteable"] = "4", "false"
	b.restart()
	b.client.refused(code.RecallMessage, recallRequest("T", handle), nil, code.ServiceNotAvailable, "not available")
	b.expectTimers(1)
	delete(b.keys, "allowRecallWhenBrokerNotWriteable")
	b.restart()
	for range 2 {
		b.client.ok(code.RecallMessage, recallRequest("T", handle), nil)
		b.expectTimers(0)
	}
}

func TestRecallCoversTheCopiesOfARetriedSend(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{"recallMessageEnable": "true"})
		sendAfter := func(pause time.Duration, text string) (handle string) {
			time.Sleep(pause)
			return b.client.send("T", 0, text, message.PropTimerDelaySec, "60", message.PropUniqueKey, "K").RecallHandle
		}
		// An application can also use one message object, and so one id, for several messages.
		sendAfter(0, "m")
		sendAfter(20*time.Second, "other")
		b.client.send("T", 0, "m", message.PropTimerDelaySec, "60", message.PropUniqueKey, "K", "order", "another")
		sendAfter(time.Second, "m")
		handle := sendAfter(3*time.Second, "m")
		sendAfter(time.Second, "m")
		b.client.ok(code.RecallMessage, recallRequest("T", handle), nil)
		time.Sleep(2 * time.Minute)
		_, got := b.client.pull("G", "T", 0, 0)
		check.Equal(t, "the messages that arrive", fmt.Sprint(bodies(got)), "[m other m m]")
	})
}

func TestRetriedTimerSendKeepsItsHandle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"recallMessageEnable": "true"})
		if err := g.master.commit(state.TopicPut(&body.TopicConfig{
			TopicName: "T", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
			Attributes: map[string]string{"dedup.window.seconds": "60"},
		})); err != nil {
			t.Fatal(err)
		}
		g.master.client.send("T", 0, "x", message.PropTimerDelaySec, "600", message.PropUniqueKey, "K")
		retry := g.replica.client.send("T", 0, "x", message.PropTimerDelaySec, "700", message.PropUniqueKey, "K")
		g.master.expectTimers(1)
		g.replica.client.ok(code.RecallMessage, recallRequest("T", retry.RecallHandle), nil)
		g.master.expectTimers(0)
	})
}
