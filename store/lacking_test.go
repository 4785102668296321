package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// newExpiringGroup returns a group with more than four segments, of which none has expired.
func newExpiringGroup(t *testing.T) (g *group, segment int64) {
	g = newGroupOfTwo(t, 1)
	t.Cleanup(func() { _, _ = g.master.abandon(), g.replica.abandon() })
	segment = g.master.cfg.SegmentSize
	g.put("Early", 0)
	for g.master.Log.End() < 4*segment {
		g.put("T", 0)
	}
	g.logExpiry(0)
	noErrors(t, g.replica.Sync())
	return g, segment
}

func (g *group) logExpiry(offset int64) {
	noErrors(g.t, g.master.Propose(nil, state.LogExpiredPut(offset)))
	g.confirm.at.Store(g.master.Log.End())
	g.master.Advance()
	for g.replica.take(g.master, 1<<20) {
	}
}

// connectPeer lets the replica read from the master.
func (g *group) connectPeer() {
	g.replica.Integrity.SetPeers(func(_ context.Context, offset int64, limit int) ([]byte, error) {
		return g.master.Integrity.ReadIntact(nil, offset, min(limit, 40_000))
	})
}

// loseSegments makes the replica delete n segments for lack of space, and restarts it after harm.
func (g *group) loseSegments(n int, harm func(*vfs.Mem) error) {
	for range n {
		check.Must(g.replica.deleteByForce(g.replica.cfg.Retention))
	}
	noErrors(g.t, g.replica.Close())
	if harm != nil {
		noErrors(g.t, harm(g.replica.fs))
	}
	g.replica.open(g.t, &g.confirm)
}

func removeUnitsFile(disk *vfs.Mem) error { return disk.Remove("/store/castor.units") }

// checkAllUnits fails unless the replica has every unit that the master has.
func (g *group) checkAllUnits() {
	g.t.Helper()
	for _, q := range g.master.Queues.All() {
		for offset := range q.Max() {
			u, err := g.replica.Unit(g.replica.Queues.Get(q.Topic, q.ID), offset)
			if err != nil || u != check.Must(q.At(offset)) || g.replica.Deleted(u.Phy) {
				g.t.Fatalf("unit %d of %s is %+v: %v", offset, q.Topic, u, err)
			}
		}
	}
}

func TestReplicaDeletesByAgeWhatTheGroupHasExpired(t *testing.T) {
	g, segment := newExpiringGroup(t)
	r := g.replica
	policy := r.retention.Policy.Load()
	policy.Keep = -time.Hour
	wantStart := func(when string, manual bool, want int64) {
		t.Helper()
		noErrors(t, r.Clean(manual))
		check.Equal(t, "the start "+when, r.Log.Min(), want)
	}
	wantStart("after a request", true, 0)
	g.logExpiry(segment)
	g.logExpiry(0)
	wantStart("after the master's word", false, segment)

	policy.Batch = 1
	r.Pins.FollowsJava.Store(true)
	wantStart("under a Java master", true, 2*segment)
	r.Pins.FollowsJava.Store(false)

	policy.MaxUsed, policy.CleanForced = -1, -1
	wantStart("on a short disk without forced deletion", false, 3*segment)
}

func TestLackingReplicaKeepsUnitsUntilTheyExpire(t *testing.T) {
	g, segment := newExpiringGroup(t)
	g.loseSegments(2, nil)
	r := g.replica
	check.Equal(t, "lacking at the start", r.Pins.Lacking.Load(), 2*segment)
	g.checkAllUnits()
	q := r.Queues.Get("T", 0)
	if _, err := r.OffsetByTime(q, 1, Lower); !errors.Is(err, ErrColdUnavailable) {
		t.Errorf("a search by time without a peer: %v", err)
	}
	g.connectPeer()
	check.Equal(t, "the offset by time", check.Must(r.OffsetByTime(q, 1, Lower)), 0)

	g.logExpiry(segment)
	noErrors(t, r.Clean(false))
	first := check.Must(q.At(check.Must(r.MinOffset(q))))
	check.Equal(t, "the first unit", first.Phy, segment)
	check.Equal(t, "lacking", r.Pins.Lacking.Load(), segment)

	r.Pins.Skipped.Store(2 * segment)
	noErrors(t, r.retention.Fetch(t.Context()))
	check.Equal(t, "the start with syncFromLastFile", r.Log.Min(), 2*segment)
}

func TestLackingMessagesAreReadFromAPeer(t *testing.T) {
	g, _ := newExpiringGroup(t)
	g.loseSegments(2, nil)
	r, limits := g.replica, Limits{Count: 3, Bytes: 1 << 20, ScanUnits: 100}
	q := r.Queues.Get("T", 0)
	phy := check.Must(q.At(0)).Phy
	var p Plan
	var v message.View
	_, recordErr := r.Record(phy, nil, &v)
	for _, err := range []error{r.Read(&p, q, 0, limits, Filter{}, false), recordErr} {
		check.Equal(t, "a read without a peer waits", errors.Is(err, ErrColdUnavailable), true)
	}

	g.connectPeer()
	noErrors(t, r.Read(&p, q, 0, limits, Filter{}, false))
	check.Equal(t, "the messages and the next offset", fmt.Sprint(p.Count, p.Next), "3 3")
	check.Must(r.Record(phy, nil, &v))
	check.Equal(t, "the record", v.PhyOffset(), phy)
}

