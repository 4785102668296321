package pop_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

const (
	timerTopic  = "rmq_sys_wheel_timer"
	reviveTopic = "rmq_sys_REVIVE_LOG_c"
	reviveGroup = "CID_RMQ_SYS_REVIVE_GROUP"
	configDir   = "/store/config"
	orderFile   = configDir + "/consumerOrderInfo.json"
)

// offline runs a converter between two terms.
func (f *fixture) offline(convert func(*pop.JavaConverter) error) error {
	f.Term.Stop()
	check.NoError(f.t, f.FS.MkdirAll(configDir))
	defer f.restart()
	return convert(&pop.JavaConverter{State: f.state, ClusterName: "c", BrokerName: "b"})
}

func (f *fixture) importJava() error {
	return f.offline(func(c *pop.JavaConverter) error { return c.ImportJava(f.Store) })
}

func (f *fixture) exportJava(dir string) error {
	return f.offline(func(c *pop.JavaConverter) error { return c.ExportJava(f.Store, dir) })
}

// withTimes expands "~" so that it and the next four digits are that many ms after the start.
func withTimes(text string) string { return strings.ReplaceAll(text, "~", fmt.Sprint(startMs/10_000)) }

// putJava stores a checkpoint or an ack of a pop by G from queue 0 of T.
func (f *fixture) putJava(topic, tag, fields string) {
	f.Put(topic, 0, withTimes(`{"c":"G","t":"T","q":0,`+fields+`}`), "TAGS", tag, "REAL_TOPIC", reviveTopic)
}

func (f *fixture) write(path, text string) {
	check.NoError(f.t, f.FS.MkdirAll(configDir))
	check.NoError(f.t, f.FS.WriteFileAtomic(path, []byte(withTimes(text))))
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}

func TestImportJava(t *testing.T) {
	scenario(t, "leases the messages of open checkpoints", func(t *testing.T, f *fixture) {
		f.send("revived a marked acked b batch c suspended new")
		f.Commit(state.OffsetPut("G", "T", 0, 8), state.OffsetPut(reviveGroup, reviveTopic, 0, 0))
		const revived, open = `"so":0,"pt":~0000,"it":1000,"n":1`, `"so":1,"pt":~0000,"it":2000,"n":5,"bm":2`
		f.putJava(timerTopic, "ck", revived)
		f.putJava(reviveTopic, "ck", revived)
		f.putJava(timerTopic, "ck", open)
		f.putJava(timerTopic, "ack", `"so":1,"pt":~0000,"ao":3`)
		f.putJava(timerTopic, "bAck", `"so":1,"pt":~0000,"ao":1,"aol":[5]`)
		f.putJava(timerTopic, "ack", `"so":1,"pt":~0001,"ao":1`)
		f.putJava(reviveTopic, "ck", open)
		f.putJava(reviveTopic, "ck", `"so":5,"pt":~0500,"it":2500,"n":2,"d":[1,4]`)
		f.putJava(timerTopic, "ck", `"so":7,"pt":~0000,"it":4000,"n":1,"sp":true`)
		f.putJava(timerTopic, "ck", `"so":0,"pt":~0000,"it":1000,"n":1,"c":"deleted"`)
		f.putJava(timerTopic, "ck", `malformed`)
		f.putJava("T2", "ck", `"so":8,"pt":~0000,"it":1000,"n":1`)
		check.NoError(t, f.importJava())
		check.Equal(t, "leases", f.service.Gauges().InFlight, 4)
		f.pop(invisible(9000)).is("new")
		check.Equal(t, "Java's handle", f.ack(ackAt("T", 4, startMs)), "ok")
		f.Pass(time.Second)
		var r *reply
		for _, want := range []string{"a", "c", "suspended"} {
			f.Pass(time.Second - tick)
			f.pop().is(nothing)
			f.Pass(tick)
			r = f.pop(invisible(9000)).is(want)
		}
		check.Equal(t, "retries", r.view(0).ReconsumeTimes(), 0)
	})
	scenario(t, "starts at a checkpoint without a consumer offset", func(t *testing.T, f *fixture) {
		f.send("a b")
		f.putJava(timerTopic, "ck", `"so":1,"pt":~0000,"it":1000,"n":1`)
		check.NoError(t, f.importJava())
		f.expectInFlight("1 1 1")
	})
	const batch = "\ufeff" + `{"table":{"T@G":{"0":{"a":"x","cm":5,"i":1000,"o":[1,1,2,3],` +
		`"oc":{"2":4},"ot":{"4":~2000},"popTime":~0000}}}}`
	for committed, want := range map[int64]string{0: "0 -1 -1", 1: "3 2 5", 2: "3 2 5", 4: "1 4 5", 5: "0 -1 -1"} {
		scenario(t, fmt.Sprint("continues an ordered batch at offset ", committed), func(t *testing.T, f *fixture) {
			f.send("a b c d e f")
			f.Commit(state.OffsetPut("G", "T", 0, committed))
			f.write(orderFile, "")
			f.write(orderFile+".bak", batch)
			check.NoError(t, f.importJava())
			f.expectInFlight(want)
			if committed == 2 {
				check.Equal(t, "an acknowledged lease is found", f.extend(ackAt("T", 3, startMs), 9), false)
				f.Pass(2*time.Second - tick)
				f.pop(ordered("y")).is(nothing)
				f.Pass(tick)
				check.Equal(t, "redeliveries", f.pop(ordered("y")).is("c d e").Messages[0].Redeliveries, 5)
			}
		})
	}
	scenario(t, "refuses what it cannot read, and writes nothing without need", func(t *testing.T, f *fixture) {
		end := f.Store.Log.Appended()
		check.NoError(t, f.importJava())
		check.NoError(t, f.exportJava(configDir))
		check.Equal(t, "the end of the log", f.Store.Log.Appended(), end)
		f.write(orderFile, "{")
		expectError(t, f.importJava(), "consumerOrderInfo.json: ")
		f.write(orderFile+".bak", "{}")
		check.NoError(t, f.importJava())
	})
}

