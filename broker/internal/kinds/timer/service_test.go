package timer

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
)

const day = 24 * time.Hour

// fixture is a service on a real store, which tests step by hand. It supplies the service's wall
// clock, disk usage and replication.
type fixture struct {
	store *store.Store
	*Service
	*clock.Manual
	vfs.OS
	t         *testing.T
	root      string
	wallStep  time.Duration
	freeBytes int64
}

const diskBytes = 1 << 30

func (f *fixture) NowMs() int64                       { return f.Manual.NowMs() + f.wallStep.Milliseconds() }
func (f *fixture) Usage(string) (int64, int64, error) { return diskBytes, f.freeBytes, nil }
func (f *fixture) CheckSend() error                   { return nil }
func (f *fixture) CheckAck() error                    { return nil }

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, root: t.TempDir(), Manual: clock.NewManual(time.UnixMilli(epochMs)), freeBytes: diskBytes}
	f.open()
	t.Cleanup(f.close)
	return f
}

func (f *fixture) open() {
	cfg, _, err := conf.Load[conf.Broker]("", map[string]string{
		"brokerName": "b", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
		"timerMaxDelaySec": "31622400", "recallMessageEnable": "true",
	}, nil)
	check.NoError(f.t, err)
	state := NewState(65536)
	s, err := store.Open(store.Config{
		Root: f.root, CommitLogDir: filepath.Join(f.root, "commitlog"), SegmentSize: 65536, QueueFile: 2000,
		Retention: store.Retention{
			Keep: 3 * day, MaxUsed: 75, CleanForced: 85, WarningLevel: 90, Force: true, Batch: 10,
		},
		Projections: []projection.Projection{state},
	}, f, f, zap.NewNop())
	check.NoError(f.t, err)
	f.store = s
	f.Service = New(Deps{
		Store: s, Queues: s.Queues, CommitLog: s.Log, Pins: s.Pins,
		State: state, Journal: journal.New(s, f, func() netip.AddrPort { return testHost }),
		Replication: f, Clock: f, Log: zap.NewNop(), Config: func() *conf.Broker { return cfg },
		Topic:     func(name string) *body.TopicConfig { return &body.TopicConfig{TopicName: name} },
		Delivered: func(string, int) {},
	})
	f.BeginTerm(f.deps.Journal.NewTerm(0))
	f.term.Start()
}

func (f *fixture) close() {
	f.deps.Journal.Close()
	check.NoError(f.t, f.store.Close())
}

// kill continues with the files that a killed process would leave.
func (f *fixture) kill() {
	left := f.t.TempDir()
	check.NoError(f.t, os.CopyFS(left, os.DirFS(f.root)))
	f.close()
	f.root = left
	f.open()
}

func (f *fixture) put(d *message.Draft) {
	_, err := f.scheduler.env.append(d)
	check.NoError(f.t, err)
	f.deps.Journal.Flush()
}

func after(d time.Duration) Request {
	return Request{DelayMs: strconv.AppendInt(nil, d.Milliseconds(), 10)}
}

func (f *fixture) send(key string, r Request) Plan {
	p, err := f.Schedule("T", r, false)
	check.NoError(f.t, err)
	f.put(timerDraft(p, key))
	return p
}

func (f *fixture) fillSegments(n int) {
	for range n {
		f.put(&message.Draft{Topic: "other", BornHost: testHost, Body: make([]byte, 60_000)})
	}
}

func (f *fixture) recall(key string, dueMs int64) error {
	handle := rocketmq.RecallHandle{Topic: "T", BrokerName: "b", DueMs: dueMs, UniqueKey: key}.Append(nil)
	_, err := f.Recall(brokerapi.Call{MayBlock: true}, &brokerapi.RecallRequest{Topic: "T", Handle: string(handle)})
	return err
}

// expectAfter lets time pass and checks which messages are delivered then.
func (f *fixture) expectAfter(d time.Duration, want ...string) {
	f.t.Helper()
	f.Advance(d)
	from := f.store.Dispatched()
	for waitMs, err := int64(0), error(nil); waitMs == 0; {
		waitMs, err = f.step()
		check.NoError(f.t, err)
	}
	var got []string
	_, err := f.store.Log.Scan(from, f.store.Dispatched(), func(_ int64, v *message.View) error {
		if string(v.Topic()) == "T" {
			got = append(got, string(v.Body()))
		}
		return nil
	})
	if check.NoError(f.t, err); !slices.Equal(got, want) {
		f.t.Fatalf("delivered %q, want %q", got, want)
	}
}

