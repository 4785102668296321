package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

var fileHarms = map[string]func(path string, old []byte) error{
	"removed":  func(path string, _ []byte) error { return os.Remove(path) },
	"emptied":  func(path string, _ []byte) error { return os.Truncate(path, 0) },
	"cut":      func(path string, _ []byte) error { return os.Truncate(path, check.Must(os.Stat(path)).Size()/3) },
	"outdated": func(path string, old []byte) error { return os.WriteFile(path, old, 0o600) },
}

// harmedStore returns a stopped store with one harmed file, and its messages. The consumer group G has
// committed their number.
func harmedStore(t *testing.T, name, harm string, expired bool) (cfg Config, acked []stored) {
	cfg = testConfig(t.TempDir(), false)
	path, rng := filepath.Join(cfg.Root, name), rand.New(rand.NewPCG(1, 1))
	var old []byte
	for _, messages := range []int{5, 100} {
		old, _ = os.ReadFile(path) // It is missing at first.
		s, _ := openWithList(t, cfg)
		check.NoError(t, s.Propose(nil, state.OffsetPut("G", "T", 0, int64(messages))))
		s.fill(messages, rng, &acked)
		if expired {
			s.forceRetention()
		}
		s.stop()
	}
	check.NoError(t, fileHarms[harm](path, old))
	return cfg, acked
}

func TestDerivedFileIsRebuiltFromTheLog(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"state.db", "projections/list/checkpoint", "projections/applied.json", levelFile} {
		for harm := range fileHarms {
			cfg, acked := harmedStore(t, name, harm, false)
			check.Equal(t, "the level", openLevel(t, cfg), format.Oldest)
			s, list := openWithList(t, cfg)
			list.check(t, acked)
			offset, _ := s.State.Offset("G", "T", 0)
			check.Equal(t, name+" is "+harm+", and the offset", offset, 100)
			s.stop()
		}
	}
}

func openLevel(t *testing.T, cfg Config) format.Level {
	s := openStore(t, cfg, vfs.Unsynced{})
	s.stop()
	dir := cfg.closedDir(vfs.OS{})
	check.NoError(t, dir.LoadLevel(0))
	return dir.Level()
}

func TestDerivedFileThatIsOlderThanTheLogStopsTheStart(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"state.db", "projections/list/checkpoint"} {
		for harm := range fileHarms {
			cfg, _ := harmedStore(t, name, harm, true)
			open := func(replicated, acceptLoss bool) (*Store, error) {
				cfg.Projections = []projection.Projection{projection.InMemory("list", &offsetList{})}
				cfg.Replicated, cfg.AcceptLoss = replicated, acceptLoss
				return Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
			}
			for range 2 { // The first attempt has not hidden the loss.
				_, err := open(false, false)
				text := fmt.Sprint(err)
				named := strings.Contains(text, strings.TrimSuffix(name, "/checkpoint"))
				check.Equal(t, harm+": "+text, named && strings.Contains(text, layout.Remedy), true)
			}
			in := check.Must(Inspect(cfg, vfs.OS{}, nil))
			check.Equal(t, "the doctor's advice", strings.Contains(fmt.Sprint(in.Problems), layout.Remedy), true)
			for range 2 {
				replica := check.Must(open(true, false))
				waits := replica.Joining() && errors.Is(replica.Ill(), layout.ErrDistrusted)
				check.Equal(t, "a replica waits", waits, true)
				check.NoError(t, replica.Close())
			}
			for _, acceptLoss := range []bool{true, false} {
				s := check.Must(open(false, acceptLoss))
				check.NoError(t, errors.Join(s.Ill(), s.Close()))
			}
		}
	}
}

func TestReplicaThatWaitsForACopyTakesItsFileBack(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"state.db", "projections/list/checkpoint"} {
		cfg := testConfig(t.TempDir(), false)
		var acked []stored
		s, _ := openWithList(t, cfg)
		s.fill(100, rand.New(rand.NewPCG(1, 1)), &acked)
		s.forceRetention()
		s.stop()
		path := filepath.Join(cfg.Root, name)
		check.NoError(t, os.Rename(path, path+".away"))
		for _, lost := range []bool{true, true, false} {
			if !lost {
				check.NoError(t, os.Rename(path+".away", path))
			}
			cfg.Projections = []projection.Projection{projection.InMemory("list", &offsetList{})}
			cfg.Replicated = true
			replica := check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
			check.Equal(t, "it waits because of "+name, replica.Joining() || replica.Ill() != nil, lost)
			if lost { // A slave that tries to act for its master must not save the empty files as current.
				check.Equal(t, "the fork", replica.BeginFork(nil), ErrJoining)
			}
			check.NoError(t, replica.Close())
		}
		cfg.Replicated = false
		s, list := openWithList(t, cfg)
		list.check(t, acked)
		s.stop()
	}
}

// idle is a projection that no record changes, and that therefore never writes a file.
type idle struct{ projection.Projection }

func (idle) Checkpoint(int64) func() error { return nil }

