package delay

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection"
)

// steppedClock has a wall clock that can be set independently of its monotonic time.
type steppedClock struct {
	*clock.Manual
	step time.Duration
}

func (c *steppedClock) NowMs() int64 { return c.Manual.NowMs() + c.step.Milliseconds() }

// fixture is a service on a real store. Tests step it by hand.
type fixture struct {
	store *store.Store
	*Service
	t      *testing.T
	clk    *steppedClock
	config store.Config
}

var host = netip.MustParseAddrPort("127.0.0.1:1")

func newFixture(t *testing.T, syncFlush bool) *fixture {
	f := &fixture{t: t, clk: &steppedClock{Manual: clock.NewManual(time.UnixMilli(epochMs))}}
	f.config = store.Config{
		Root: t.TempDir(), SegmentSize: 65536, QueueFile: 2000, SyncFlush: syncFlush,
		DelayLevels: []time.Duration{time.Second, 3 * time.Second, 10 * time.Second},
		Retention:   store.Retention{MaxUsed: 100, CleanForced: 100, WarningLevel: 100},
	}
	f.open()
	t.Cleanup(f.close)
	return f
}

func (f *fixture) open() {
	f.config.CommitLogDir = filepath.Join(f.config.Root, "commitlog")
	progress := new(Progress)
	f.config.Projections = []projection.Projection{projection.InMemory("delay", progress)}
	s, err := store.Open(f.config, vfs.OS{}, f.clk, zap.NewNop())
	check.NoError(f.t, err)
	config := new(conf.Broker)
	f.store = s
	j := journal.New(s, f.clk, func() netip.AddrPort { return host })
	f.Service = New(Deps{
		Store: s, Tables: s.State, Queues: s.Queues, CommitLog: s.Log,
		Journal: j, Kept: waiting.New(waiting.Deps{
			Table: new(waiting.Table), Store: s, Queues: s.Queues, CommitLog: s.Log, Pins: s.Pins, Journal: j,
			Clock: f.clk,
		}),
		Clock: f.clk, Log: zap.NewNop(), Config: func() *conf.Broker { return config },
		Topic:     func(name string) *body.TopicConfig { return &body.TopicConfig{TopicName: name} },
		Delivered: func(string, int) {}, Progress: progress,
	})
	term := f.Journal.NewTerm(0)
	f.BeginTerm(term)
	term.Start()
}

func (f *fixture) close() {
	f.Journal.Close()
	check.NoError(f.t, f.store.Close())
}

// kill continues with the files that a killed process would leave.
func (f *fixture) kill() {
	left := f.t.TempDir()
	check.NoError(f.t, os.CopyFS(left, os.DirFS(f.config.Root)))
	f.close()
	f.config.Root = left
	f.open()
}

func (f *fixture) put(topic string, level int, text string) {
	props := message.AppendProp(nil, message.PropDelay, strconv.Itoa(level))
	d := &message.Draft{
		Topic: store.ScheduleTopic, QueueID: int32(level - 1), BornHost: host, StoreHost: host, Body: []byte(text),
		Properties: message.AppendProp(props, message.PropRealTopic, topic),
	}
	check.NoError(f.t, d.Prepare())
	entry, err := f.Journal.Entry(d)
	check.NoError(f.t, err)
	check.NoError(f.t, f.Journal.Active().Append([]commitlog.Entry{entry}, nil))
	f.Journal.Flush()
}

// run delivers all due messages and returns the time until the next step.
func (f *fixture) run() time.Duration {
	for {
		wait, err := f.step(f.Journal.Active())
		check.NoError(f.t, err)
		if wait > 0 {
			return wait
		}
	}
}

func (f *fixture) delivered(topic string) (bodies []string) {
	q := f.store.Queues.Get(topic, 0)
	for at := int64(0); q != nil && at < q.Max(); at++ {
		u, err := q.At(at)
		check.NoError(f.t, err)
		var v message.View
		_, err = f.store.Log.Record(u.Phy, nil, &v)
		check.NoError(f.t, err)
		bodies = append(bodies, string(v.Body()))
	}
	return bodies
}

// expectAfter lets time pass and compares all deliveries to topic "t" so far.
func (f *fixture) expectAfter(d time.Duration, want ...string) {
	f.t.Helper()
	f.clk.Advance(d)
	f.run()
	if diff := cmp.Diff(want, f.delivered("t")); diff != "" {
		f.t.Fatal(diff)
	}
}

func TestClockStepsDoNotChangeDelays(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Hour, 2 * time.Second, -2 * time.Second} {
		t.Run(step.String(), func(t *testing.T) {
			f := newFixture(t, false)
			f.put("t", 3, "before")
			f.expectAfter(time.Second)
			f.clk.step = step
			f.put("t", 3, "after")
			f.expectAfter(0)
			f.expectAfter(8999 * time.Millisecond)
			f.expectAfter(time.Millisecond, "before")
			f.expectAfter(999*time.Millisecond, "before")
			f.expectAfter(time.Millisecond, "before", "after")
		})
	}
}

