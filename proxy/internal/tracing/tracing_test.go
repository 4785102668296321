package tracing

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
)

type world struct {
	*fake.World
	*Recorder
	stop func()
}

func run(t *testing.T, topic string, test func(world)) {
	fake.Run(t, nil, func(w *fake.World) {
		r := New(topic, w.Cluster, w.Logger)
		test(world{w, r, w.Start(r.Run)})
	})
}

func (w world) note(ids ...string) {
	for _, id := range ids {
		w.Recalled("orders", id, true)
	}
}

func (w world) counts(written, dropped int) {
	w.Helper()
	check.Equal(w, "written and dropped", fmt.Sprint(w.Counts()), fmt.Sprint(written, dropped))
}

func keysOf(r *fake.Request) string {
	return string(message.Props(r.Fields["i"]).Lookup(message.PropKeys))
}

func TestWithoutATopicNothingIsWritten(t *testing.T) {
	run(t, "", func(w world) {
		w.note("a")
		w.Pass(time.Minute)
		w.A.Count(code.SendMessageV2, 0)
		w.counts(0, 0)
	})
}

func TestABatchHasEachIDOnceAsAKey(t *testing.T) {
	run(t, "t", func(w world) {
		w.note("b", "a", "b", "", "c d", "c\x02", strings.Repeat("c", maxFieldBytes+1))
		w.Pass(flushInterval)
		check.Equal(w, "keys", keysOf(w.A.One(code.SendMessageV2, "b=t")), "a b")
		w.counts(3, 4)
	})
}

func TestEachMemberOfABroadcastHasItsOwnRequestID(t *testing.T) {
	run(t, "t", func(w world) {
		h := convert.Handle{Handle: receipt.Handle{PopTimeMs: 5, ReviveQueue: receipt.BroadcastQueue, BrokerName: "a"}}
		m := &mqv2.Message{SystemProperties: &mqv2.SystemProperties{MessageId: "id", ReceiptHandle: new(h.String())}}
		for _, member := range []*upstream.Caller{{ClientID: "x"}, {ClientID: "y"}} {
			w.Delivered(member, "g", m)
			w.Finished(member, "g", "orders", h.String(), "id", Consumed)
		}
		w.Pass(flushInterval)
		body := w.A.One(code.SendMessageV2).Body
		check.Equal(w, "records of x", strings.Count(body, "\x015-x\x01"), 2)
		check.Equal(w, "records of y", strings.Count(body, "\x015-y\x01"), 2)
	})
}

func TestTextDoesNotBreakARecord(t *testing.T) {
	run(t, "t", func(w world) {
		text := "\x01\x02\n" + strings.Repeat("é", maxBatchBytes)
		w.Delivered(&upstream.Caller{Addr: netip.MustParseAddrPort("127.0.0.3:1"), ClientID: text}, text,
			&mqv2.Message{SystemProperties: &mqv2.SystemProperties{MessageId: "id", Keys: []string{text}}})
		w.Pass(flushInterval)
		body := w.A.One(code.SendMessageV2).Body
		check.Equal(w, "fields", strings.Count(body, "\x01")+1, 9)
		check.Equal(w, "records", strings.Count(body, "\x02"), 1)
		check.Equal(w, "short and valid", len(body) < 5*maxFieldBytes && utf8.ValidString(body), true)
	})
}

func TestAFullQueueDropsWithoutWaiting(t *testing.T) {
	run(t, "t", func(w world) {
		const perBatch = maxKeyBytes / (maxFieldBytes + 1)
		const total = (maxBatches + 10) * perBatch
		w.A.On(code.SendMessageV2, fake.Hold)
		w.Takes(0, func() {
			for i := range total {
				w.note(fmt.Sprintf("%0*d", maxFieldBytes, i))
				if i == perBatch {
					w.Pass(0) // The writer takes the first batch.
				}
			}
		})
		w.counts(0, 8*perBatch)
		check.Equal(w, "the keys fit", len(w.A.One(code.SendMessageV2).Fields["i"]) <= message.MaxProperties, true)
		w.Takes(stopTimeout, w.stop)
		w.counts(0, total)
	})
}

func TestAMissingTopicIsReportedOnce(t *testing.T) {
	run(t, "missing", func(w world) {
		for range 3 {
			w.note("a")
			w.Pass(flushInterval)
		}
		w.counts(0, 3)
		check.Equal(w, "warnings", w.Logged("traces are dropped"), 1)
		w.SetTopic("missing", "NORMAL", fake.Queues("a", 1, 1))
		w.note("a")
		w.Pass(flushInterval)
		w.counts(1, 3)
	})
}

func TestATopicWithoutWritableQueues(t *testing.T) {
	run(t, "t", func(w world) {
		w.SetTopic("t", "NORMAL", fake.Queues("a", 1, 0))
		w.note("a")
		w.Pass(flushInterval)
		w.counts(0, 1)
	})
}

func TestAnotherGroupTakesTheTraces(t *testing.T) {
	for name, fault := range map[string]func(world){
		"down":    func(w world) { w.B.Stop() },
		"refuses": func(w world) { w.B.On(code.SendMessageV2, fake.Refuse(code.SystemBusy)) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "wide", func(w world) {
				fault(w)
				for range 4 {
					w.note("a")
					w.Pass(attemptTimeout + 2*flushInterval)
				}
				w.A.Count(code.SendMessageV2, 4)
				w.counts(4, 0)
			})
		})
	}
}

func TestARefusalIsNotRepeated(t *testing.T) {
	run(t, "t", func(w world) {
		w.A.On(code.SendMessageV2, fake.Refuse(code.SystemBusy))
		w.note("a")
		w.Pass(time.Minute)
		w.A.Count(code.SendMessageV2, 1)
		w.counts(0, 1)
	})
}

func TestTracesWaitForTheNextMaster(t *testing.T) {
	run(t, "t", func(w world) {
		w.note("a")
		w.Pass(flushInterval)
		w.A.Stop()
		w.note("b")
		w.Pass(writeTimeout + 2*flushInterval)
		w.counts(1, 1)
		w.note("c")
		w.Pass(2 * attemptTimeout)
		w.SetBroker("a", w.B.Addr)
		w.Pass(attemptTimeout)
		check.Equal(w, "keys", keysOf(w.B.One(code.SendMessageV2)), "c")
		w.counts(2, 1)
	})
}

func TestTheStopWritesTheRest(t *testing.T) {
	run(t, "t", func(w world) {
		w.note("a")
		w.Takes(0, w.stop)
		w.counts(1, 0)
	})
}