func TestManifestIsNotBelievedWithoutItsChecksum(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Projections = []projection.Projection{idle{projection.InMemory("idle", &offsetList{})}}
	s := openStore(t, cfg, vfs.Unsynced{})
	check.NoError(t, s.RaiseLevel(format.Current)) // Below the level of the projection, nothing would be missed.
	s.fill(100, rand.New(rand.NewPCG(1, 1)), new([]stored))
	s.forceRetention()
	s.stop()
	check.NoError(t, os.Remove(s.Dir(layout.ProjectionsDir, "idle"))) // It had no file to lose.
	openStore(t, cfg, vfs.Unsynced{}).stop()

	path := s.Dir(layout.ProjectionsDir, "applied.json")
	text := strings.Replace(string(check.Must(os.ReadFile(path))), `"idle":`, `"idle":9`, 1)
	check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	_, err := Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
	check.Equal(t, fmt.Sprint(err), errors.Is(err, layout.ErrDistrusted) && strings.Contains(err.Error(), path), true)
}

func TestNewProjectionIsNotLostWhenTheLevelRisesBeforeASave(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.Unsynced{})
	s.fill(100, rand.New(rand.NewPCG(1, 1)), new([]stored))
	s.forceRetention()
	s.stop()
	for range 2 {
		s, _ = openWithList(t, cfg)
		s.kill()
	}
}

func TestFailureOfTheSystemSetsNoProjectionAside(t *testing.T) {
	cfg, acked := harmedStore(t, levelFile, "outdated", false)
	cfg.Projections = []projection.Projection{projection.InMemory("list", &offsetList{})}
	failing := vfs.Faulty(vfs.Unsynced{}, func(_ vfs.Op, path string, _, _ int64) error {
		if strings.HasSuffix(path, "list/checkpoint") {
			return syscall.EMFILE
		}
		return nil
	})
	_, err := Open(cfg, failing, clock.Real{}, zap.NewNop())
	check.Equal(t, fmt.Sprint(err), errors.Is(err, syscall.EMFILE), true)
	s, list := openWithList(t, cfg)
	defer s.stop()
	list.check(t, acked)
	check.Equal(t, "set aside", s.dir.HasFile(layout.ProjectionsDir, "list.damaged"), false)
}

func TestOnlyAHeldLockMeansThatTheStoreIsInUse(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t.TempDir(), false)
	check.NoError(t, check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())).Close())
	for cause, inUse := range map[error]bool{vfs.ErrLocked: true, syscall.EACCES: false} {
		fsys := vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, _ string, _, _ int64) error {
			if op == vfs.OpLock {
				return cause
			}
			return nil
		})
		_, openErr := Open(cfg, fsys, clock.Real{}, zap.NewNop())
		_, inspectErr := Inspect(cfg, fsys, nil)
		for _, err := range []error{openErr, inspectErr} {
			check.Equal(t, fmt.Sprint(err), errors.Is(err, cause), true)
			check.Equal(t, err.Error(), strings.Contains(err.Error(), "is in use"), inUse)
		}
	}
}

func TestInspectReportsAReplicaThatWaitsForACopy(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t.TempDir(), false)
	cfg.Replicated = true
	s := check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
	check.NoError(t, errors.Join(s.Integrity.Distrust(cfg.Root, errors.New("outvoted")), s.Close()))
	problems := fmt.Sprint(check.Must(Inspect(cfg, vfs.OS{}, nil)).Problems)
	check.Equal(t, problems, strings.Contains(problems, "outvoted"), true)
}

func TestSingleBrokerNamesALostSegmentUntilItsLossIsAccepted(t *testing.T) {
	for _, lost := range []int{0, 1} {
		cfg := testConfig(t.TempDir(), false)
		s := openStore(t, cfg, vfs.Unsynced{})
		for s.Log.End() < 5*cfg.SegmentSize {
			s.put("T", 0, "k", 5000)
		}
		check.Must(s.deleteByForce(Retention{Batch: 1}))
		s.kill()
		s = openStore(t, cfg, vfs.Unsynced{}) // What retention has deleted is not missed.
		path := s.Log.Segments()[lost].Path
		s.stop()
		check.NoError(t, os.Remove(path))
		for range 2 {
			_, err := Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
			check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), filepath.Base(path)), true)
		}
		for _, cfg.AcceptLoss = range []bool{true, false} {
			s := check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
			check.Equal(t, "the hole is reported", s.Damaged(), lost == 1)
			check.NoError(t, s.Close())
		}
	}
}

func TestSingleBrokerNamesItsLostActiveSegment(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.Unsynced{})
	for s.Log.End() < 2*cfg.SegmentSize {
		s.put("T", 0, "k", 5000)
	}
	check.NoError(t, s.Sync())
	path := s.Log.Segments()[2].Path
	s.kill()
	spare := filepath.Join(filepath.Dir(path), fmt.Sprintf("%020d", 3*cfg.SegmentSize))
	check.NoError(t, errors.Join(os.Remove(path), os.RemoveAll(spare)))
	_, err := Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
	text := fmt.Sprint(err)
	check.Equal(t, text, strings.Contains(text, path) && strings.Contains(text, layout.Remedy), true)
	cfg.AcceptLoss = true
	check.NoError(t, check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())).Close())
}

func TestSingleBrokerWithoutItsLogNamesTheRemedy(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.Unsynced{})
	s.put("T", 0, "k", 100)
	folder := filepath.Dir(s.Log.Segments()[0].Path)
	s.stop()
	check.NoError(t, os.RemoveAll(folder))
	_, err := Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), layout.Remedy), true)
	cfg.AcceptLoss = true
	check.NoError(t, check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())).Close())
}