func TestNewTermOfTheSameMasterKeepsDelays(t *testing.T) {
	f := newFixture(t, false)
	f.put("t", 1, "a")
	f.expectAfter(0)
	f.clk.step = time.Hour
	term := f.Journal.NewTerm(0)
	f.BeginTerm(term)
	term.Start()
	f.expectAfter(0)
	f.expectAfter(time.Hour, "a")
}

func TestRestartAfterClockWasAhead(t *testing.T) {
	f := newFixture(t, false)
	f.put("t", 3, "inherited")
	f.close()
	f.clk.step = -time.Hour
	f.open()
	f.put("t", 3, "new")
	f.expectAfter(0)
	f.expectAfter(9999 * time.Millisecond)
	f.expectAfter(time.Millisecond, "inherited", "new")
}

func TestFailedDeliveryIsRetried(t *testing.T) {
	f := newFixture(t, false)
	f.put("t", 1, "a")
	f.clk.Advance(time.Second)
	f.store.Log.SetMode(commitlog.TakesNothing, errors.New("not now"))
	if _, err := f.step(f.Journal.Active()); err == nil {
		t.Fatal("no error")
	}
	f.store.Log.SetMode(commitlog.TakesOwn, nil)
	f.Journal.NewTerm(0).Start() // The mode change fenced the term. The service keeps its cursors.
	f.expectAfter(0, "a")
}

func TestUnconfirmedDeliveryIsNotRepeated(t *testing.T) {
	f := newFixture(t, true)
	confirm := func() {
		check.NoError(f.t, f.store.Log.Flush())
		f.store.Advance()
	}
	f.put("t", 1, "a")
	f.put("t", 1, "b")
	confirm()
	f.expectAfter(time.Second)
	f.expectAfter(0)
	confirm()
	f.expectAfter(0, "a", "b")
}

// Messages are delivered once, in order, and at the first step after they are due, across restarts
// and crashes.
func TestScheduleModel(t *testing.T) {
	f := newFixture(t, false)
	ops := rapid.SampledFrom(append(slices.Repeat([]string{"send", "wait"}, 5), "restart", "kill"))
	round := 0
	rapid.Check(t, func(t *rapid.T) {
		round++
		m := delayModel{fixture: f, topic: fmt.Sprint("topic", round)}
		f.clk.Advance(10 * time.Second)
		f.run() // Delivers the rest of the previous round.
		for _, op := range rapid.SliceOfN(ops, 1, 10).Draw(t, "ops") {
			switch op {
			case "send":
				for range rapid.IntRange(1, 100).Draw(t, "messages") {
					m.send(rapid.IntRange(1, 3).Draw(t, "level"))
				}
			case "wait":
				m.wait(t, time.Duration(rapid.IntRange(0, 4000).Draw(t, "ms"))*time.Millisecond)
			case "restart":
				f.close()
				f.open()
			case "kill":
				f.kill()
			}
			m.check(t)
		}
	})
}

type delayModel struct {
	*fixture
	topic   string
	sent    int
	waiting [4][]delayedMessage
	want    []string
}

type delayedMessage struct {
	body string
	due  int64
}

func (m *delayModel) send(level int) {
	m.sent++
	text := fmt.Sprintf("%d/%d", level, m.sent)
	m.put(m.topic, level, text)
	due := m.clk.NowMs() + m.Store.DelayOf(level).Milliseconds()
	m.waiting[level] = append(m.waiting[level], delayedMessage{text, due})
}

func (m *delayModel) wait(t *rapid.T, d time.Duration) {
	m.clk.Advance(d)
	for level, list := range m.waiting {
		for len(list) > 0 && list[0].due <= m.clk.NowMs() {
			m.want = append(m.want, list[0].body)
			list = list[1:]
		}
		m.waiting[level] = list
	}
	next := m.run()
	for _, list := range m.waiting {
		if len(list) > 0 && next > time.Duration(list[0].due-m.clk.NowMs())*time.Millisecond || next > maxSleep {
			t.Fatalf("sleeps %v and oversleeps", next)
		}
	}
}

func (m *delayModel) check(t *rapid.T) {
	got := m.delivered(m.topic)
	if diff := cmp.Diff(slices.Sorted(slices.Values(m.want)), slices.Sorted(slices.Values(got))); diff != "" {
		t.Fatal(diff)
	}
	var last [4]int
	for _, body := range got {
		var level, number int
		if _, err := fmt.Sscanf(body, "%d/%d", &level, &number); err != nil || number <= last[level] {
			t.Fatalf("%s after %d", body, last[level])
		}
		last[level] = number
	}
}
