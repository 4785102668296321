package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

// offsetList records the offset of every message, so that a skipped or repeated record shows.
type offsetList struct {
	offsets []byte
	pinned  atomic.Int64 // Retention reads it while a test changes it.
}

func (l *offsetList) Apply(at int64, v *message.View) (bool, error) {
	if string(v.Topic()) == state.Topic {
		return false, nil
	}
	l.offsets = binary.BigEndian.AppendUint64(l.offsets, uint64(at))
	return true, nil
}

func (*offsetList) Level() format.Level { return format.Current }

func (l *offsetList) Encode(dst []byte) []byte { return append(dst, l.offsets...) }
func (l *offsetList) Decode(b []byte) error    { l.offsets = slices.Clone(b); return nil }
func (l *offsetList) Pinned() int64            { return l.pinned.Load() }

func (l *offsetList) check(t *testing.T, acked []stored) {
	t.Helper()
	var want []byte
	for _, m := range acked {
		want = binary.BigEndian.AppendUint64(want, uint64(m.entry.Phy))
	}
	if !bytes.Equal(l.offsets, want) {
		t.Fatalf("the projection's %d records differ from the log's %d", len(l.offsets)/8, len(acked))
	}
}

func openWithList(t *testing.T, cfg Config) (*testStore, *offsetList) {
	t.Helper()
	list := &offsetList{}
	list.pinned.Store(math.MaxInt64)
	cfg.Projections = []projection.Projection{projection.InMemory("list", list)}
	s := openStore(t, cfg, vfs.OS{})
	return s, list
}