func (f *fixture) expectRetention() {
	f.t.Helper()
	before := f.store.Log.Min()
	check.NoError(f.t, f.store.Clean(true))
	check.NoError(f.t, f.Vacate(f.t.Context(), f.term, f.store.Pins.Local().Below))
	check.NoError(f.t, f.store.Clean(true))
	if f.store.Log.Min() == before {
		f.t.Fatal("pending timers hold up retention")
	}
}

func TestTimerOutlivesRetention(t *testing.T) {
	f := newFixture(t)
	f.send("kept", after(365*day))
	p := f.send("recalled", after(365*day))
	for range 5 {
		f.fillSegments(3)
		f.Advance(73 * day)
		f.expectAfter(0)
		f.expectRetention()
		f.kill()
	}
	check.NoError(f.t, f.recall("recalled", p.DueMs))
	f.expectAfter(time.Millisecond, "kept")
	f.kill()
	f.expectAfter(day)
}

func TestAlmostFullDisk(t *testing.T) {
	f := newFixture(t)
	f.send("soon", after(time.Second))
	f.send("later", after(day))
	f.fillSegments(4)
	f.freeBytes = diskBytes / 20
	check.NoError(f.t, f.store.Clean(false))
	if f.store.Writeable() == nil {
		t.Fatal("the store accepts sends")
	}
	f.expectRetention()
	for range 2 { // Deliveries wait until two passes of retention have found nothing to delete.
		check.NoError(t, f.store.Clean(false))
	}
	f.expectAfter(time.Minute, "soon")
	f.expectAfter(day, "later")
}

func TestScheduleRefusals(t *testing.T) {
	f := newFixture(t)
	refused := func(reason string) {
		t.Helper()
		if _, err := f.Schedule("T", after(day), true); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want %q", err, reason)
		}
	}
	f.send("a", after(day))
	f.freeBytes = diskBytes / 20 // Sends are refused before this space is used.
	check.NoError(f.t, f.store.Clean(false))
	refused("a third of the disk")
}

func TestSettledTimersDoNotHideTheSizeOfPendingOnes(t *testing.T) {
	f := newFixture(t)
	f.send(strings.Repeat("x", 10_000), after(day))
	want := f.deps.State.bytes.Load()
	for range 20 {
		check.NoError(f.t, f.recall("recalled", f.send("recalled", after(day)).DueMs))
		f.send("short", after(time.Second))
		f.expectAfter(2*time.Second, "short")
	}
	for range 2 {
		if got := f.deps.State.bytes.Load(); got != want || want < 20_000 {
			t.Errorf("the pending timer weighs %d bytes, want %d", got, want)
		}
		check.NoError(f.t, f.Vacate(t.Context(), f.term, f.store.Dispatched()))
		check.NoError(f.t, f.store.Sync())
		f.kill()
	}
}

func TestClockSteps(t *testing.T) {
	f := newFixture(t)
	f.send("delay", after(time.Minute))
	recalled := f.send("recalled", after(time.Minute))
	point := f.send("point", Request{DeliverMs: strconv.AppendInt(nil, epochMs+600_000, 10)})
	f.wallStep = time.Hour
	f.expectAfter(time.Second, "point")
	check.NoError(f.t, f.recall("recalled", recalled.DueMs))
	f.send("sent while ahead", after(time.Minute))
	f.wallStep = -time.Hour
	if f.recall("point", point.DueMs) == nil {
		t.Error("a delivered message was recalled")
	}
	f.expectAfter(59 * time.Second)
	f.expectAfter(10*time.Millisecond, "delay")
	f.expectAfter(time.Second, "sent while ahead")
}

func TestOnlyAnotherMasterEndsTheMemoryOfClockSteps(t *testing.T) {
	f := newFixture(t)
	f.send("delay", after(time.Minute))
	f.wallStep = time.Hour
	for _, want := range [][]string{nil, {"delay"}} {
		f.BeginTerm(f.deps.Journal.NewTerm(0))
		f.term.Start()
		f.expectAfter(time.Second, want...)
		f.deps.Journal.EndMastership()
	}
}

