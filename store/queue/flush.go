package queue

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/layout"
)

const (
	// flushUnits is how many units one write moves.
	flushUnits = 64 * chunkUnits
	// correctWorkers is the concurrency of CorrectMin, which runs beside sends and pulls.
	correctWorkers = 2
)

// Flush writes what is pending in every queue. With sync it also makes everything durable that was written so far, directories
// included. What fails stays pending. After a failed sync no call succeeds any more.
//
// The files of a deleted topic go only when the record that deletes it is durable: durable is the end of the log that is. If such a
// queue has to wait, the units that it had are not in its files: complete is false.
func (s *Set) Flush(sync bool, durable int64) (complete bool, err error) {
	s.io.Lock()
	defer s.io.Unlock()
	if s.poison != nil {
		return false, s.poison
	}
	if err := s.summarizeBeforeFlush(); err != nil {
		return false, err
	}
	s.dirtyMu.Lock()
	dirty := s.dirty
	s.dirty = nil
	s.dirtyMu.Unlock()
	if err := s.noteWriting(dirty...); err != nil {
		for _, q := range dirty {
			s.addDirty(q)
		}
		return false, err
	}
	s.noteChanged(dirty...)
	for _, q := range dirty {
		s.touched[q] = struct{}{}
	}
	if s.parent == nil { // It must be open before a write to learn of that write's failure.
		s.parent = vfs.OpenTree(s.fs, filepath.Dir(s.cfg.Dir))
	}
	complete = true
	for _, q := range dirty {
		done, e := q.flush(len(s.touched), durable)
		complete = complete && done
		if e != nil {
			err = errors.Join(err, q.wrap(e))
		}
		if e != nil || !done {
			q.mu.Lock()
			q.markLocked()
			q.mu.Unlock()
		}
	}
	if sync && err == nil {
		err = s.sync()
	}
	return complete && err == nil, err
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
			q.addSumsLocked(from, b[:max(q.written-from, 0)*UnitSize])
		}
		q.mu.Unlock()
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

// CorrectMin moves every queue's Min up to the first message at or above logMin, the log's first offset, and deletes files that
// hold none.
func (s *Set) CorrectMin(logMin int64) error {
	if logMin == 0 {
		return nil
	}
	s.io.Lock()
	defer s.io.Unlock()
	queues := s.matching(func(q *Queue) bool { return q.mayStartBelow(logMin) })
	errs := make([]error, len(queues))
	var frees atomic.Bool
	_ = forEach(len(queues), correctWorkers, func(i int) error { // A failure does not stop the others.
		q, file := queues[i], queues[i].Min()/s.perFile()
		errs[i] = q.wrap(q.correctMin(logMin))
		if q.Min()/s.perFile() > file {
			frees.Store(true)
		}
		return nil
	})
	s.noteChanged(queues...)
	if frees.Load() {
		if err := s.saveSummary(); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	_ = forEach(len(queues), correctWorkers, func(i int) error {
		errs[i] = errors.Join(errs[i], queues[i].wrap(queues[i].removeFiles(queues[i].Min())))
		return nil
	})
	return errors.Join(errs...)
}

// mayStartBelow reports, without I/O, whether the queue may have a message below a log offset.
func (q *Queue) mayStartBelow(phy int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.Min() < q.Max() && q.firstPhy < phy
}

// firstFrom returns the offset of the first message at or above logMin, or Max, and a lower bound of
// that message's log offset.
func (q *Queue) firstFrom(logMin int64) (offset, phy int64, err error) {
	if top, last := q.end(); last.below(logMin) {
		return top, logMin, nil
	}
	offset, per := q.Min(), q.set.perFile()
	if r, err := q.openReader(offset / per * per); err == nil { // The search reuses the open file.
		defer q.release(r)
	}
	if first, err := q.At(offset); err == nil && !first.Filler() && first.Phy >= logMin {
		return offset, first.Phy, nil
	}
	phy = logMin
	offset, err = q.Search(func(u Unit) (bool, error) {
		if u.Phy >= logMin {
			phy = u.Phy // The last match of a bisection is its result.
		}
		return u.Phy >= logMin, nil
	})
	return offset, phy, err
}

func (q *Queue) correctMin(logMin int64) error {
	q.mu.Lock()
	life := q.life
	q.mu.Unlock()
	low, phy, err := q.firstFrom(logMin)
	if err != nil && q.livesAgain(life) {
		return nil // its topic was deleted meanwhile
	}
	if errors.Is(err, errUnmended) { // That must not stop a start or retention. The next call tries again.
		return nil
	}
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.life == life && low <= q.max.Load() { // Otherwise the topic was deleted meanwhile.
		q.min.Store(max(low, q.min.Load()))
		q.firstPhy = phy
		block, _, _ := q.set.blockOf(q.min.Load())
		q.sums.dropBelow(block)
	}
	return nil
}

// removeFiles deletes files whose units are all below offset, never the one that holds the last unit: it keeps Max.
func (q *Queue) removeFiles(offset int64) error {
	per := q.set.perFile()
	if offset < per {
		return nil
	}
	files, err := q.set.listFiles(q.dir())
	for _, first := range files {
		if first+per > min(offset, q.Max()-1) {
			break
		}
		err = errors.Join(err, q.set.fs.Remove(q.filePath(first)))
	}
	return err
}
