package rocketmq

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestStoredMarks(t *testing.T) {
	kinds := map[MarkKind]bool{}
	for stored, mark := range map[int64]Mark{
		0: {}, 7: {MarkTransaction, 7}, 1<<62 - 1: {MarkTransaction, 1<<62 - 1},
		1 << 62: {MarkDedup, 0}, 1<<62 + 60: {MarkDedup, 60}, math.MaxInt64: {MarkDedup, 1<<62 - 1},
		-1: {Kind: MarkPopRetry},
		-2: {MarkDelay, NoOrigin}, -6: {MarkDelay, 0}, -406: {MarkDelay, 100},
		-3: {MarkTimer, NoOrigin}, -7: {MarkTimer, 0}, -407: {MarkTimer, 100},
		-4: {MarkHandover, NoOrigin}, -408: {MarkHandover, 100}, -409: {MarkOrigin, 100},
	} {
		check.Equal(t, "decoded", DecodeMark(stored), mark)
		check.Equal(t, "encoded", mark.Encode(), stored)
		kinds[mark.Kind] = true
	}
	check.Equal(t, "kinds with a stored example", len(kinds), int(MarkKinds))
	for k := MarkDelay; k < MarkKinds; k++ { // A kind beyond the two bits would decode as another.
		check.Equal(t, "round trip", DecodeMark(Mark{k, 5}.Encode()), Mark{k, 5})
	}
}

func TestTopicTraits(t *testing.T) {
	for name, want := range map[string]Trait{
		"Orders": 0, "TBW1020": 0, "%RETRY%G": 0, "SCHEDULE_TOPIC_XXX": 0,
		"TBW102": reserved, "rmq_sys_x": reserved, "RMQ_SYS_x": System, "%LMQ%a": System,
		"RMQ_SYS_TRACE_TOPIC":         System | NoGRPC,
		"rmq_sys_castor_state":        reserved | NoSends,
		"rmq_sys_REVIVE_LOG_c":        reserved | NoSends,
		"SCHEDULE_TOPIC_XXXX":         reserved | NoSends | Staging,
		"rmq_sys_wheel_timer":         reserved | NoSends | Staging,
		"RMQ_SYS_TRANS_HALF_TOPIC":    reserved | NoSends | Staging | Undecided,
		"TRANS_CHECK_MAX_TIME_TOPIC":  reserved | NoSends | Staging | Undecided,
		"RMQ_SYS_TRANS_OP_HALF_TOPIC": reserved | NoSends | Progress,
	} {
		for trait := System; trait <= Progress; trait <<= 1 {
			if TopicIs(name, trait) != (want&trait != 0) {
				t.Errorf("%s is wrong about the trait %b", name, trait)
			}
		}
	}
	for _, row := range Topics {
		check.Equal(t, "no earlier row hides "+row.Name, TopicIs(row.Name, row.Traits|System), true)
	}
}

func TestGroupNames(t *testing.T) {
	for name, want := range map[string]bool{
		"TOOLS_CONSUMER": true, "DEFAULT_CONSUMER": true, "CID_RMQ_SYS_X": true, "CID_RMQ_SYS": false, "G": false,
	} {
		check.Equal(t, name, IsSystemGroup(name), want)
	}
	for name, want := range map[string]bool{"%RETRY%G": true, "%DLQ%G": true, "%LMQ%G": false, "G": false} {
		check.Equal(t, name, IsGroupTopic(name), want)
	}
}

