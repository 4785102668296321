package store

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
)

// storeOfOneBoot returns a store whose next start knows that only its process has died.
func storeOfOneBoot(t *testing.T) (*testStore, *vfs.Mem) {
	s, fs := sealedStore(t, testConfig(t.TempDir(), false))
	n := &node{fs: fs.(*vfs.Mem)}
	n.boot(t, 0)
	check.NoError(t, s.Close())
	s.Store = check.Must(Open(s.cfg, fs, clock.Real{}, zap.NewNop()))
	return s, n.fs
}

// acceptLossOf checks that a killed store stops and names a file, and opens it after the remedy.
func (s *testStore) acceptLossOf(path string, fs vfs.FS) {
	s.t.Helper()
	for range 2 { // The first attempt has not hidden the loss.
		_, err := Open(s.cfg, fs, clock.Real{}, zap.NewNop())
		text := fmt.Sprint(err)
		check.Equal(s.t, text, strings.Contains(text, path) && strings.Contains(text, layout.Remedy), true)
	}
	s.reopenAcceptingLoss(fs)
}

func (s *testStore) reopenAcceptingLoss(fs vfs.FS) {
	cfg := s.cfg
	cfg.AcceptLoss = true
	check.NoError(s.t, check.Must(Open(cfg, fs, clock.Real{}, zap.NewNop())).Close())
	cfg.AcceptLoss = false
	s.Store = check.Must(Open(cfg, fs, clock.Real{}, zap.NewNop()))
}

// The search for the log's end begins at the last checkpoint, and the replay at the last synced one.
func TestSingleBrokerReplaysNoDamagedHeader(t *testing.T) {
	fields := map[string]int64{"magic": 5, "queue": 15, "queue offset": 27, "flags": 39, "topic": 88 + 100 + 1}
	for field, distance := range fields {
		for _, checkpointed := range []bool{false, true} {
			t.Run(fmt.Sprint(field, ", checkpointed ", checkpointed), func(t *testing.T) {
				s, fs := storeOfOneBoot(t)
				var at []int64
				for range 4 {
					at = append(at, s.put("T", 0, "key", 100).Phy)
				}
				if checkpointed {
					check.NoError(t, s.derived.Save(false))
				}
				path := s.Log.Segments()[0].Path
				check.NoError(t, s.abandon())
				flip(t, fs, s.cfg, at[1]+distance)
				s.acceptLossOf(path, fs)
				q := s.Queues.Get("T", 0)
				check.Equal(t, "messages, and known damage", fmt.Sprint(q.Max(), s.Damaged()), "4 true")
				check.Equal(t, "intact bytes", int64(len(check.Must(s.consume(q, 0, Filter{})))), 3*(at[1]-at[0]))
			})
		}
	}
}

func TestSingleBrokerMissesASegmentThatItsCheckpointDoesNotKnow(t *testing.T) {
	s, fs := sealedStore(t, testConfig(t.TempDir(), false))
	check.NoError(t, s.derived.Save(true))
	for s.Log.End() < s.cfg.SegmentSize {
		s.put("T", 0, "key", 10<<10)
	}
	path := s.Log.Segments()[1].Path
	noErrors(t, s.abandon(), fs.Remove(path))
	s.acceptLossOf(path, fs)
	check.Equal(t, "the next message's offset", s.put("T", 0, "key", 100).Phy, s.cfg.SegmentSize)
}

func TestAcceptedLossCostsOnlyTheDamagedRecords(t *testing.T) {
	for name, choose := range map[string]func(firstOfSecond, n int) []int{
		"the last of the log": func(_, n int) []int { return []int{n - 1} },
		"those around a roll": func(first, _ int) []int { return []int{first - 1, first} },
	} {
		for _, reboot := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", reboot ", reboot), func(t *testing.T) {
				s, fs := storeOfOneBoot(t)
				var at []int64
				for s.Log.End() < s.cfg.SegmentSize*3/2 {
					at = append(at, s.put("T", 0, "key", 1000).Phy)
					if len(at) == 1 {
						check.NoError(t, s.derived.Save(true))
					}
				}
				noErrors(t, s.derived.Save(false), s.abandon())
				damaged := choose(slices.Index(at, s.cfg.SegmentSize), len(at))
				for _, i := range damaged {
					flip(t, fs, s.cfg, at[i]+15)
				}
				if reboot {
					(&node{fs: fs}).boot(t, 1)
				}
				s.acceptLossOf(fmt.Sprintf("%020d", s.tracked.SegmentBase(at[damaged[0]])), fs)
				read := check.Must(s.consume(s.Queues.Get("T", 0), 0, Filter{}))
				check.Equal(t, "intact messages", bytes.Count(read, []byte("UNIQ_KEY")), len(at)-len(damaged))
				check.Equal(t, "known damage", s.Damaged(), true)
			})
		}
	}
}

func TestLossOfTheNewestSegmentCanBeAccepted(t *testing.T) {
	for _, c := range []struct{ checkpointed, cut bool }{{false, true}, {true, true}, {true, false}} {
		s, fs := storeOfOneBoot(t)
		for s.Log.End() < s.cfg.SegmentSize {
			s.put("T", 0, "key", 10<<10)
		}
		if c.checkpointed {
			check.NoError(t, s.derived.Save(false))
		}
		path := s.Log.Segments()[1].Path
		noErrors(t, s.abandon(), fs.WriteFileAtomic(path, check.Must(fs.ReadFile(path))[:50]))
		if !c.cut {
			check.NoError(t, fs.Remove(path))
		}
		s.reopenAcceptingLoss(fs)
		s.put("T", 0, "key", 100)
	}
}

func TestReplicaWaitsForNoRepairOfAnAcceptedLoss(t *testing.T) {
	g, _ := newExpiringGroup(t)
	r := g.replica
	at := r.Log.End()
	for range 5 {
		g.put("T", 0)
	}
	g.logExpiry(0)
	check.NoError(t, r.abandon())
	flip(t, r.fs, r.cfg, at+5)
	r.reopenAcceptingLoss(r.fs)
	check.Equal(t, "it waits", r.Joining(), false)
}