func TestEqualTimesKeepTheirOrder(t *testing.T) {
	f := newFixture(t)
	var want []string
	for i := range 3 * maxBatch {
		want = append(want, strconv.Itoa(i))
		if f.send(want[i], after(time.Second)); i == maxBatch {
			check.NoError(f.t, f.store.Sync())
		}
	}
	f.send("duplicate", after(time.Second))
	check.NoError(f.t, f.recall("duplicate", f.send("duplicate", after(time.Second)).DueMs))
	f.expectAfter(2*time.Second, want...)
}

// putJava appends a record as a Java broker writes it. props are names and values in turn.
func (f *fixture) putJava(topic, key string, outMs int64, props ...string) {
	d := timerDraft(Plan{DueMs: outMs + 1}, key)
	d.Topic, d.PreparedOffset = topic, 0
	for pair := range slices.Chunk(props, 2) {
		d.Properties = message.AppendProp(d.Properties, pair[0], pair[1])
	}
	f.put(d)
}

func TestImportJava(t *testing.T) {
	f := newFixture(t)
	const slot = epochMs + 10_000
	f.putJava("T", "ours, delivered", f.send("ours, delivered", after(time.Second)).DueMs-1)
	f.putJava(rocketmq.TimerTopic, "ours, rolled", f.send("ours, rolled", after(time.Second)).DueMs-1)
	f.send("ours", after(3*time.Second))
	check.NoError(f.t, f.recall("ours, recalled", f.send("ours, recalled", after(time.Second)).DueMs))
	for _, key := range []string{"rolled", "rolled", "delivered", "a", "b", "c"} {
		f.putJava(rocketmq.TimerTopic, key, slot, message.PropTimerDelaySec, "10")
	}
	f.putJava(rocketmq.TimerTopic, "point", slot, message.PropTimerDeliverMs, strconv.Itoa(slot+300))
	f.putJava("T", "delivered", slot)
	f.putJava(rocketmq.TimerTopic, "a", slot, rocketmq.PropTimerDeleteKey, "a")
	f.putJava(rocketmq.TimerTopic, "b", slot, rocketmq.PropTimerDeleteKey, "T+b")
	f.putJava(rocketmq.TimerTopic, "pop", slot, message.PropRealTopic, rocketmq.RevivePrefix+"c")

	s := f.store
	check.NoError(f.t, f.deps.State.ImportJava(s))
	s.Advance()
	end := s.Log.Appended()
	if check.NoError(f.t, f.deps.State.ImportJava(s)); s.Log.Appended() != end {
		t.Error("a repeated import appended records")
	}
	if n := f.deps.State.footprint().count; n != 5 {
		t.Errorf("%d timers are pending, want 5", n)
	}
	check.NoError(f.t, f.recall("c", slot+1))
	f.expectAfter(10299*time.Millisecond, "ours, rolled", "ours")
	f.expectAfter(time.Millisecond, "point")
	f.expectAfter(699 * time.Millisecond)
	f.expectAfter(time.Millisecond, "rolled")
}

func TestExportJava(t *testing.T) {
	f := newFixture(t)
	f.send("delivered", after(time.Second))
	f.send("pending", after(time.Hour))
	f.expectAfter(time.Minute, "delivered")
	s := f.store
	if err := f.deps.State.ExportJava(s, t.TempDir()); err == nil || !strings.Contains(err.Error(), "T:1") {
		t.Errorf("an export to another folder: %v", err)
	}
	check.NoError(f.t, f.MkdirAll(s.Dir("config")))
	for range 2 {
		check.NoError(f.t, f.deps.State.ExportJava(s, s.Dir("config")))
		checkpoint, err := os.ReadFile(s.Dir("config", javaCheckpointFile))
		check.NoError(f.t, err)
		if unread := queueEnd(s.Queues) - int64(binary.BigEndian.Uint64(checkpoint[16:])); unread != 1 {
			t.Errorf("Java would schedule %d messages, want 1", unread)
		}
	}
	f.kill()
	f.expectAfter(time.Hour, "pending")
}

func FuzzInstall(f *testing.F) {
	f.Add([]byte("{}\n"))
	f.Add([]byte(`{"RegionSize":0,"Topics":{"T":null}}` + "\n"))
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		s := NewState(simSegment)
		if _, err := s.Open(vfs.NewMem(clock.Real{}), "/"); err != nil {
			t.Fatal(err)
		}
		if s.Install(bytes.NewReader(snapshot), 0) != nil && len(s.Pending()) > 0 {
			t.Error("a refused snapshot changed the state")
		}
		s.summary.add(1, 1, nil)
	})
}
