package store

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection"
)

// Without a current checkpoint, only the state shows how far the log has reached.
func TestReplicaStartsWithABadCheckpointAndABadSegment(t *testing.T) {
	for _, checkpoint := range []string{"emptied", "outdated", "removed"} {
		for _, segment := range []string{"a middle one is cut", "the last is cut", "the last is removed"} {
			t.Run(checkpoint+", "+segment, func(t *testing.T) {
				g, size := newExpiringGroup(t)
				r, path := g.replica, g.replica.Dir(layout.CheckpointFile)
				noErrors(t, r.Sync())
				var old []byte
				if checkpoint == "outdated" {
					old = check.Must(r.fs.ReadFile(path))
				}
				for g.master.Log.End() < 5*size {
					g.put("T", 0)
				}
				g.logExpiry(0)
				noErrors(t, r.Close(), r.fs.WriteFileAtomic(path, old))
				if checkpoint == "removed" {
					noErrors(t, r.fs.Remove(path))
				}
				name := func(n int64) string { return fmt.Sprintf("/store/commitlog/%020d", n*size) }
				cut := func(n int64) {
					noErrors(t, r.fs.WriteFileAtomic(name(n), check.Must(r.fs.ReadFile(name(n)))[:50]))
				}
				switch segment {
				case "a middle one is cut":
					cut(2)
				case "the last is cut":
					cut(5)
				default:
					noErrors(t, r.fs.Remove(name(5)))
				}
				r.open(t, &g.confirm)
				check.Equal(t, "the damage is known", r.Damaged(), true)
				g.connectPeer()
				noErrors(t, r.Integrity.Repair(t.Context(), r.Integrity.FromPeer))
				g.checkAllUnits()
			})
		}
	}
}

// Only the checkpoint says that a replica is joining.
func TestJoiningReplicaWithABadCheckpointGoesOn(t *testing.T) {
	for _, lacking := range []int64{1, 4, 7} {
		for _, checkpoint := range []string{"intact", "outdated", "removed"} {
			t.Run(fmt.Sprint(checkpoint, ", lacking ", lacking), func(t *testing.T) {
				g, size := newExpiringGroup(t)
				r, path := g.replica, g.replica.Dir(layout.CheckpointFile)
				noErrors(t, r.Sync())
				old := check.Must(r.fs.ReadFile(path))
				for g.master.Log.End() < 10*size {
					g.put("T", 0)
				}
				g.logExpiry(0)
				var snapshot bytes.Buffer
				check.Must(g.master.WriteSnapshot(&snapshot, 0))
				file := bytes.NewReader(snapshot.Bytes())
				check.Must(r.Install(file, file.Size(), func(int64) error { return nil }))
				for r.Log.End() < (10-lacking)*size {
					r.take(g.master, 10000)
				}
				switch noErrors(t, r.Close()); checkpoint {
				case "outdated":
					noErrors(t, r.fs.WriteFileAtomic(path, old))
				case "removed":
					noErrors(t, r.fs.Remove(path))
				}
				r.open(t, &g.confirm)
				check.Equal(t, "it is joining", r.Joining(), true)
				check.Equal(t, "it is torn", r.Torn(), checkpoint != "intact")
				if _, err := r.fs.Stat(fmt.Sprintf("/store/commitlog/%020d", 9*size)); lacking > 1 && err == nil {
					t.Fatal("segments were created up to the offset of the state")
				}
				g.connectPeer()
				noErrors(t, r.Integrity.Repair(t.Context(), r.Integrity.FromPeer))
				for r.take(g.master, 1<<20) {
				}
				g.checkAllUnits()
			})
		}
	}
}

// The checkpoint does not know of a segment that began just before the process died.
func TestReplicaWithoutItsNewestSegmentIsTorn(t *testing.T) {
	for _, removed := range []bool{false, true} {
		g, size := newExpiringGroup(t)
		r := g.replica
		for g.master.Log.End() < 5*size {
			g.put("T", 0)
		}
		g.logExpiry(0)
		noErrors(t, r.abandon())
		if removed {
			noErrors(t, r.fs.Remove(fmt.Sprintf("/store/commitlog/%020d", 5*size)))
		}
		r.open(t, &g.confirm)
		check.Equal(t, "torn", r.Torn(), removed)
	}
}

func TestQueuesAreRebuiltIfTheirSummaryIsDamagedToo(t *testing.T) {
	g, _ := newExpiringGroup(t)
	r := g.replica
	path := fmt.Sprintf("/store/consumequeue/Early/0/%020d", 0)
	noErrors(t, r.Close(), r.fs.WriteFileAtomic(r.Dir("castor.queues"), []byte("?")))
	check.NoError(t, r.fs.WriteFileAtomic(path, make([]byte, len(check.Must(r.fs.ReadFile(path))))))
	r.open(t, &g.confirm)
	check.Equal(t, "the end of the queue", r.Queues.Get("Early", 0).Max(), 1)
}

// A full disk can leave a store without its summary, and then nothing vouches for the queues' files.
func TestQueuesAreRebuiltIfTheirSummaryIsMissing(t *testing.T) {
	for _, clean := range []bool{false, true} {
		r := newQueueRig(t)
		r.restart(clean, func() {
			noErrors(t, r.fs.Remove(r.Dir(queueSummaryFile)))
			r.change(2, func(b []byte) []byte { return make([]byte, len(b)) })
		})
		r.expectAll(fmt.Sprint("after a clean stop: ", clean))
		check.Equal(t, "the next offset", r.queue().Next, rigUnits)
	}
}

