package store

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/queue"
)

// failWriteback lets the nth sync from now on fail as on ext4, and returns a pointer to the path of its file.
func failWriteback(fs *vfs.Mem, n int) *string {
	failed := new(string)
	fs.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op != vfs.OpSyncData {
			return nil
		}
		if n--; n != 0 {
			return nil
		}
		*failed = path
		return errors.Join(syscall.EIO, fs.FailWriteback(path))
	})
	return failed
}

// Each sync in the life of a store fails in turn. The store is then restarted in the same boot, takes further
// messages, and is closed. The disk must hold what the cache shows.
func TestWritesAfterAFailedSyncReachTheDisk(t *testing.T) {
	var all []string
	for site := 1; ; site++ {
		r := &faultRun{t: t, cfg: testConfig("/store", false), fs: vfs.NewMem(clock.Real{})}
		r.cfg.StateFile = filepath.Join(t.TempDir(), "state.db")
		r.cfg.SegmentSize, r.cfg.QueueFile = 4<<20, 1000*queue.UnitSize
		r.keepBoot()
		failed := failWriteback(r.fs, site)
		if s, err := Open(r.cfg, r.fs, clock.Real{}, zap.NewNop()); err == nil {
			r.s = &testStore{Store: s, t: t}
			r.putMany(3)
			if s.Sync() == nil {
				r.putMany(700) // That takes every file into new blocks.
				_ = s.Sync()   // It may be the one that fails.
			}
			noErrors(t, s.abandon())
		}
		if *failed == "" {
			break
		}
		path := strings.TrimSuffix(*failed, vfs.TempSuffix)
		all = append(all, path)
		r.open()
		r.putMany(6)
		noErrors(t, r.s.Close())
		cached, _ := r.fs.ReadFile(path) // The start may have removed the file.
		r.fs = r.fs.CrashClone(nil, vfs.CrashDrop)
		if onDisk, _ := r.fs.ReadFile(path); !bytes.Equal(onDisk, cached) {
			t.Errorf("sync %d has failed: the disk lacks later writes to %s", site, path)
			continue
		}
		r.open()
		r.reopen()
	}
	for _, kind := range []string{"/commitlog/", "/consumequeue/", "/index/", "checkpoint"} {
		if !strings.Contains(strings.Join(all, " "), kind) {
			t.Errorf("no sync of %s has failed: %v", kind, all)
		}
	}
}
