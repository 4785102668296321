package queue

import (
	"bytes"
	"errors"
	"io/fs"
)

var errUnflushed = errors.New("the entries of messages in cold storage cannot be restored until the queue is flushed")

// Run collects consecutive units of one queue for Prepend.
type Run struct {
	first int64
	units []byte
}

func (r *Run) end() int64 { return r.first + int64(len(r.units)/UnitSize) }

// Add adds a unit, in log order. Offset 0 starts the run over, because the topic was created again.
// As in dispatch, an impossible offset is ignored.
func (r *Run) Add(offset int64, u Unit) {
	if offset < 0 || offset > maxOffset {
		return
	}
	if offset == 0 || len(r.units) == 0 {
		r.first = offset
		r.units = r.units[:0]
	}
	if offset >= r.end() && r.padTo(offset) {
		r.units = appendUnit(r.units, u)
	}
}

// padTo adds fillers up to an offset, and reports false if that would take too many.
func (r *Run) padTo(offset int64) bool {
	if offset > r.end()+maxGap {
		return false
	}
	for r.end() < offset {
		r.units = appendUnit(r.units, Gap)
	}
	return true
}

func appendUnit(dst []byte, u Unit) []byte {
	var b [UnitSize]byte
	putUnit(b[:], u)
	return append(dst, b[:]...)
}

// PrependGap writes u, or fillers if u is zero, at the offsets between the end of a run and Min. It
// does nothing if there are more than limit. The rules of Prepend apply.
func (q *Queue) PrependGap(r *Run, u Unit, limit int64) error {
	if u == (Unit{}) {
		u.Size = fillerSize
	}
	if len(r.units) == 0 || q.Min()-r.end() > limit {
		return nil
	}
	for low := q.Min(); low > r.end(); low -= maxGap {
		first := max(r.end(), low-maxGap)
		if err := q.Prepend(&Run{first, repeatUnit(u, low-first)}); err != nil {
			return err
		}
	}
	return nil
}

// Prepend writes the units of a run that lie below Min, and lowers Min. Runs must come newest
// first: Min then reaches 0 before any run of a deleted topic of the same name. Flush must precede
// it. After a crash before the next sync, CorrectMin must drop the prepended units.
func (q *Queue) Prepend(r *Run) error {
	s := q.set
	s.io.Lock()
	defer s.io.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	q.mu.Lock()
	low := q.Min()
	life := q.life
	flushed := !q.wipe && q.written >= q.Min()
	q.mu.Unlock()
	if len(r.units) == 0 || r.first >= low || !r.padTo(low) {
		return nil
	}
	if !flushed {
		return q.wrap(errUnflushed)
	}
	units := r.units[:(low-r.first)*UnitSize]
	if err := s.noteWriting(q); err != nil {
		return q.wrap(err)
	}
	s.noteChanged(q)
	if err := q.createFilesBelow(r.first, low); err != nil {
		return q.wrap(err)
	}
	s.touched[q] = struct{}{}
	q.mu.Lock()
	q.forgetSumsLocked(r.first, low)
	q.mu.Unlock()
	if err := q.writeUnits(r.first, units); err != nil {
		return q.wrap(err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.life != life {
		return nil
	}
	for offset := max(q.memBase, r.first); offset < low; offset++ { // Preset may have left a placeholder.
		copy(q.memoryLocked(offset)[:UnitSize], units[(offset-r.first)*UnitSize:])
	}
	if low == q.Max() {
		q.last = readUnit(units[len(units)-UnitSize:])
	}
	q.lastWritten = Unit{}
	q.letGoLocked(q.reader)
	q.synced = min(q.synced, r.first)
	q.firstPhy = readUnit(units).Phy
	q.min.Store(r.first)
	return nil
}

// createFilesBelow creates the missing files of the units [from, to), full of fillers. It works
// atomically and downwards, so that a crash leaves no hole in the queue.
func (q *Queue) createFilesBelow(from, to int64) error {
	per := q.set.perFile()
	for first := (to - 1) / per * per; first+per > from; first -= per {
		_, err := q.set.fs.Stat(q.filePath(first))
		if errors.Is(err, fs.ErrNotExist) {
			err = q.set.fs.WriteFileAtomic(q.filePath(first), repeatUnit(Gap, min(per, to-first)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func repeatUnit(u Unit, n int64) []byte { return bytes.Repeat(appendUnit(nil, u), int(n)) }
