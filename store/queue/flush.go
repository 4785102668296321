package queue

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
)

// flushUnits is how many units one write moves.
const flushUnits = 64 * chunkUnits

// Flush writes what is pending in every queue. With sync it also makes everything durable that was written so far, directories
// included. What fails stays pending. After a failed sync no call succeeds any more.
//
// The files of a deleted topic go only when the record that deletes it is durable: durable is the end of the log that is. If such a
// queue has to wait, the units that it had are not in its files: complete is false.
func (s *Set) Flush(sync bool, durable int64) (complete bool, err error) {
	s.io.Lock()
	defer s.io.Unlock()
	left, err := s.flushOldest(math.MaxInt, durable)
	if sync && err == nil {
		err = s.sync()
	}
	return left == 0 && err == nil, err
}

// Unsaved returns the numbers of the queues that wait for Flush, and of those that wait for a sync.
func (s *Set) Unsaved() (unwritten, unsynced int) {
	s.io.Lock()
	defer s.io.Unlock()
	s.dirtyMu.Lock()
	defer s.dirtyMu.Unlock()
	return len(s.dirty), len(s.touched)
}

// FlushOldest is Flush for the n queues that have waited longest, and has the disk begin with their files. It
// returns n less the queues that have to wait, which keep their places.
func (s *Set) FlushOldest(n int, durable int64) (done int, err error) {
	s.io.Lock()
	defer s.io.Unlock()
	s.writesBack = true
	defer func() { s.writesBack = false }()
	left, err := s.flushOldest(n, durable)
	return n - left, err
}

// Sync makes everything durable that was written so far.
func (s *Set) Sync() error {
	s.io.Lock()
	defer s.io.Unlock()
	if s.poison != nil {
		return s.poison
	}
	return s.sync()
}

// flushOldest returns how many of the queues are not done. The caller holds io.
func (s *Set) flushOldest(n int, durable int64) (left int, err error) {
	if s.poison != nil {
		return n, s.poison
	}
	s.dirtyMu.Lock()
	all := s.dirty // It only grows while io is held.
	s.dirtyMu.Unlock()
	dirty := all[:min(n, len(all))]
	if err := s.summarizeBeforeFlush(dirty); err != nil {
		return n, err
	}
	if slices.ContainsFunc(dirty, s.summary.written.lacks) { // One list serves the following calls too.
		if err := s.noteWriting(all...); err != nil {
			return n, err
		}
	}
	s.noteChanged(dirty...)
	for _, q := range dirty {
		s.touched[q] = struct{}{}
	}
	if s.parent == nil { // It must be open before a write to learn of that write's failure.
		s.parent = vfs.OpenTree(s.fs, filepath.Dir(s.cfg.Dir))
	}
	var failed []*Queue
	hasFailed := map[*Queue]bool{}
	for _, q := range dirty {
		if done, e := q.flush(len(s.touched), durable); !done {
			err = errors.Join(err, q.wrap(e))
			failed = append(failed, q)
			q.mu.Lock()
			q.markLocked()
			q.mu.Unlock()
			hasFailed[q] = true
		}
	}
	s.dirtyMu.Lock()
	defer s.dirtyMu.Unlock()
	clear(s.dirty[:len(dirty)])
	if s.dirty = s.dirty[len(dirty):]; len(failed) > 0 {
		s.dirty = slices.Concat(failed, slices.DeleteFunc(s.dirty, func(q *Queue) bool { return hasFailed[q] }))
	}
	return len(failed), err
}

// flush brings the files up to what the queue was when it is called, and keeps some written units in memory. It is not done
// if the files of a former life must stay for now.
func (q *Queue) flush(activeQueues int, durable int64) (done bool, err error) {
	q.mu.Lock()
	q.dirty = false
	to, life := q.max.Load(), q.life
	keep := unitsToKeep(activeQueues, to-q.written)
	wait := q.wipe && q.wipeAt > durable
	q.mu.Unlock()
	if wait {
		return false, nil
	}
	q.set.writing.Lock()
	defer q.set.writing.Unlock()
	if err := q.evictTail(); err != nil {
		return false, err
	}
	if err := q.clean(); err != nil {
		return false, err
	}
	for {
		q.mu.Lock()
		from := q.written
		if q.life != life {
			q.mu.Unlock()
			return false, nil
		}
		if from >= min(to, q.max.Load()) {
			q.trimLocked(keep)
			q.mu.Unlock()
			return true, nil
		}
		b := q.copyLocked(q.set.buf[:0], from, min(to, from+flushUnits, q.max.Load()))
		q.set.buf = b
		q.mu.Unlock()
		if err := q.writeUnits(from, b); err != nil {
			return false, err
		}
		q.mu.Lock()
		if q.life == life {
			q.written = min(from+int64(len(b)/UnitSize), q.max.Load())
			q.lastWritten = Unit{}
			q.isUsed = true
			q.addSumsLocked(from, b[:max(q.written-from, 0)*UnitSize])
		}
		q.mu.Unlock()
	}
}