func TestExportJava(t *testing.T) {
	scenario(t, "writes checkpoints, which a later import replaces the leases with", func(t *testing.T, f *fixture) {
		f.sendTo(reviveTopic, 0, "old old")
		f.send("a b c d e")
		f.Pass(500 * time.Millisecond)
		r := f.pop(upTo(4), invisible(5000))
		f.ack(r.ack(1))
		f.change(r.ack(3), 7000, true)
		expectError(t, f.exportJava("/elsewhere"), "3 unacknowledged messages in queue 0 of T")
		check.NoError(t, f.exportJava(configDir))
		records := f.Messages(timerTopic, 0)
		check.Equal(t, "checkpoints", len(records), 2)
		check.Equal(t, "bodies", string(records[0].Body())+string(records[1].Body()), withTimes(
			`{"bm":0,"bn":"b","c":"G","d":[0,2],"it":5000,"n":2,"pt":~0500,"q":0,"so":0,"sp":false,"t":"T"}`+
				`{"bm":0,"bn":"b","c":"G","d":[0],"it":7000,"n":1,"pt":~0500,"q":0,"so":3,"sp":true,"t":"T"}`))
		readable := strings.NewReplacer("\x01", "=", "\x02", " ")
		check.Equal(t, "properties", readable.Replace(string(records[0].Properties())),
			withTimes("TAGS=ck UNIQ_KEY=T@0@0@G@~0500@b@ck REAL_TOPIC="+reviveTopic+
				" REAL_QID=0 TIMER_DELIVER_MS=~4500 TIMER_OUT_MS=~4000 "))
		revived, _ := f.Store.State.Offset(reviveGroup, reviveTopic, 0)
		check.Equal(t, "offsets", fmt.Sprint(f.committed("T"), revived), "4 1")
		f.putJava(timerTopic, "ack", `"so":0,"pt":~0500,"ao":0`)
		check.NoError(t, f.importJava())
		f.expectInFlight("2 2 4")
	})
	scenario(t, "puts at most 32 messages into a checkpoint", func(t *testing.T, f *fixture) {
		f.send(strings.Repeat("a ", 33))
		f.pop()
		f.pop()
		check.NoError(t, f.exportJava(configDir))
		check.Equal(t, "checkpoints", len(f.Messages(timerTopic, 0)), 2)
		check.NoError(t, f.importJava())
		f.expectInFlight("33 0 33")
	})
	scenario(t, "writes ordered batches to their file", func(t *testing.T, f *fixture) {
		f.send("a b c d")
		f.ack(f.pop(ordered("x")).ack(0))
		f.Pass(time.Second)
		r := f.pop(ordered("y")).is("b c d")
		f.extend(r.ack(1), 3000)
		f.ack(r.ack(2))
		check.NoError(t, f.exportJava(configDir))
		check.Equal(t, "file", string(check.Must(f.FS.ReadFile(orderFile))), withTimes(
			`{"table":{"T@G":{"0":{"a":"y","cm":4,"i":1000,"l":~1000,"o":[1,1,2],`+
				`"oc":{"1":1,"2":1,"3":1},"ot":{"1":~2000,"2":~4000,"3":-1},"popTime":~1000}}}}`))
		check.NoError(t, f.importJava())
		f.expectInFlight("3 1 4")
	})
	scenario(t, "refuses cancelled retries, and needs no store without leases", func(t *testing.T, f *fixture) {
		f.send("a")
		r := f.pop()
		f.Pass(time.Second)
		f.ack(r.ack(0))
		expectError(t, f.exportJava(configDir), "holds 1 retries that were cancelled")
		f.pop().is(nothing)
		check.NoError(t, f.FS.MkdirAll("/elsewhere"))
		check.NoError(t, f.exportJava("/elsewhere"))
		check.Equal(t, "file", string(check.Must(f.FS.ReadFile("/elsewhere/consumerOrderInfo.json"))), `{"table":{}}`)
	})
}
