package commitlog

import (
	"errors"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

const firstSegment = "/log/00000000000000000000"

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// restart opens a log whose segments span several units of eviction.
func restart(t *testing.T, fs vfs.FS, r Recovery) (*Log, error) {
	l, err := Open(Config{Dir: "/log", SegmentSize: 4 * vfs.EvictionUnit}, fs, clock.Real{}, zap.NewNop())
	noError(t, err, fs.SyncDir("/"))
	t.Cleanup(func() { _ = l.Abandon() })
	_, _, err = l.Recover(r)
	return l, err
}

func failSyncs(fs *vfs.Mem) {
	fs.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncData {
			return errors.Join(syscall.EIO, fs.FailWriteback(path))
		}
		return nil
	})
}

// failedTail returns a log whose last sync has failed. That covered several units of records, and zeros.
func failedTail(t *testing.T, next *int64) (fs *vfs.Mem, offsets []int64, synced int64) {
	fs = vfs.NewMem(clock.Real{})
	l, err := restart(t, fs, Recovery{})
	noError(t, err)
	offsets = fill(t, l, 10, next)
	noError(t, l.Flush())
	offsets = append(offsets, fill(t, l, 6000, next)...)
	l.zeroAhead()
	failSyncs(fs)
	if l.Flush() == nil {
		t.Fatal("the sync has not failed")
	}
	fs.Inject(nil)
	return fs, offsets, l.Flushed()
}

func TestRecordsOfAFailedSyncAndLaterOnesReachTheDisk(t *testing.T) {
	for _, powerLoss := range []bool{false, true} { // A start assumes one if it cannot name the page cache.
		var next int64
		fs, offsets, synced := failedTail(t, &next)
		l, err := restart(t, fs, Recovery{Synced: synced, PowerLoss: powerLoss})
		noError(t, err)
		offsets = append(offsets, fill(t, l, 4000, &next)...)
		noError(t, l.Flush())
		l, err = restart(t, fs.CrashClone(nil, vfs.CrashDrop), Recovery{Synced: l.End(), PowerLoss: true})
		noError(t, err)
		check(t, l, offsets)
	}
}

func TestRewriteReachesDirtyPagesDespiteAnOldError(t *testing.T) {
	var next int64
	fs, offsets, synced := failedTail(t, &next)
	f, err := fs.Open(firstSegment)
	noError(t, err)
	page := make([]byte, 4096)
	_, readErr := f.ReadAt(page, 1<<20)
	_, err = f.WriteAt(page, 1<<20)
	noError(t, readErr, err, f.Close())
	fs.Inject(func(op vfs.Op, _ string, _, _ int64) error {
		if op != vfs.OpSyncData {
			return nil
		}
		fs.Inject(nil)
		return syscall.EIO
	})
	l, err := restart(t, fs, Recovery{Synced: synced})
	noError(t, err, l.Flush())
	l, err = restart(t, fs.CrashClone(nil, vfs.CrashDrop), Recovery{Synced: l.End(), PowerLoss: true})
	noError(t, err)
	check(t, l, offsets)
}

func TestStartEvictsNothingWhileSyncsFail(t *testing.T) {
	fs, offsets, synced := failedTail(t, new(int64))
	fs.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if path == firstSegment && (op == vfs.OpSyncData || op == vfs.OpWriteAt) {
			return syscall.EIO
		}
		return nil
	})
	if _, err := restart(t, fs, Recovery{Synced: synced}); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the start returns %v", err)
	}
	fs.Inject(nil)
	l, err := restart(t, fs, Recovery{Synced: synced})
	noError(t, err)
	check(t, l, offsets)
}

func TestRewriteNeedsRoomOnlyForWhatTheDiskLacks(t *testing.T) {
	for _, lacks := range []bool{true, false} {
		fs, _, synced := failedTail(t, new(int64))
		if !lacks {
			l, err := restart(t, fs, Recovery{Synced: synced})
			noError(t, err, l.Flush())
		}
		fs.Inject(func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpWriteAt && path == firstSegment {
				return syscall.ENOSPC
			}
			return nil
		})
		if _, err := restart(t, fs, Recovery{Synced: synced}); vfs.NoSpace(err) != lacks {
			t.Errorf("the disk lacks records: %t, and the start returns %v", lacks, err)
		}
	}
}

func TestRecordsDoNotOutliveATruncationWhoseSyncHasFailed(t *testing.T) {
	fs := vfs.NewMem(clock.Real{})
	l, err := restart(t, fs, Recovery{})
	noError(t, err)
	offsets := fill(t, l, 100, new(int64))
	noError(t, l.Flush())
	l.SetMode(TakesRaw, nil)
	failSyncs(fs)
	if l.Truncate(offsets[50]) == nil {
		t.Fatal("the truncation has not failed")
	}
	fs.Inject(nil)
	after := Recovery{Synced: offsets[50], PowerLoss: true}
	_, err = restart(t, fs, after)
	noError(t, err)
	l, err = restart(t, fs.CrashClone(nil, vfs.CrashDrop), after)
	noError(t, err)
	check(t, l, offsets[:50])
}

func TestRepairWhoseSyncHasFailedDoesNotHideTheDamage(t *testing.T) {
	fs := vfs.NewMem(clock.Real{})
	l, err := restart(t, fs, Recovery{})
	noError(t, err)
	offsets := fill(t, l, 3, new(int64))
	good, err := l.AppendRange(nil, 0, int(offsets[1]))
	noError(t, err)
	_, err = l.all()[0].file.WriteAt([]byte{0}, 4)
	noError(t, err, l.Flush())
	failSyncs(fs)
	if err := l.Overwrite(0, good); err == nil || l.validAt(0) {
		t.Errorf("the repair returns %v, and the record seems valid: %t", err, l.validAt(0))
	}
}
