package store

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

func noErrors(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func (r *faultRun) putMany(n int) {
	r.t.Helper()
	for range n {
		noErrors(r.t, r.put())
	}
}

// keepBoot gives the machine a boot id, so that a restart does not count as a power loss.
func (r *faultRun) keepBoot() {
	const dir = "/proc/sys/kernel/random"
	noErrors(r.t, r.fs.MkdirAll(dir), r.fs.WriteFileAtomic(dir+"/boot_id", []byte("1")))
}

// Each sync of a checkpoint fails in turn, and loses the pages that it should have written.
func TestFailedSyncLosesNoMessage(t *testing.T) {
	for site := 1; ; site++ {
		r := newFaultRun(t, true)
		r.keepBoot()
		r.putMany(6)
		noErrors(t, r.s.Sync())
		r.putMany(6)
		noErrors(t, r.s.derived.Save(false))
		n, failed := 0, ""
		r.fs.Inject(func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpSyncData {
				if n++; n == site {
					failed = path
					return errors.Join(syscall.EIO, r.fs.LoseUnsynced(path))
				}
			}
			return nil
		})
		first := r.s.Sync()
		r.fs.Inject(nil)
		second := r.s.Sync()
		if strings.Contains(failed, "consumequeue") && (second == nil || r.s.Writeable() == nil) {
			t.Errorf("the store goes on after a failed sync of %s", failed)
		}
		r.reopen()
		if first == nil {
			return
		}
	}
}

// Truncating a mapped file makes the kernel send SIGBUS, as an I/O error does.
func TestMappingFaultIsAnError(t *testing.T) {
	for _, first := range []string{"scan", "pull"} {
		s := openStore(t, testConfig(t.TempDir(), false), vfs.OS{})
		s.put("T", 0, "k", 100)
		var p Plan
		read := func() error { return s.Read(&p, s.Queues.Get("T", 0), 0, Limits{9, 1 << 20, 9}, Filter{}, false) }
		noErrors(t, read(), os.Truncate(s.Log.Segments()[0].Path, 0))
		if first == "scan" {
			_, err := s.Log.Scan(0, s.Log.End(), func(int64, *message.View) error { return nil })
			if !errors.Is(err, syscall.EIO) {
				t.Errorf("scan: %v", err)
			}
		}
		if err := new(message.View).Parse(p.AppendTo(nil)); err != nil {
			t.Errorf("the plan has lost its copy of the record: %v", err)
		}
		if err := read(); err == nil || !s.Damaged() {
			t.Errorf("the next pull: error %v, damaged %v", err, s.Damaged())
		}
		s.kill()
	}
}

func TestRepairSurvivesPowerLossAtEveryStep(t *testing.T) {
	for step, done := 1, false; !done; step++ {
		r := newFaultRun(t, false)
		r.putMany(30)
		path, at := r.s.Log.Segments()[0].Path, r.acked[3].entry.Phy
		read := func(path string) []byte {
			b, err := r.fs.ReadFile(path)
			noErrors(t, err)
			return b
		}
		good := read(path)
		fetch := func(_ context.Context, offset int64, limit int) ([]byte, error) {
			return bytes.Clone(good[offset:][:limit]), nil
		}
		flip(t, r.fs, r.cfg, at-2) // In the properties of the preceding record.
		flip(t, r.fs, r.cfg, at+5)
		bad := read(path)
		r.s.Verify(t.Context(), 0)
		noErrors(t, r.s.Sync())
		var after *vfs.Mem
		n := 0
		r.fs.Inject(func(op vfs.Op, _ string, _, _ int64) error {
			if n++; n == step {
				after = r.fs.CrashClone(rand.New(rand.NewPCG(1, uint64(step))), vfs.CrashMix)
			}
			return nil
		})
		noErrors(t, r.s.Repair(t.Context(), fetch))
		r.fs.Inject(nil)
		if done = after == nil; !done {
			_ = r.s.abandon()
			r.fs = after
			r.open()
			noErrors(t, r.s.Repair(t.Context(), fetch))
		}
		kept, err := r.fs.ReadDir(r.s.Dir(damagedDir))
		noErrors(t, err)
		if r.s.Damaged() || !bytes.Equal(read(path), good) ||
			!bytes.Equal(read(r.s.Dir(damagedDir, kept[0].Name())), bad) {
			t.Fatalf("step %d: the segment is not repaired, or its copy is not the damaged one", step)
		}
		r.reopen()
	}
}

func TestStartOnAFullDisk(t *testing.T) {
	for _, clean := range []bool{true, false} {
		r := newFaultRun(t, false)
		r.putMany(30)
		if clean {
			noErrors(t, r.s.Close())
		} else {
			noErrors(t, r.s.abandon())
		}
		r.fs.SetFree(0)
		r.cfg.Retention.WarningLevel = 90
		r.open()
		r.s.verify(r.acked)
		if err := r.put(); !errors.Is(err, ErrDiskFull) {
			t.Fatal(err)
		}
		r.fs.SetFree(1 << 30)
		noErrors(t, r.s.Clean(false), r.put(), r.s.Sync())
		r.reopen()
	}
}

func TestLastSegmentKeepsRoomForConsumers(t *testing.T) {
	r := newFaultRun(t, false)
	r.fs.SetFree(0)
	var err error
	for err == nil {
		err = r.put()
		r.s.Log.Prepare()
	}
	if !errors.Is(err, commitlog.ErrFull) {
		t.Fatal(err)
	}
	for i := range int64(25) {
		noErrors(t, r.s.Propose(nil, state.OffsetPut("G", "T", 0, i)))
	}
	r.fs.SetFree(1 << 30)
	r.reopen()
}

func TestIndexIsSwitchedAtRunTime(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	cfg.Index = false
	s := openStore(t, cfg, vfs.OS{})
	defer s.stop()
	for _, key := range []string{"off", "on", "off-again", "on-again"} {
		if e := s.put("T", 0, key, 10); s.hasKey("T", key, e.Phy) != cfg.Index {
			t.Errorf("%s: indexed is %v", key, !cfg.Index)
		}
		cfg.Index = !cfg.Index
		noErrors(t, s.Reconfigure(cfg))
	}
}

func TestTruncatedSegmentDoesNotSetTheSize(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	noErrors(t, os.Mkdir(cfg.CommitLogDir, 0o755),
		os.WriteFile(filepath.Join(cfg.CommitLogDir, strings.Repeat("0", 20)), bytes.Repeat([]byte{1}, 8192), 0o644))
	if got := cfg.segmentSizeOn(vfs.OS{}); got != cfg.SegmentSize {
		t.Fatal(got)
	}
}
