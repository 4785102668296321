package timer_test

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	timerTopic = "rmq_sys_wheel_timer"
	startMs    = brokertest.StartMs
	ms         = time.Millisecond
)

var errReplicas = errors.New("too few replicas")

// master is a running service with a topic T of four queues. Timers may be an hour ahead.
type master struct {
	*brokertest.Broker
	*brokertest.JumpingClock
	t       *testing.T
	service *timer.Service
	state   *timer.State
	logs    *observer.ObservedLogs
	counted int // calls of Deps.Delivered
}

// scenario runs a subtest in which synctest.Wait can wait for the service's goroutines.
func scenario(t *testing.T, name string, test func(*testing.T, *master)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := &master{t: t, state: timer.NewState(brokertest.SegmentSize)}
			m.Broker = brokertest.New(t, map[string]string{"timerMaxDelaySec": "3600", "recallMessageEnable": "true"},
				m.state)
			m.JumpingClock = m.Jumping
			core, logs := observer.New(zap.WarnLevel)
			m.logs, m.service = logs, timer.New(timer.Deps{
				Store: m.Store, Queues: m.Store.Queues, CommitLog: m.Store.Log, Pins: m.Store.Pins,
				State: m.state, Journal: m.Journal, Replication: m, Clock: m.JumpingClock,
				Log: zap.New(core), Config: m.Config, Topic: m.Meta.Topic, Delivered: func(string, int) { m.counted++ },
				Removals: removal.NewLedger(zap.New(core)),
			})
			m.Journal.Register("timers", m.service)
			m.Start()
			m.PutTopic("T", 4)
			synctest.Wait()
			test(t, m)
		})
	})
}

