package produce

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const half = "TRAN_MSG=true PGROUP=P "

func attempt(n int32) func(*request) { return func(r *request) { r.ReconsumeTimes = header.Some(n) } }

func TestWhereAMessageIsStored(t *testing.T) {
	const priority = "_SYS_MSG_PRIORITY_="
	past, future := strconv.Itoa(brokertest.StartMs), strconv.Itoa(brokertest.StartMs+1)
	for _, c := range []struct {
		req                         *request
		place, real, kind, priority string
	}{
		{single("DELAY=0 TRAN_MSG=false"), "T/1", "/", "normal", ""},
		{single("__SHARDINGKEY=s"), "T/1", "/", "fifo", ""},
		{single("DELAY=1 __SHARDINGKEY=s"), scheduleTopic + "/0", "T/1", "delay", ""},
		{single("DELAY=19"), scheduleTopic + "/17", "T/1", "delay", ""},
		{single("DELAY=2 TIMER_DELAY_MS=5"), scheduleTopic + "/1", "T/1", "delay", ""},
		{single("TIMER_DELAY_MS=5"), timerTopic + "/0", "T/1", "delay", ""},
		{single("TIMER_DELAY_SEC=5"), timerTopic + "/0", "T/1", "delay", ""},
		{single("TIMER_DELIVER_MS=" + future), timerTopic + "/0", "T/1", "delay", ""},
		{single("TIMER_DELIVER_MS=" + past), "T/1", "/", "delay", ""},
		{single("TIMER_DELAY_MS=5 TIMER_OUT_MS=1"), "T/1", "/", "normal", ""},
		{single(half + "DELAY=0"), halfTopic + "/0", "T/1", "transaction", ""},
		{single(half, attempt(1)), halfTopic + "/0", "T/1", "transaction", ""},
		{single(half+"DELAY=1", attempt(1)), scheduleTopic + "/0", "T/1", "transaction", ""},
		{single(half, to("%RETRY%G", 0)), "%RETRY%G/0", "/", "transaction", ""},
		{single(half, to("%DLQ%G", 0)), "%DLQ%G/0", "/", "transaction", ""},
		{single(priority + "0"), "T/0", "/", "priority", "0"},
		{single(priority + "2"), "T/2", "/", "priority", "2"},
		{single(priority + "4"), "T/3", "/", "priority", "4"},
		{single(priority + "-1"), "T/1", "/", "normal", "-1"},
		{single(priority + "high"), "T/1", "/", "normal", "high"},
		{single(priority + "2 __SHARDINGKEY=s"), "T/1", "/", "fifo", ""},
		{single(priority + "2 DELAY=1"), scheduleTopic + "/0", "T/1", "delay", ""},
		{single(priority+"2", to("%RETRY%G", 0), attempt(99)), "%DLQ%G/0", "/", "normal", "2"},
	} {
		f := newFixture(t)
		f.PutTopic("%RETRY%G", 4)
		f.PutTopic("%DLQ%G", 1)
		result, v := f.send(c.req)
		p := v.Properties().Map()
		what := printed(c.req.Properties)
		prints(t, strings.Join([]string{what, c.place, c.real, c.priority}, " "),
			what, place(v), p["REAL_TOPIC"]+"/"+p["REAL_QID"], p["_SYS_MSG_PRIORITY_"])
		check.Equal(t, what+" is counted as "+c.kind, strings.Contains(f.counted(), "/"+c.kind+"=1"), true)
		wantQueue := c.req.QueueID
		if c.kind == "priority" {
			wantQueue = v.QueueID()
		}
		check.Equal(t, "queue of the result", result.QueueID, wantQueue)
	}
}

func TestHalfMessage(t *testing.T) {
	f, long := newFixture(t), strings.Repeat("n", 255)
	for _, stale := range []string{"", "__transactionId__=old", "TRANSACTION_CHECK_TIMES=3"} {
		_, v := f.send(single(half + "UNIQ_KEY=k " + stale))
		expectProps(t, v.Properties(), added+half+"UNIQ_KEY=k __transactionId__=k REAL_TOPIC=T REAL_QID=1")
	}
	f.send(single("TRAN_MSG=true PGROUP=" + long + " UNIQ_KEY=" + long))
	for properties, want := range map[string]string{
		half + "DELAY=1":                "do not support delayed delivery",
		half + "TIMER_DELAY_MS=1":       "do not support delayed delivery",
		"TRAN_MSG=true":                 "needs the property PGROUP",
		"TRAN_MSG=true PGROUP=n" + long: "limited to 255 bytes",
		half + "UNIQ_KEY=n" + long:      "limited to 255 bytes",
	} {
		refused(t, f.refuse(single(properties)), code.MessageIllegal, want)
	}
	f.admitErr = errTest
	check.Equal(t, "error", f.refuse(single(half)), errTest)
}

