package queue

import (
	"io"
	"path/filepath"
	"slices"
	"sort"
	"strconv"

	"github.com/castor-mq/castor/store/internal/layout"
)

// listFiles returns the first units of the files in a queue's folder, in order. Other files are ignored.
func (s *Set) listFiles(dir string) ([]int64, error) {
	entries, err := s.fs.ReadDir(dir)
	if layout.IgnoreMissing(err) != nil {
		return nil, err
	}
	var first []int64
	for _, e := range entries {
		base, err := strconv.ParseInt(e.Name(), 10, 64)
		if len(e.Name()) == 20 && err == nil && base >= 0 && base%UnitSize == 0 {
			first = append(first, base/UnitSize)
		}
	}
	slices.Sort(first)
	return first, nil
}

func (q *Queue) dir() string { return filepath.Join(q.set.cfg.Dir, q.Topic, strconv.Itoa(int(q.ID))) }

func (q *Queue) filePath(firstUnit int64) string {
	b := append(append(make([]byte, 0, 256), q.set.cfg.Dir...), '/')
	return string(appendFileName(b, q.Topic, q.ID, firstUnit))
}

// appendFileName appends the path of a file relative to Config.Dir.
func appendFileName(b []byte, topic string, id int32, firstUnit int64) []byte {
	b = strconv.AppendInt(append(append(b, topic...), '/'), int64(id), 10)
	b = append(b, "/00000000000000000000"...)
	for i, n := len(b)-1, firstUnit*UnitSize; n > 0; i, n = i-1, n/10 {
		b[i] += byte(n % 10)
	}
	return b
}

// skipFillers returns the first offset in [from, to) that is not a filler's, to if there is none.
func (q *Queue) skipFillers(from, to int64) (int64, error) {
	units := make([]Unit, 1)
	for from < to {
		n, err := q.Read(from, units)
		if err != nil {
			return from, err
		}
		for i, u := range units[:n] {
			if !u.Filler() {
				return min(from+int64(i), to), nil
			}
		}
		from += int64(n)
		if len(units) == 1 {
			units = make([]Unit, 4096)
		}
	}
	return to, nil
}

// Odd tells whether files of a queue are not as this set makes them: of another size, or with one missing. Such queues cannot be
// written to; Reset makes them anew.
func (s *Set) Odd() bool {
	for q := range s.unordered {
		if q.odd {
			return true
		}
	}
	return false
}

// Truncate drops the units of messages at or above a log offset, in every queue. Their offsets are given again by the messages
// that are dispatched next. Nothing else may use the set meanwhile.
func (s *Set) Truncate(logEnd int64) error {
	mayReachEnd := func(q *Queue) bool {
		_, last := q.end()
		return !last.below(logEnd)
	}
	queues := s.matching(mayReachEnd)
	return forEach(len(queues), ioWorkers, func(i int) error { return queues[i].wrap(queues[i].truncate(logEnd)) })
}

func (q *Queue) truncate(logEnd int64) error {
	if top := q.Max(); top == q.Min() {
		return nil
	} else if last, err := q.At(top - 1); err == nil && last.below(logEnd) {
		return nil
	}
	// A unit of size 0 was never written: what a power loss has left of those behind it is worth nothing.
	cut, err := q.Search(func(u Unit) (bool, error) { return u.Size <= 0 || u.Phy >= logEnd, nil })
	if err == nil {
		q.Cut(cut)
	}
	return err
}

// Reset empties every queue, so that all can be dispatched again from the start of the log at logMin. A queue whose last message
// lies below it has expired and keeps its Max. Nothing else may use the set meanwhile.
func (s *Set) Reset(logMin int64) error {
	for _, q := range s.All() {
		s.noteChanged(q)
		top, last := q.end()
		if top > 0 && last.Size <= 0 {
			var err error
			if last, err = q.unitOnDisk(top - 1); err != nil {
				return q.wrap(err)
			}
		}
		q.mu.Lock()
		expired := last.below(logMin)
		if expired && q.odd { // written anew in a file of the right size
			q.emptyLocked(top-1, 0)
			q.appendLocked(last)
		}
		if expired {
			q.min.Store(top)
		} else {
			q.emptyLocked(0, 0)
		}
		q.mu.Unlock()
	}
	return nil
}

// unitOnDisk reads a unit from whatever file has it; it is zero if none has.
func (q *Queue) unitOnDisk(offset int64) (u Unit, err error) {
	files, err := q.set.listFiles(q.dir())
	if err != nil {
		return u, err
	}
	i := sort.Search(len(files), func(i int) bool { return files[i] > offset }) - 1
	if i < 0 {
		return u, nil
	}
	f, err := q.set.fs.Open(q.filePath(files[i]))
	if err != nil {
		return u, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	var b [UnitSize]byte
	if _, err := f.ReadAt(b[:], (offset-files[i])*UnitSize); err != nil && err != io.EOF {
		return u, err
	}
	return readUnit(b[:]), nil
}
