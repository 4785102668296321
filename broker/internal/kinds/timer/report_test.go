package timer_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// javaProgress returns the read time, relative to the start, and the queue offset of a checkpoint.
func javaProgress(t *testing.T, checkpoint []byte) string {
	var n [7]int64
	check.Must(binary.Decode(checkpoint, binary.BigEndian, &n))
	check.Equal(t, "checkpoint", n, [7]int64{n[0], 0, n[2], n[2], 0, n[0], 0})
	return fmt.Sprint(n[0]-startMs, n[2])
}

func TestReport(t *testing.T) {
	scenario(t, "sorts the timers by their times", func(t *testing.T, m *master) {
		check.Equal(t, "Java's progress", javaProgress(t, check.Must(m.service.JavaCheckpoint())), "-1000 0")
		m.Configure(func(c *conf.Broker) { c.TimerStopDequeue = true })
		for _, afterMs := range []int64{1001, 2999, 3000, 7999, 8000, 60_001, 60_002, 303_000} {
			m.send("a", afterMs)
		}
		m.Pass(3 * time.Second)
		r := m.report()
		check.Equal(t, "overdue and behind", fmt.Sprint(r.Overdue, r.BehindMs), "2 1999")
		check.Equal(t, "due within", r.DueWithin, [8]int64{2, 3, 0, 1})
		check.Equal(t, "delays", r.Traffic["T"].DelaysUpTo, [6]uint64{6, 8, 8, 8, 8, 8})
		check.Equal(t, "sum of delays", fmt.Sprintf("%.3f", r.Traffic["T"].DelaySeconds), "445.994")
		check.Equal(t, "Java's progress", javaProgress(t, check.Must(m.service.JavaCheckpoint())), "1000 8")
	})
	scenario(t, "has the rates of the last five seconds", func(t *testing.T, m *master) {
		rates := func() string { r := m.report(); return fmt.Sprint(r.ScheduledPerSecond, r.DeliveredPerSecond) }
		for window, want := range []string{"0.4 0.2", "0.4 0.2"} {
			before := rates()
			m.send("a", int64(window)*5000+1)
			m.send("b", 99_000)
			m.Pass(4999 * ms)
			check.Equal(t, "within the window", rates(), before)
			m.Pass(ms)
			check.Equal(t, "after the window", rates(), want)
		}
		check.Equal(t, "behind", m.report().BehindMs, 0)
		m.state.ForgetTopic("T")
		m.Pass(5 * time.Second)
		check.Equal(t, "without the topic", fmt.Sprint(rates(), m.report().Traffic), "0 0map[]")
	})
}

func TestList(t *testing.T) {
	scenario(t, "has the first timers of a topic", func(t *testing.T, m *master) {
		check.Equal(t, "total without timers", check.Must(m.service.List("")).Total, 0)
		other := m.send("other", 1, "REAL_TOPIC", "U")
		for i := range int64(adminext.MaxPending + 1) {
			m.send(fmt.Sprint(i), 1000-i)
		}
		list := check.Must(m.service.List("T"))
		check.Equal(t, "total, listed, first, last", fmt.Sprintln(list.Total, len(list.Messages), list.Messages[0].ID,
			list.Messages[199].ID), "201 200 200 1\n")
		want := adminext.Pending{Topic: "U", ID: "other", Position: other, TimeMs: startMs + 1}
		list = check.Must(m.service.List(""))
		check.Equal(t, "total of all topics", list.Total, 202)
		check.Equal(t, "first of all topics", list.Messages[0], want)
		m.Damage(other, "other")
		want.ID = ""
		check.Equal(t, "damaged", slices.Equal(check.Must(m.service.List("U")).Messages, []adminext.Pending{want}),
			true)
	})
}