func TestTimerMessage(t *testing.T) {
	f := newFixture(t)
	result, v := f.send(single("UNIQ_KEY=k TIMER_DELAY_SEC=2"))
	want := rocketmq.RecallHandle{Topic: "T", BrokerName: "b", DueMs: brokertest.StartMs + 2001, UniqueKey: "k"}
	check.Equal(t, "handle", check.Must(rocketmq.ParseRecallHandle(result.RecallHandle)), want)
	check.Equal(t, "time", string(v.Properties().Lookup("TIMER_OUT_MS")), strconv.FormatInt(want.DueMs-1, 10))
	result, v = f.send(single("TIMER_DELAY_SEC=2", to("%RETRY%G", 0)))
	prints(t, timerTopic+"/0 ", place(v), result.RecallHandle)

	refused(t, f.refuse(single("TIMER_DELAY_SEC=soon")), code.MessageIllegal, "timer message illegal")
	refused(t, f.refuse(single("TIMER_DELIVER_MS=1 TIMER_DEL_UNIQKEY=k")), code.MessageIllegal, "timer message illegal")
	f.Configure(func(c *conf.Broker) { c.TimerWheelEnable = false })
	refused(t, f.refuse(single("TIMER_DELAY_SEC=2")), code.SystemError, "not enabled")
}

func deduplicating(t *testing.T) *fixture {
	f := newFixture(t)
	for _, name := range []string{"T", "%RETRY%G"} {
		f.PutTopic(name, 4, func(c *body.TopicConfig) { c.Attributes[meta.DedupWindowAttribute] = "60" })
	}
	return f
}

func TestRepeatedSendGetsTheFirstResult(t *testing.T) {
	for first, again := range map[string]string{
		"": "", "a=b": "TIMER_DELAY_SEC=9", "TIMER_DELAY_SEC=9": "TIMER_DELAY_SEC=9", "DELAY=3": "DELAY=3",
		"TIMER_OUT_MS=1": "",
	} {
		f := deduplicating(t)
		want, _ := f.send(single("UNIQ_KEY=k " + first))
		counted := f.counted()
		f.Clock.Advance(time.Second)
		got, _ := f.send(single("UNIQ_KEY=k "+again, to("T", 2)))
		check.Equal(t, "result after "+first, got, want)
		check.Equal(t, "statistics", f.counted(), counted)
	}
}

func TestBatchStoresOnlyItsNewMessages(t *testing.T) {
	f := deduplicating(t)
	first, _ := f.send(single("UNIQ_KEY=a"))
	result, _ := f.send(single("", batchOf("UNIQ_KEY=b", "UNIQ_KEY=a", "UNIQ_KEY=c")))
	prints(t, first.MsgID+" 1 3 T/normal=3",
		strings.Split(result.MsgID, ",")[1], result.QueueOffset, len(f.Messages("T", 1)), f.counted())
}

func TestKeysThatMayRecur(t *testing.T) {
	for _, req := range []*request{single(half + "UNIQ_KEY=k"), single("UNIQ_KEY=k", to("%RETRY%G", 0))} {
		f := deduplicating(t)
		f.send(req)
		result, _ := f.send(req)
		check.Equal(t, "offset of the second message", result.QueueOffset, 1)
	}
}

func TestRepeatedSendWaitsForTheFirst(t *testing.T) {
	f := deduplicating(t)
	refused(t, f.refuse(single("a="+strings.Repeat("x", 1<<15))), code.MessageIllegal, "limit 32KB")
	f.Hold()
	f.begin(single("UNIQ_KEY=k"))
	again := f.begin(single("UNIQ_KEY=k"))
	check.Equal(t, "answered before confirmation", again.Completed(), false)
	f.Demote()
	_, err := again.Wait(t)
	refused(t, err, code.ServiceNotAvailable, "whether the message was stored is unknown")
}

func TestAKindHoldsMessagesBack(t *testing.T) {
	const staging = rocketmq.InternalPrefix + "held"
	f := newFixture(t)
	f.deps.Admits = []func(*kind.Send) error{func(m *kind.Send) error {
		if m.Lookup("HOLD") != nil {
			m.DivertTo = staging
		}
		return nil
	}}
	for want, req := range map[string]*request{
		staging + "/0 T": single("HOLD=1"), "T/1 ": single("A=HOLD"),
		"%RETRY%G/0 ": single("HOLD=1", to("%RETRY%G", 0)),
	} {
		_, v := f.send(req)
		brokertest.Prints(t, want, place(v), string(v.Properties().Lookup(message.PropRealTopic)))
	}
	brokertest.Refused(t, f.refuse(single("HOLD=1 DELAY=1")), code.MessageIllegal, "two ways")
	brokertest.Refused(t, f.refuse(single("", batchOf("HOLD=1"))), code.MessageIllegal, "cannot be held back")
}