func number(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// at asks for a delivery some milliseconds after the start of the test.
func at(afterMs int64) timer.Request { return timer.Request{DeliverMs: number(startMs + afterMs)} }

// draft returns a timer message for queue 3 of T whose body is its key.
func (m *master) draft(key string, r timer.Request, properties ...string) *message.Draft {
	m.t.Helper()
	plan, err := m.service.Schedule("T", r, true)
	check.NoError(m.t, err)
	d := &message.Draft{Topic: timerTopic, BornHost: brokertest.Host, StoreHost: brokertest.Host, Body: []byte(key)}
	d.Properties = plan.Mark(d, brokertest.Properties(
		append([]string{"REAL_TOPIC", "T", "REAL_QID", "3", "UNIQ_KEY", key}, properties...)...))
	return d
}

// PutDraft also waits for the service, which may be the one that applies the record.
func (m *master) PutDraft(d *message.Draft) int64 {
	defer synctest.Wait()
	return m.Broker.PutDraft(d)
}

// send returns the log offset of the timer.
func (m *master) send(key string, afterMs int64, properties ...string) int64 {
	return m.PutDraft(m.draft(key, at(afterMs), properties...))
}

// expect checks the bodies in queue 3 of T, and the number of its pending timers.
func (m *master) expect(delivered string, pending int64) {
	m.t.Helper()
	var bodies []string
	for _, v := range m.Messages("T", 3) {
		bodies = append(bodies, string(v.Body()))
	}
	check.Equal(m.t, "delivered messages", strings.Join(bodies, " "), delivered)
	check.Equal(m.t, "pending timers", m.state.Pending()["T"], pending)
}

func (m *master) report() timer.Report { return check.Must(m.service.Report()) }

// setRoom reports the capacity of the log, and the offset from which deliveries must wait.
func (m *master) setRoom(capacity, limit int64) {
	m.Store.Pins.Post(pins.Room{Capacity: capacity, Limit: limit, Stop: pins.Unlimited}, nil)
}

// unconfirmed counts the records of a topic that wait for confirmation.
func (m *master) unconfirmed(topic string) (n int) {
	check.Must(m.Store.Log.Scan(m.Store.Confirmed(), m.Store.Log.End(), func(_ int64, v *message.View) error {
		if string(v.Topic()) == topic {
			n++
		}
		return nil
	}))
	return n
}

func TestTimed(t *testing.T) {
	one := number(1)
	for r, want := range map[*timer.Request]bool{
		{}: false, {DelaySec: one}: true, {DelayMs: one}: true, {DeliverMs: one}: true,
		{DeleteKey: one}: false, {DelayMs: one, Delivered: true}: false,
	} {
		check.Equal(t, fmt.Sprintf("%+v", r), r.Timed(), want)
	}
}

func TestSchedule(t *testing.T) {
	scenario(t, "times", func(t *testing.T, m *master) {
		const atOnce, refused = -startMs, math.MinInt64
		for _, c := range []struct {
			timer.Request
			afterMs int64
		}{
			{timer.Request{DelaySec: number(2), DelayMs: number(5), DeliverMs: number(startMs + 9)}, 2001},
			{timer.Request{DelayMs: number(5), DeliverMs: number(startMs + 9)}, 6},
			{timer.Request{DelaySec: number(3600)}, 3_600_001}, {timer.Request{DelaySec: number(3601)}, refused},
			{timer.Request{DelayMs: number(3_600_000)}, 3_600_001},
			{timer.Request{DelayMs: number(3_600_001)}, refused},
			{at(3_600_000), 3_600_000}, {at(3_600_001), refused}, {at(1), 1}, {at(0), atOnce},
			{timer.Request{DelayMs: number(1)}, 2}, {timer.Request{DelayMs: number(0)}, atOnce},
			{timer.Request{DelaySec: number(-1)}, atOnce}, {timer.Request{DelaySec: []byte("soon")}, refused},
			{timer.Request{DelayMs: number(0), DeleteKey: []byte("a")}, refused},
		} {
			plan, err := m.service.Schedule("T", c.Request, false)
			if c.afterMs == refused {
				brokertest.Refused(t, err, code.MessageIllegal, "max delay 3600000ms")
				continue
			}
			check.NoError(t, err)
			check.Equal(t, fmt.Sprintf("due time of %+v", c.Request), plan.DueMs-startMs, c.afterMs)
		}
	})
	scenario(t, "refusals", func(t *testing.T, m *master) {
		own := at(9)
		own.Owner = limits.OwnerOf("", brokertest.Host.Addr())
		schedule := func() error { _, err := m.service.Schedule("T", own, false); return err }
		m.send("a", 9)
		weight := m.service.PinnedBytes() / 2
		m.setRoom(3*weight, pins.Unlimited)
		check.NoError(t, schedule())
		m.setRoom(3*weight-1, pins.Unlimited)
		brokertest.Refused(t, schedule(), code.ServiceNotAvailable, "[QUOTA]timer message is under flow control")
		check.Must(m.service.Schedule("T", at(9), false)) // Another owner still has room.
		check.Must(m.service.Schedule("T", at(0), false))
		m.Configure(func(c *conf.Broker) { c.TimerWheelEnable = false })
		brokertest.Refused(t, schedule(), code.SystemError, "timerWheelEnable is false")
	})
	scenario(t, "congestion of one second", func(t *testing.T, m *master) {
		m.Configure(func(c *conf.Broker) { c.TimerCongestNumEachSlot = 1 })
		_, err := m.service.Schedule("T", at(9), false)
		check.Equal(t, "without leave to block", err, brokerapi.ErrWouldBlock)
		for _, afterMs := range []int64{1000, 2001, 1001, 2000} {
			m.send("a", afterMs)
		}
		for afterMs, full := range map[int64]bool{1000: false, 1001: true, 2000: true, 2001: false} {
			if _, err := m.service.Schedule("T", at(afterMs), true); full {
				brokertest.Refused(t, err, code.SystemError,
					"is 2 or the current value is greater than 1 and less than 2")
			} else {
				check.NoError(t, err)
			}
		}
	})
	scenario(t, "deletion in one second", func(t *testing.T, m *master) {
		for _, afterMs := range []int64{1000, 1001, 2000, 2001} {
			m.send("a", afterMs)
		}
		r := at(1500)
		r.DeleteKey = []byte("T+a")
		_, err := m.service.Schedule("T", r, false)
		check.Equal(t, "without leave to block", err, brokerapi.ErrWouldBlock)
		m.PutDraft(m.draft("request", r))
		m.PutDraft(m.draft("repeated request", r))
		m.expect("", 2)
		m.Pass(2001 * ms)
		m.expect("a a", 0)
		r.DeliverMs = number(startMs + 2002)
		_, err = m.service.Schedule("T", r, true)
		brokertest.Refused(t, err, code.MessageIllegal, "timer message illegal")
	})
}

func TestDelivery(t *testing.T) {
	scenario(t, "is on time, also ahead of the timer that the master sleeps for", func(t *testing.T, m *master) {
		m.send("late", 90)
		m.Pass(10 * ms)
		m.PutDraft(m.draft("early", timer.Request{DelayMs: number(19)}, "K", "v"))
		m.Pass(19 * ms)
		m.expect("", 2)
		m.Pass(ms)
		m.expect("early", 1)
		check.Equal(t, "properties", string(m.Messages("T", 3)[0].Properties()), string(brokertest.Properties(
			"REAL_TOPIC", "T", "REAL_QID", "3", "UNIQ_KEY", "early", "K", "v", "TIMER_OUT_MS", fmt.Sprint(startMs+29),
			"TIMER_ENQUEUE_MS", fmt.Sprint(startMs+10), "TIMER_DEQUEUE_MS", fmt.Sprint(startMs+30))))
		m.Pass(60 * ms)
		m.expect("early late", 0)
		check.Equal(t, "counted deliveries and log lines", fmt.Sprint(m.counted, m.logs.Len()), "2 0")
	})
	scenario(t, "goes to a queue that a shrunk topic has", func(t *testing.T, m *master) {
		for i, c := range []struct{ read, write, want int32 }{{2, 1, 1}, {1, 2, 1}, {3, 3, 0}, {0, 0, 0}} {
			m.send("a", int64(i+1))
			m.PutTopic("T", c.read, func(topic *body.TopicConfig) { topic.WriteQueueNums = c.write })
			m.Pass(ms)
			check.Equal(t, fmt.Sprint("messages with ", c), len(m.Messages("T", c.want)), i%2+1)
		}
	})
	scenario(t, "keeps a checksum, and adds no property to a full message", func(t *testing.T, m *master) {
		d := m.draft("a", at(1), "pad", strings.Repeat("x", message.MaxProperties-100))
		d.CRC = true
		original := m.Record(m.PutDraft(d))
		m.Pass(ms)
		m.expect("a", 0)
		check.Equal(t, "size of the properties", len(m.Messages("T", 3)[0].Properties()), len(original.Properties()))
	})
	scenario(t, "is cancelled without a topic that may be sent to", func(t *testing.T, m *master) {
		m.PutTopic(timerTopic, 4)
		m.send("missing", 1, "REAL_TOPIC", "U")
		m.send("forbidden", 1, "REAL_TOPIC", timerTopic)
		m.Pass(ms)
		r := m.report()
		check.Equal(t, "dropped, rolled, delivered", fmt.Sprint(r.Dropped, r.Rolled, m.counted), "2 0 0")
		check.Equal(t, "pin", m.service.Pinned(), math.MaxInt64)
	})
	scenario(t, "works for a topic with deduplication", func(t *testing.T, m *master) {
		for _, d := range []*message.Draft{m.draft("a", at(1)), m.draft("request", at(1), "TIMER_DEL_UNIQKEY", "b")} {
			d.PreparedOffset = 1 << 62
			m.PutDraft(d)
		}
		m.Pass(ms)
		m.expect("a", 0)
	})
	for name, pause := range map[string]func(m *master, on bool){
		"the term drains":  func(m *master, on bool) { m.Term.SetDraining(on) },
		"timerStopDequeue": func(m *master, on bool) { m.Configure(func(c *conf.Broker) { c.TimerStopDequeue = on }) },
		"retention makes room": func(m *master, on bool) {
			m.setRoom(pins.Unlimited, map[bool]int64{true: 1, false: pins.Unlimited}[on])
		},
	} {
		scenario(t, "and cancellation pause while "+name, func(t *testing.T, m *master) {
			m.send("a", 1)
			m.send("orphan", 9000, "REAL_TOPIC", "U")
			pause(m, true)
			m.Commit(state.TopicDelete("U"))
			m.Pass(time.Second)
			m.expect("", 1)
			check.Equal(t, "the orphan is cancelled", m.report().Dropped == 1, name == "timerStopDequeue")
			pause(m, false)
			m.Pass(100 * ms)
			m.expect("a", 0)
			check.Equal(t, "dropped", m.report().Dropped, 1)
		})
	}
	scenario(t, "is retried after half a second, and holds up no other", func(t *testing.T, m *master) {
		m.Journal.ReportDamage(m.Log, func() bool { return true })
		phy := m.send("first", 1)
		m.Damage(phy, "first")
		m.send("second", 1)
		m.Pass(ms)
		m.expect("second", 1)
		check.Equal(t, "log lines", m.logs.FilterMessageSnippet("retrying").Len(), 1)
		m.Damage(phy, "girst")
		m.Pass(499 * ms)
		m.expect("second", 1)
		m.Pass(ms)
		m.expect("second first", 0)
	})
	// Two large messages fill a segment, so 32 of them after the first make 4 MiB.
	for _, c := range []struct{ timers, bodyBytes, limit int }{{8193, 0, 8192}, {40, 120_000, 33}} {
		scenario(t, fmt.Sprint("leaves at most ", c.limit, " unconfirmed"), func(t *testing.T, m *master) {
			d := m.draft("a", at(1))
			d.Body = make([]byte, c.bodyBytes)
			for range c.timers {
				m.PutDraft(d)
			}
			m.Hold()
			m.Pass(ms)
			m.Pass(time.Second)
			check.Equal(t, "unconfirmed", m.unconfirmed("T"), c.limit)
			m.Release()
			m.Pass(2 * ms)
			check.Equal(t, "deliveries", m.counted, c.timers)
		})
	}
}

func TestPin(t *testing.T) {
	scenario(t, "covers a timer that arrives during a checkpoint", func(t *testing.T, m *master) {
		m.send("a", 1)
		m.Pass(ms)
		m.Cool()
		write := m.state.Checkpoint(m.Store.Dispatched())
		phy := m.send("b", 9)
		check.NoError(t, write())
		check.Equal(t, "pin", m.service.Pinned(), phy-phy%brokertest.SegmentSize)
		write = m.state.Checkpoint(m.Store.Dispatched())
		check.Equal(t, "the timer needs a further checkpoint", write != nil, true)
		check.NoError(t, write())
		check.Equal(t, "a checkpoint without a change", m.state.Checkpoint(m.Store.Dispatched()) == nil, true)
		m.Expire()
		check.Equal(t, "start of the log", m.Store.Log.Min(), phy-phy%brokertest.SegmentSize)
		m.Pass(0)
		m.expect("b", 0)
	})
	scenario(t, "is lifted by rolling the timers below an offset", func(t *testing.T, m *master) {
		m.send("a", 9)
		m.Cool()
		kept := m.send("b", 9)
		m.Term.SetDraining(true)
		check.Equal(t, "while draining", m.service.Vacate(t.Context(), m.Term, kept), brokerapi.ErrNotMaster)
		check.NoError(t, m.service.Vacate(t.Context(), m.Term, 0))
		m.Term.SetDraining(false)
		check.NoError(t, m.service.Vacate(t.Context(), m.Term, kept))
		check.Equal(t, "pin", m.service.Pinned(), kept-kept%brokertest.SegmentSize)
		check.NoError(t, m.service.Vacate(t.Context(), m.Term, m.Store.Log.Appended()))
		m.Pass(9 * ms)
		m.expect("b a", 0)
		check.Equal(t, "rolls of a", string(m.Messages("T", 3)[1].Properties().Lookup("TIMER_ROLL_TIMES")), "2")
		check.Equal(t, "rolled and delivered", fmt.Sprint(m.report().Rolled, m.counted), "3 2")
	})
	scenario(t, "is lifted only as fast as the copies are confirmed", func(t *testing.T, m *master) {
		d := m.draft("a", at(9000))
		d.Body = make([]byte, 120_000)
		for range 40 {
			m.PutDraft(d)
		}
		m.Hold()
		done := make(chan error, 1)
		go func() { done <- m.service.Vacate(t.Context(), m.Term, m.Store.Log.Appended()) }()
		m.Pass(2 * ms)
		check.Equal(t, "unconfirmed copies and returns", fmt.Sprint(m.unconfirmed(timerTopic), len(done)), "33 0")
		m.Release()
		m.Pass(2 * ms)
		check.NoError(t, <-done)
		check.Equal(t, "rolled", m.report().Rolled, 40)
	})
}
