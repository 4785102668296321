package queue

import (
	"errors"
	"slices"
)

// CorrectMin moves every queue's Min up to the first message at or above logMin, the log's first offset, and
// deletes files that hold none.
func (s *Set) CorrectMin(logMin int64) error {
	if logMin == 0 {
		return nil
	}
	queues := s.matching(func(q *Queue) bool { return q.mayStartBelow(logMin) })
	err := s.RaiseMin(logMin, queues...)
	s.io.Lock()
	defer s.io.Unlock()
	if len(s.expired) == 0 {
		return err
	}
	if failure := s.saveSummary(); failure != nil {
		return errors.Join(err, failure)
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.expired = slices.DeleteFunc(s.expired, func(q *Queue) bool {
		failure := q.removeFiles(q.Min())
		err = errors.Join(err, q.wrap(failure))
		return failure == nil
	})
	return err
}

// Expiring returns the queues whose messages all lie below a log offset, and those that CorrectMin would search.
func (s *Set) Expiring(logMin int64) (wholly, partly []*Queue) {
	for _, q := range s.matching(func(q *Queue) bool { return q.mayStartBelow(logMin) }) {
		if _, last := q.LogBounds(); last < logMin {
			wholly = append(wholly, q)
		} else {
			partly = append(partly, q)
		}
	}
	return wholly, partly
}

// RaiseMin is CorrectMin for some queues, and leaves their files to the next CorrectMin.
func (s *Set) RaiseMin(logMin int64, queues ...*Queue) error {
	s.io.Lock()
	defer s.io.Unlock()
	errs := make([]error, len(queues))
	files := make([]int64, len(queues))
	_ = forEach(len(queues), ioWorkers, func(i int) error { // A failure does not stop the others.
		files[i] = max(queues[i].Min()-1, 0) / s.perFile() // An empty queue has kept the file of its last unit.
		errs[i] = queues[i].wrap(queues[i].correctMin(logMin))
		return nil
	})
	s.noteChanged(queues...)
	for i, q := range queues {
		if q.Min()/s.perFile() > files[i] {
			s.expired = append(s.expired, q)
		}
	}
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
	offset = q.Min()
	per := q.set.perFile()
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
	life := q.Life()
	low, phy, err := q.firstFrom(logMin)
	if err != nil && q.Life() != life {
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