// The state of a joining replica is ahead of its queues, so it does not show that they lack a segment.
func TestJoiningReplicaWithoutItsOldestSegmentIsDistrusted(t *testing.T) {
	for _, removed := range []bool{false, true} {
		g, _ := newExpiringGroup(t)
		r := g.replica
		var snapshot bytes.Buffer
		check.Must(g.master.WriteSnapshot(&snapshot, 0))
		file := bytes.NewReader(snapshot.Bytes())
		check.Must(r.Install(file, file.Size(), func(int64) error { return nil }))
		for r.take(g.master, 1<<20) {
		}
		noErrors(t, r.abandon())
		if removed {
			noErrors(t, r.fs.Remove(fmt.Sprintf("/store/commitlog/%020d", 0)))
		}
		r.open(t, &g.confirm)
		check.Equal(t, "distrusted", r.Integrity.Distrusted() != nil, removed)
	}
}

func TestReplicaWithoutCheckpointAndStateIsTorn(t *testing.T) {
	g, segment := newExpiringGroup(t)
	r := g.replica
	g.logExpiry(segment)
	noErrors(t, r.Sync(), r.Clean(true), r.Close())
	noErrors(t, r.fs.Remove(r.Dir(layout.CheckpointFile)), os.Remove(r.cfg.stateFile()))
	r.open(t, &g.confirm)
	check.Equal(t, "distrusted and torn", fmt.Sprint(r.Integrity.Distrusted() != nil, r.Torn()), "true true")
}

func TestReplicaWithoutCheckpointAndStateHasItsLogRepaired(t *testing.T) {
	g, segment := newExpiringGroup(t)
	r := g.replica
	for g.master.Log.End() < 3*segment {
		g.put("T", 0)
	}
	g.logExpiry(0)
	path := r.Log.Segments()[1].Path
	noErrors(t, r.Close(), r.fs.Remove(r.Dir(layout.CheckpointFile)), os.Remove(r.cfg.stateFile()))
	content := check.Must(r.fs.ReadFile(path))
	clear(content[:50])
	noErrors(t, r.fs.WriteFileAtomic(path, content))
	r.open(t, &g.confirm)
	check.Equal(t, "damaged and torn", fmt.Sprint(r.Damaged(), r.Torn()), "true true")
	g.connectPeer()
	noErrors(t, r.Integrity.Repair(t.Context(), r.Integrity.FromPeer))
	check.Equal(t, "damaged after the repair", r.Damaged(), false)
}

func TestRemovedSegmentCountsOnlyWhileItIsMissing(t *testing.T) {
	g, _ := newExpiringGroup(t)
	r := g.replica
	path := r.Log.Segments()[0].Path
	noErrors(t, r.fs.Rename(path, "/store/away"), r.Clean(false))
	check.Equal(t, "distrusted without the file", r.Integrity.Distrusted() != nil, true)
	noErrors(t, r.fs.Rename("/store/away", path), r.Clean(false), r.Integrity.Distrusted())
}

// The store goes on writing to the file that it has open, so a copy at its path is outdated.
func TestCopyOfAnOpenFileDoesNotReplaceIt(t *testing.T) {
	g, _ := newExpiringGroup(t)
	single := openStore(t, testConfig(t.TempDir(), false), vfs.Unsynced{})
	defer single.stop()
	f := func(name string, s *Store, disk vfs.FS, path string) {
		t.Run(name, func(t *testing.T) {
			expect := func(when string, distrusted bool) {
				check.NoError(t, s.Clean(false))
				check.Equal(t, when, strings.Contains(fmt.Sprint(s.Ill()), path), distrusted)
			}
			content := check.Must(disk.ReadFile(path))
			check.NoError(t, disk.Rename(path, path+".away"))
			expect("distrusted without the file", true)
			check.NoError(t, disk.WriteFileAtomic(path, content))
			expect("distrusted with a copy", true)
			check.NoError(t, disk.Rename(path+".away", path))
			expect("distrusted with the same file", false)
		})
	}
	f("a segment in memory", g.replica.Store, g.replica.fs, g.replica.Log.Segments()[0].Path)
	f("a segment on disk", single.Store, vfs.OS{}, single.Log.Segments()[0].Path)
	f("the state", single.Store, vfs.OS{}, single.cfg.stateFile())
}

func TestInstalledSnapshotReplacesTheWatchedFiles(t *testing.T) {
	g, _ := newExpiringGroup(t)
	r := g.replica
	var snapshot bytes.Buffer
	check.Must(g.master.WriteSnapshot(&snapshot, 0))
	file := bytes.NewReader(snapshot.Bytes())
	check.Must(r.Install(file, file.Size(), func(int64) error { return nil }))
	for r.take(g.master, 1<<20) {
	}
	noErrors(t, r.Clean(false), r.Integrity.Distrusted(), os.Remove(r.cfg.stateFile()), r.Clean(false))
	check.Equal(t, "distrusted without the new state", r.Integrity.Distrusted() != nil, true)
}

// bereft is a projection that has lost an open file.
type bereft struct{ projection.Projection }

func (bereft) Missing() string { return "its file" }

func TestRemovedFileOfAProjectionIsNoticed(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Projections = []projection.Projection{bereft{projection.InMemory("list", &offsetList{})}}
	s := openStore(t, cfg, vfs.Unsynced{})
	defer s.stop()
	check.NoError(t, s.Clean(false))
	check.Equal(t, "it is named", strings.Contains(fmt.Sprint(s.Ill()), "its file"), true)
}