func (s *testStore) forceRetention() {
	s.t.Helper()
	for deleted := true; deleted; {
		var err error
		if deleted, err = s.deleteByForce(Retention{Batch: 1}); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestProjectionSeesEachRecordOnceAcrossRestarts(t *testing.T) {
	cfg, rng := testConfig(t.TempDir(), false), rand.New(rand.NewPCG(1, 1))
	var acked []stored
	for round := range 6 {
		s, list := openWithList(t, cfg)
		list.check(t, acked)
		s.fill(80, rng, &acked)
		s.forceRetention()
		s.fill(20, rng, &acked)
		if round%2 == 0 {
			s.kill()
			continue
		}
		s.stop()
		s = openStore(t, cfg, vfs.OS{}) // A tool that does not know the projection.
		s.fill(5, rng, &acked)
		s.stop()
	}
}

type selectiveList struct{ offsetList }

func (*selectiveList) IgnoresPlain() bool { return true }

func TestSelectiveProjectionIsSparedOnlyPlainMessages(t *testing.T) {
	cfg, list := testConfig(t.TempDir(), false), &selectiveList{}
	cfg.Projections = []projection.Projection{projection.InMemory("list", list)}
	s := openStore(t, cfg, vfs.OS{})
	defer s.stop()
	var passed []stored
	for _, d := range []message.Draft{
		{Topic: rocketmq.OutboxTopic},
		{Topic: "T", PreparedOffset: rocketmq.Mark{Kind: rocketmq.MarkDelay}.Encode()},
		{Topic: "T", PreparedOffset: rocketmq.Mark{Kind: rocketmq.MarkDedup}.Encode()},
		{Topic: "T", SysFlag: message.FlagPrepared},
		{Topic: "T", SysFlag: message.FlagCommit},
		{Topic: "T", SysFlag: message.FlagRollback},
	} {
		d.BornHost, d.StoreHost = testHost, testHost
		check.NoError(t, d.Prepare())
		entries := []commitlog.Entry{{Draft: &d, Next: &s.Queues.GetOrCreate(d.Topic, 0).Next}}
		check.NoError(t, s.Append(entries, nil))
		passed = append(passed, stored{entry: entries[0]})
		s.put("T", 1, "plain", 10)
	}
	list.check(t, passed)
}

func TestProjectionPinsTheLog(t *testing.T) {
	s, list := openWithList(t, testConfig(t.TempDir(), false))
	defer s.stop()
	var acked []stored
	s.fill(300, rand.New(rand.NewPCG(1, 2)), &acked)
	list.pinned.Store(acked[100].entry.Phy)
	s.forceRetention()
	if got, want := s.Log.Min(), list.Pinned()-list.Pinned()%s.cfg.SegmentSize; got != want || want == 0 {
		t.Fatalf("the log starts at %d, want %d", got, want)
	}
}

func TestSnapshotCarriesProjections(t *testing.T) {
	master, _ := openWithList(t, testConfig(t.TempDir(), false))
	defer master.stop()
	var acked []stored
	rng := rand.New(rand.NewPCG(1, 3))
	master.fill(200, rng, &acked)
	master.forceRetention()
	var snapshot bytes.Buffer
	if _, err := master.WriteSnapshot(&snapshot, master.Log.Min()); err != nil {
		t.Fatal(err)
	}
	master.fill(20, rng, &acked)

	cfg := testConfig(t.TempDir(), false)
	cfg.Replicated = true
	replica, _ := openWithList(t, cfg)
	install := func(b []byte) error {
		_, err := replica.Install(bytes.NewReader(b), int64(len(b)), func(int64) error { return nil })
		return err
	}
	for i := 0; i < snapshot.Len(); i += 3 {
		damaged := slices.Clone(snapshot.Bytes())
		damaged[i] ^= 0x10
		if err := install(damaged); !errors.Is(err, ErrSnapshot) {
			t.Fatalf("damage at byte %d: %v", i, err)
		}
	}
	if err := install(snapshot.Bytes()); err != nil {
		t.Fatal(err)
	}
	replica.kill()

	replica, list := openWithList(t, cfg)
	replica.exclusive(func() { replica.SetGate(func(written, _ int64) int64 { return written }) })
	for replica.Log.End() < master.Log.End() {
		(&node{testStore: replica}).take(&node{testStore: master}, 1<<20)
		replica.Advance()
	}
	replica.stop()
	list.check(t, acked)
}

// unrepaired is a projection whose checkpoints need a damaged record.
type unrepaired struct{ projection.Projection }

func (unrepaired) Checkpoint(int64) func() error {
	return func() error { return projection.ErrAwaitsRepair }
}

// slowReplay takes a second for each record, and refuses to see one twice.
type slowReplay struct {
	projection.Projection
	clk  *clock.Manual
	next int64
}

// Level is that of a new store, which would not replay its log for a projection of a higher level.
func (*slowReplay) Level() format.Level { return format.Oldest }

func (p *slowReplay) Apply(at int64, v *message.View) error {
	if at < p.next {
		return errors.New("applied twice")
	}
	p.next = at + 1
	p.clk.Advance(time.Second)
	return p.Projection.Apply(at, v)
}

func TestLongReplayDoesNotWaitForARepair(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	const rebuildStep = 64 << 20 // That of package recovery.
	cfg.SegmentSize = rebuildStep / 2
	s := openStore(t, cfg, vfs.Unsynced{})
	for s.Log.End() <= rebuildStep+2<<20 {
		s.put("T", 0, "k", 1<<20)
	}
	s.stop()
	p := &slowReplay{unrepaired{projection.InMemory("list", &offsetList{})}, clock.NewManual(time.Now()), 0}
	cfg.Projections = []projection.Projection{p}
	check.NoError(t, check.Must(Open(cfg, vfs.Unsynced{}, p.clk, zap.NewNop())).abandon())
	check.Equal(t, "the replay has passed its first step", p.next > rebuildStep, true)
}

func TestSubscribersAccumulate(t *testing.T) {
	s, err := Open(testConfig(t.TempDir(), false), vfs.OS{}, clock.Real{}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	var calls []int64
	for _, n := range []int64{7, 9} {
		s.AddApplied(func() { calls = append(calls, n) })
		s.AddHeld(func() int64 { return n })
	}
	if err := errors.Join(s.Propose(nil, state.OffsetPut("G", "T", 0, 1)), s.Close()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(calls, []int64{7, 9}) || s.retention.Held() != 7 {
		t.Fatalf("calls %v, held from %d", calls, s.retention.Held())
	}
}
