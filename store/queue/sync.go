package queue

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// bulkSyncSize is the number of queues and topics from which the file system is synced as a
// whole. That also writes the data of other programs, so it does not pay for a few files.
const bulkSyncSize = 4096

// sync makes all writes durable and releases the memory of idle queues. The caller holds io.
func (s *Set) sync() error {
	queues := slices.Collect(maps.Keys(s.touched))
	if len(queues)+len(s.changed) < bulkSyncSize || !s.syncFileSystem(queues) {
		if err := s.syncEach(queues); err != nil {
			if errors.Is(err, vfs.ErrSyncFailed) {
				s.poison = err
			}
			return err
		}
	}
	// Maps do not shrink.
	s.touched = map[*Queue]struct{}{}
	s.changed = map[string]struct{}{}
	for _, q := range queues {
		if !q.markSynced() {
			s.touched[q] = struct{}{}
		}
	}
	return nil
}

// syncFileSystem reports whether it has made the queues durable in one call.
func (s *Set) syncFileSystem(queues []*Queue) bool {
	base := filepath.Base(s.cfg.Dir)
	dirs := map[string]struct{}{base: {}}
	for _, q := range queues {
		dirs[base+"/"+q.Topic] = struct{}{}
	}
	return s.parent.SyncAll(maps.Keys(dirs))
}

// syncEach syncs the files of the queues and then the changed directories.
func (s *Set) syncEach(queues []*Queue) error {
	err := forEach(len(queues), ioWorkers, func(i int) error { return queues[i].wrap(queues[i].syncFiles()) })
	if err != nil {
		return err
	}
	dirs := slices.Collect(maps.Keys(s.changed))
	for _, q := range queues {
		if q.newFile {
			dirs = append(dirs, q.dir())
		}
	}
	slices.Sort(dirs)
	return forEach(len(dirs), ioWorkers, func(i int) error {
		switch err := s.fs.SyncDir(dirs[i]); {
		case err == nil || errors.Is(err, fs.ErrNotExist):
			return nil
		case vfs.Scarce(err) && !vfs.NoSpace(err): // The directory could not be opened.
			return err
		default:
			return syncFailed(err)
		}
	})
}

// syncFailed returns the error that poisons the set.
func syncFailed(err error) error {
	return fmt.Errorf("%w: %w", vfs.ErrSyncFailed, err)
}

// syncFiles syncs the files that were written since the last sync.
func (q *Queue) syncFiles() error {
	q.mu.Lock()
	from := q.synced
	to := q.written
	q.mu.Unlock()
	per := q.set.perFile()
	for first := from / per * per; first < to; first += per {
		f, err := q.set.fs.Open(q.filePath(first))
		if errors.Is(err, fs.ErrNotExist) { // The file has expired.
			continue
		}
		if err != nil {
			return err
		}
		if err := errors.Join(f.SyncData(), f.Close()); err != nil {
			return syncFailed(err)
		}
	}
	return nil
}

// markSynced records a sync. The caller has held Set.io throughout, so no unit was written
// meanwhile. A queue without a message since the last flush is idle and releases its memory.
func (q *Queue) markSynced() (idle bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.synced = q.written
	q.newFile = false
	if q.dirty || q.written != q.max.Load() {
		return false
	}
	q.releaseLocked(q.written)
	q.chunks = nil
	return true
}