func TestMissingUnitsHoldReadersUntilTheyAreRestored(t *testing.T) {
	for name, harm := range map[string]func(*vfs.Mem) error{
		"removed": removeUnitsFile,
		"damaged": func(disk *vfs.Mem) error { return disk.WriteFileAtomic("/store/castor.units", []byte("0 0\n")) },
	} {
		t.Run(name, func(t *testing.T) {
			g, segment := newExpiringGroup(t)
			g.loseSegments(2, harm)
			r := g.replica
			if low, err := r.MinOffset(r.Queues.Get("T", 0)); !errors.Is(err, ErrColdUnavailable) {
				t.Fatalf("the queue starts at %d: %v", low, err)
			}
			g.connectPeer()
			for _, step := range []struct{ free, start int64 }{{5 * segment, 2 * segment}, {1 << 30, 0}} {
				r.fs.SetFree(step.free)
				noErrors(t, r.retention.Fetch(t.Context()))
				check.Equal(t, fmt.Sprint("the start with room for ", step.free), r.Log.Min(), step.start)
				g.checkAllUnits()
			}
		})
	}
}

func TestFetchOfASegmentSurvivesACrash_Slow(t *testing.T) {
	for at, done := 0, false; !done; at++ {
		g, _ := newExpiringGroup(t)
		g.loseSegments(1, removeUnitsFile)
		g.connectPeer()
		r := g.replica
		done = r.crash(t, at, crashModes[at%len(crashModes)], func() error { return r.cold.FetchSegment(t.Context()) })
		r.open(t, &g.confirm)
		g.connectPeer()
		noErrors(t, r.retention.Fetch(t.Context()))
		g.checkAllUnits()
		ours, theirs := check.Must(r.ReadIntact(nil, 0, 1<<20)), check.Must(g.master.ReadIntact(nil, 0, 1<<20))
		check.Equal(t, fmt.Sprint("the segment is equal after operation ", at), string(ours) == string(theirs), true)
	}
}

func TestFetchedSegmentIsDroppedIfTheLogHasMovedOn(t *testing.T) {
	g, segment := newExpiringGroup(t)
	g.loseSegments(1, nil)
	r := g.replica
	r.Integrity.SetPeers(func(_ context.Context, offset int64, limit int) ([]byte, error) {
		if limit > 1 {
			check.Must(r.deleteByForce(r.cfg.Retention))
		}
		return g.master.ReadIntact(nil, offset, limit)
	})
	if err := r.cold.FetchSegment(t.Context()); err == nil || r.Log.Min() != 2*segment {
		t.Errorf("the log starts at %d: %v", r.Log.Min(), err)
	}
}

func TestLackingMasterLearnsTheAgeOfSegmentsFromAPeer(t *testing.T) {
	g, segment := newExpiringGroup(t)
	g.loseSegments(4, nil)
	g.connectPeer()
	r := g.replica
	r.fs.SetFree(5 * segment)
	policy := r.retention.Policy.Load()
	policy.Batch = 2
	noErrors(t, r.Promote(), r.retention.Fetch(t.Context()), r.Clean(true))
	check.Equal(t, "due while all is young", r.Pins.Aged.Load(), 0)
	policy.Keep = -time.Hour
	noErrors(t, r.Clean(true))
	check.Equal(t, "due", r.Pins.Aged.Load(), 2*segment)
}

func TestExpiryIsLoggedOnAFullDisk(t *testing.T) {
	r := newFaultRun(t, false)
	noErrors(t, r.put())
	r.fs.SetFree(0)
	for r.s.Propose(nil) == nil {
		r.s.Log.Prepare()
	}
	noErrors(t, r.s.Propose(nil, state.LogExpiredPut(0)))
	r.fs.SetFree(1 << 30)
	noErrors(t, r.s.Close())
}

func TestUnitsThatWereDamagedWhileTheirSegmentsWereLackingReturnWithThem(t *testing.T) {
	g, _ := newExpiringGroup(t)
	g.loseSegments(2, nil)
	r := g.replica
	file := check.Must(r.fs.Open(r.Dir("consumequeue", "T", "0", fmt.Sprintf("%020d", 0))))
	check.Must(file.WriteAt([]byte{0x7f}, 3))
	noErrors(t, file.Close())
	check.Must(r.Queues.Get("T", 0).At(0)) // This mends the block, and no reader asks for its messages.
	g.connectPeer()
	noErrors(t, r.retention.Fetch(t.Context()))
	check.Equal(t, "the start of the log", r.Log.Min(), 0)
	g.checkAllUnits()
}

func TestUnitsAreNotRestoredWhileTheReplayWaitsForARepair(t *testing.T) {
	g, segment := newExpiringGroup(t)
	g.loseSegments(2, func(disk *vfs.Mem) error {
		file := check.Must(disk.Open(fmt.Sprintf("/store/commitlog/%020d", 2*segment)))
		_, err := file.WriteAt([]byte{0xff}, 35) // The record's own offset.
		return errors.Join(err, file.Close(), disk.Remove(fmt.Sprintf("/store/consumequeue/T/0/%020d", 0)))
	})
	r := g.replica
	check.Equal(t, "the replay waits", r.Joining(), true)
	g.connectPeer()
	noErrors(t, r.retention.Fetch(t.Context()))
	noErrors(t, r.Integrity.Repair(t.Context(), func(_ context.Context, offset int64, limit int) ([]byte, error) {
		return g.master.Integrity.ReadIntact(nil, offset, limit)
	}))
	noErrors(t, r.retention.Fetch(t.Context()))
	g.checkAllUnits()
}

func TestLackingReplicaDoesNotBlameColdStorage(t *testing.T) {
	g, _ := newExpiringGroup(t)
	g.loseSegments(2, removeUnitsFile)
	r := g.replica
	_, unitsErr := r.MinOffset(r.Queues.Get("T", 0))
	_, recordErr := r.Record(0, nil, new(message.View))
	for _, err := range []error{unitsErr, recordErr} {
		answer, _ := errors.AsType[*code.Error](err)
		check.Equal(t, answer.Remark, strings.Contains(answer.Remark, "another replica"), true)
	}
}