func TestSettlementOfADeliveryThatGoesElsewhere(t *testing.T) {
	scenario(t, "cancels the timer", func(t *testing.T, m *master) {
		m.send("a", 1)
		m.send("b", 9)
		m.Hold()
		m.Pass(ms)
		var delivery message.View
		check.Must(m.Store.Log.Record(m.Store.Confirmed(), nil, &delivery))
		check.Equal(t, "awaited", check.Must(m.state.Awaits(&delivery)), true)
		var settlement message.View
		d := m.state.Settlement(&delivery)
		check.NoError(t, d.Prepare())
		check.NoError(t, settlement.Parse(d.Encode(nil, 0, m.Store.Confirmed(), startMs)))
		check.NoError(t, m.state.Apply(m.Store.Confirmed(), &settlement))
		check.Equal(t, "awaited after the settlement", check.Must(m.state.Awaits(&delivery)), false)
		m.expect("", 1)
	})
}

// putJava stores a timer as a Java broker does, in the slot that begins some time after the start.
func (m *master) putJava(key string, slotMs int64, properties ...string) {
	m.Put(timerTopic, 0, key, append([]string{
		"REAL_TOPIC", "T", "REAL_QID", "3", "UNIQ_KEY", key, "TIMER_OUT_MS", fmt.Sprint(startMs + slotMs),
	}, properties...)...)
}

// pendingKeys lists the timers with their due times, relative to the start.
func (m *master) pendingKeys() string {
	m.Journal.Flush()
	synctest.Wait()
	var keys []string
	for _, p := range check.Must(m.service.List("")).Messages {
		keys = append(keys, fmt.Sprint(p.ID, "@", p.TimeMs-startMs))
	}
	return strings.Join(keys, " ")
}

func TestJavaFiles(t *testing.T) {
	scenario(t, "import skips what Java's checkpoint has passed by a minute", func(t *testing.T, m *master) {
		check.NoError(t, m.state.ImportJava(m.Store))
		m.putJava("finished", 9000)
		m.putJava("margin", 10_000)
		m.putJava("unread", 8000, "TIMER_DELIVER_MS", fmt.Sprint(startMs+8000))
		m.putJava("delay", 20_000, "TIMER_DELAY_MS", "5", "TIMER_DELIVER_MS", fmt.Sprint(startMs+20_001))
		m.putJava("beyond its slot", 30_000, "TIMER_DELIVER_MS", fmt.Sprint(startMs+35_000))
		checkpoint := make([]byte, 4096)
		check.Must(binary.Encode(checkpoint, binary.BigEndian, []int64{startMs + 70_000, 0, 2}))
		check.NoError(t, m.FS.MkdirAll(m.Store.Dir("config")))
		check.NoError(t, m.FS.WriteFileAtomic(m.Store.Dir("config", "timercheck"), checkpoint))
		check.NoError(t, m.state.ImportJava(m.Store))
		check.Equal(t, "pending", m.pendingKeys(), "unread@9000 margin@11000 delay@21000 beyond its slot@31000")
	})
	scenario(t, "export hands back timers that were never taken over", func(t *testing.T, m *master) {
		m.Journal.Close() // A conversion has the store to itself.
		config := m.Store.Dir("config")
		exported := func() bool { _, err := m.FS.Stat(config + "/timercheck"); return err == nil }
		check.NoError(t, m.FS.MkdirAll(config))
		check.NoError(t, m.FS.MkdirAll(m.Store.Dir("timerlog")))
		check.NoError(t, m.state.ExportJava(m.Store, config))
		m.putJava("overdue", -5000)
		check.NoError(t, m.state.ExportJava(m.Store, "/elsewhere"))
		check.Equal(t, "exported without need", exported(), false)
		check.NoError(t, m.state.ExportJava(m.Store, config))
		check.Equal(t, "Java's progress", javaProgress(t, check.Must(m.FS.ReadFile(config+"/timercheck"))), "-6000 2")
		_, err := m.FS.Stat(m.Store.Dir("timerlog"))
		check.Equal(t, "Java's old wheel remains", err == nil, false)
		m.Damage(m.Messages(timerTopic, 0)[2].PhyOffset(), "overdue")
		check.Equal(t, "a damaged timer is exported", m.state.ExportJava(m.Store, config) == nil, false)
	})
}