// evictTail precedes the first write after an unclean stop. It evicts the files from the first unwritten unit on.
// The start has dropped the units that were not synced, so nothing is lost.
func (q *Queue) evictTail() error {
	if !q.set.cfg.Unclean || q.evicted {
		return nil
	}
	q.mu.Lock()
	from := q.written
	q.mu.Unlock()
	per := q.set.perFile()
	for first := from / per * per; ; first += per {
		if err := vfs.EvictFile(q.set.fs, q.filePath(first), max(from-first, 0)*UnitSize); err != nil {
			q.evicted = errors.Is(err, fs.ErrNotExist)
			return layout.IgnoreMissing(err)
		}
	}
}

// clean removes from the files what is no longer the queue's.
func (q *Queue) clean() error {
	q.mu.Lock()
	wipe, from, stale, life := q.wipe, q.written, q.stale, q.life
	q.wipe, q.stale = false, 0
	q.mu.Unlock()
	var err error
	if wipe {
		err = q.removeAll()
	} else if stale > from {
		err = q.zero(from, stale)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.life != life:
	case err != nil:
		q.wipe, q.stale = wipe, max(q.stale, stale)
	case wipe:
		q.wipeAt = 0 // the log may go on below it: see Store.Reset
	}
	return err
}

// removeAll deletes the queue's folder, and that of a topic that was deleted.
func (q *Queue) removeAll() error {
	topic := filepath.Dir(q.dir())
	if err := q.set.fs.RemoveAll(q.dir()); err != nil {
		return err
	}
	q.set.changed[topic] = struct{}{}
	if q.set.Topic(q.Topic) == nil {
		_ = q.set.fs.Remove(topic) // Fails while another queue of it is left.
		q.set.changed[q.set.cfg.Dir] = struct{}{}
	}
	return nil
}

// writeUnits writes units from queue offset at on, file by file.
func (q *Queue) writeUnits(at int64, b []byte) error {
	per := q.set.perFile()
	for len(b) > 0 {
		first := at / per * per
		n := min(int64(len(b)), (first+per-at)*UnitSize)
		if err := q.writeFile(first, (at-first)*UnitSize, b[:n]); err != nil {
			return err
		}
		at += n / UnitSize
		b = b[n:]
	}
	return nil
}

func (q *Queue) writeFile(first, pos int64, b []byte) error {
	f, err := q.set.fs.Open(q.filePath(first))
	if errors.Is(err, fs.ErrNotExist) {
		q.newFile = true
		for _, dir := range []string{filepath.Dir(q.dir()), q.set.cfg.Dir, filepath.Dir(q.set.cfg.Dir)} {
			q.set.changed[dir] = struct{}{}
		}
		f, err = q.createFile(first, pos)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, pos)
	if q.set.writesBack {
		vfs.StartWriteback(f)
	}
	return errors.Join(err, f.Close())
}

// createFile makes a file of the full size (sparse) for a write at pos. Slots before the queue's first
// unit get fillers, as Java writes them. Those of a file that was lost stay zero, so that they are mended.
func (q *Queue) createFile(first, pos int64) (vfs.File, error) {
	path := q.filePath(first)
	pos = min(pos, (q.Min()-first)*UnitSize)
	if err := q.set.fs.MkdirAll(q.dir()); err != nil {
		return nil, err
	}
	f, err := q.set.fs.Create(path)
	if err != nil {
		return nil, err
	}
	err = f.Truncate(q.set.cfg.FileSize)
	if err == nil && pos > 0 {
		_, err = f.WriteAt(repeatUnit(Gap, pos/UnitSize), 0)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), q.set.fs.Remove(path))
	}
	return f, nil
}

// zero clears the slots [from, to) in the files that exist.
func (q *Queue) zero(from, to int64) error {
	per := q.set.perFile()
	for from < to {
		first := from / per * per
		n := min(to, first+per) - from
		f, err := q.set.fs.Open(q.filePath(first))
		if err == nil {
			_, err = f.WriteAt(make([]byte, n*UnitSize), (from-first)*UnitSize)
			err = errors.Join(err, f.Close())
		}
		if layout.IgnoreMissing(err) != nil {
			return err
		}
		from += n
	}
	return nil
}
