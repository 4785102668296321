package store

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
)

// pinnedStore returns a saved store of several segments, all of which are pinned.
func pinnedStore(t *testing.T) (*testStore, *offsetList) {
	s, list := openWithList(t, testConfig(t.TempDir(), false))
	t.Cleanup(s.stop)
	list.pinned.Store(0)
	var acked []stored
	s.fill(300, rand.New(rand.NewPCG(1, 2)), &acked)
	noErrors(t, s.Sync())
	return s, list
}

func TestPinIsLiftedOnlyByASyncedRecord(t *testing.T) {
	r := newFaultRun(t, false)
	list := &offsetList{}
	noErrors(t, r.s.Close())
	r.cfg.Projections = []projection.Projection{projection.InMemory("list", list)}
	r.open()
	for r.s.Log.End() < 2*r.cfg.SegmentSize {
		noErrors(t, r.put())
	}
	noErrors(t, r.s.Sync(), r.put())
	list.pinned.Store(math.MaxInt64)
	r.s.forceRetention()
	if log := r.s.Log; log.Min() == 0 || log.Flushed() < log.End() {
		t.Errorf("the log runs from %d to %d, and is synced up to %d", log.Min(), log.End(), log.Flushed())
	}
	noErrors(t, r.s.Close())
}

func TestForkLiftsNoPin(t *testing.T) {
	s, list := pinnedStore(t)
	noErrors(t, s.BeginMasterFork(func(*message.View) error { return nil }))
	list.pinned.Store(math.MaxInt64)
	s.forceRetention()
	noErrors(t, s.EndFork())
	if s.Log.Min() != 0 {
		t.Error("a segment was deleted on the word of a fork")
	}
}

func TestForkConfirmsNothingOfTheLog(t *testing.T) {
	r := newFaultRun(t, false)
	var acked int64
	r.s.SetGate(func(_, _ int64) int64 { return acked })
	check.Equal(t, "the send", r.put(), errNotYet)
	noErrors(t, r.s.BeginMasterFork(func(*message.View) error { return nil }))
	acked = r.s.Log.End()
	r.s.Advance()
	check.Equal(t, "confirmed during the fork", r.s.Confirmed(), 0)
	noErrors(t, r.s.EndFork())
	r.s.Advance()
	check.Equal(t, "confirmed after the fork", r.s.Confirmed(), acked)
	noErrors(t, r.s.Close())
}

func TestCopiesMayUseAPartOfAFullLogsReserve(t *testing.T) {
	r := newFaultRun(t, false)
	noErrors(t, r.put())
	r.fs.SetFree(0)
	fill := func(appendTo func([]commitlog.Entry) error) (n int) {
		for ; ; n++ {
			r.s.Log.Prepare()
			d := &message.Draft{Topic: "T", BornHost: testHost, StoreHost: testHost}
			noErrors(t, d.Prepare())
			err := appendTo([]commitlog.Entry{{Draft: d, Next: &r.s.Queues.GetOrCreate("T", 0).Next}})
			if errors.Is(err, commitlog.ErrFull) || vfs.NoSpace(err) {
				return n
			}
			noErrors(t, err)
		}
	}
	fill(func(e []commitlog.Entry) error { return r.s.Append(e, nil) })
	copies := fill(r.s.AppendCopies)
	if left := r.cfg.SegmentSize - r.s.Log.Appended(); copies == 0 || left < r.cfg.SegmentSize/32 {
		t.Errorf("%d copies were appended, and %d bytes are left for consumers", copies, left)
	}
	r.fs.SetFree(1 << 30)
	noErrors(t, r.s.Close())
}

func TestWaiverMakesAFollowerIncompleteUntilTheCopiesArrive(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s, list := openWithList(t, cfg)
	list.pinned.Store(0)
	var acked []stored
	s.fill(300, rand.New(rand.NewPCG(1, 2)), &acked)
	s.Demote(ErrNotMaster)
	for _, beyond := range []int64{0, 1} {
		s.Pins.Waiver.Store(s.Log.End() + beyond)
		s.forceRetention()
		if behind := beyond > 0; behind != (s.Log.Min() > 0) || behind != s.Pins.Incomplete.Load() {
			t.Fatalf("%d bytes behind the waiver, the log starts at %d", beyond, s.Log.Min())
		}
	}
	noErrors(t, s.Clean(false))
	s.stop()
	s, _ = openWithList(t, cfg)
	defer s.stop()
	if !errors.Is(s.Ill(), errIncomplete) {
		t.Errorf("after a restart: %v", s.Ill())
	}
	noErrors(t, s.Clean(false), s.Ill())
}

func TestSendsThatAreNotWrittenYetCountAgainstTheRoom(t *testing.T) {
	r := newFaultRun(t, false)
	r.s.Pins.PostFollower(2, pins.Room{Capacity: pins.Unlimited, Stop: r.s.Log.End() + 1}, true, 1)
	for _, want := range []error{nil, errRoomKept} {
		d := &message.Draft{Topic: "T", Body: []byte("x"), BornHost: testHost, StoreHost: testHost}
		noErrors(t, d.Prepare())
		entries := []commitlog.Entry{{Draft: d, Next: &r.s.Queues.GetOrCreate("T", 0).Next}}
		if err := r.s.Append(entries, nil); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	noErrors(t, r.s.Close())
}