// The expected names are spelled out, because applications and Java brokers see them.
func TestEachCopyOfAMessageWithEveryProperty(t *testing.T) {
	const (
		times   = " TIMER_DELAY_MS TIMER_DELAY_SEC TIMER_DELIVER_MS"
		real    = " REAL_QID REAL_TOPIC"
		dlq     = " DLQ_ORIGIN_MESSAGE_ID DLQ_ORIGIN_TOPIC CASTOR_UNDELIVERABLE CASTOR_ATTEMPTS"
		broker  = " CLUSTER MSG_REGION TRACE_ON POP_CK"
		history = " TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS"
		packed  = " INNER_NUM INNER_BASE"
		held    = times + real + packed + " DELAY TRAN_MSG TIMER_OUT_MS TIMER_DUE_MS TIMER_CLOCK_ERA " +
			"TIMER_DEL_UNIQKEY CASTOR_POP_ORIGIN CASTOR_OWNER"
		tools = held + broker + history + " WAIT TIMER_ROLL_TIMES INNER_MULTI_QUEUE_OFFSET"
	)
	drops := map[Copy]string{
		Send:       broker + real + " TIMER_DUE_MS TIMER_CLOCK_ERA CASTOR_OWNER __RMQ.TRANSIENT.x",
		Half:       "__transactionId__ TRANSACTION_CHECK_TIMES",
		DeadLetter: "DELAY" + dlq,
		Retry: "DELAY RETRY_TOPIC ORIGIN_MESSAGE_ID CASTOR_OWNER CASTOR_POP_ORIGIN" +
			dlq + real + times + packed + " CASTOR_GROUP CASTOR_CLAIMED",
		DelayDelivery: "DELAY" + times,
		TimerDelivery: "TIMER_CLOCK_ERA" + history,
		TimerRoll:     "TIMER_ROLL_TIMES",
		TimerAdoption: "TIMER_CLOCK_ERA TIMER_DUE_MS" + history,
		Transaction:   "TRANSACTION_CHECK_TIMES CASTOR_OWNER",
		PopRetry:      "1ST_POP_TIME ORIGIN_GROUP CASTOR_POP_ORIGIN CASTOR_OWNER CASTOR_GROUP CASTOR_CLAIMED" + packed,
		PopDelivery:   "POP_CK CASTOR_POP_ORIGIN",
		Escape:        held + " __STARTDELIVERTIME",
		Replay:        "",
		Resend: tools + dlq + " RETRY_TOPIC RECONSUME_TIME MAX_RECONSUME_TIMES CONSUME_START_TIME 1ST_POP_TIME" +
			" TIMER_DELAY_LEVEL TIMER_WEIGHT __STARTDELIVERTIME __transactionId__ TRANSACTION_CHECK_TIMES" +
			" CASTOR_GROUP CASTOR_SAVED_OFFSET",
		Mirror:   tools + " PGROUP TRANSACTION_CHECK_TIMES MIRROR_ORIGIN __STARTDELIVERTIME CASTOR_SAVED_OFFSET",
		Handover: real + packed + " TIMER_OUT_MS TIMER_DUE_MS TIMER_CLOCK_ERA",
	}
	born, host := netip.MustParseAddrPort("10.0.0.1:1"), netip.MustParseAddrPort("10.0.0.2:2")
	d := message.Draft{
		Topic: "T", Flag: 3, SysFlag: message.FlagCompressed, ReconsumeTimes: 4, BornTimestamp: 5, BornHost: born,
		StoreHost: born, PreparedOffset: -1, Body: []byte("body"), CRC: true,
	}
	for _, name := range append(slices.Collect(maps.Keys(Properties)), "mine", message.TransientPrefix+"x") {
		if name != message.PropCRC32 {
			d.Properties = message.AppendProp(d.Properties, name, "1")
		}
	}
	original := stored(t, &d)
	for step := Send; step != 0; step <<= 1 {
		names, listed := drops[step]
		check.Equal(t, "the step is listed", listed, true)
		want := original.Properties().Map()
		if step != Replay {
			names += " CASTOR_HANDOVER_DUE_MS"
		}
		for _, name := range append(strings.Fields(names), message.PropCRC32, "CASTOR_HANDOVER") {
			delete(want, name)
		}
		c := step.Draft(original, host, nil)
		if got := message.Props(c.Properties).Map(); !maps.Equal(got, want) {
			t.Errorf("step %b keeps %v, want %v", step, got, want)
		}
		check.Equal(t, "filtered", string(step.Filter(original.Properties())), string(c.Properties))
		check.Equal(t, "allocations without a drop", testing.AllocsPerRun(1, func() { step.Filter(c.Properties) }), 0)
		c.Topic = "U"
		v := stored(t, &c)
		check.NoError(t, v.Verify(0))
		if v.Flag() != 3 || v.SysFlag() != message.FlagCompressed || v.ReconsumeTimes() != 4 ||
			v.BornTimestamp() != 5 || v.BornHost() != born || v.StoreHost() != host ||
			string(v.Body()) != "body" || MarkOf(v) != (Mark{}) || !c.CRC {
			t.Errorf("step %b gives %+v", step, c)
		}
	}
	d.CRC = false
	check.Equal(t, "the checksum of a copy without one", Retry.Draft(stored(t, &d), host, nil).CRC, false)
}

func stored(t *testing.T, d *message.Draft) *message.View {
	v := new(message.View)
	check.NoError(t, d.Prepare())
	check.NoError(t, v.Parse(d.Encode(nil, 0, 0, 1)))
	return v
}
