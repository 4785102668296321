// Package index keeps the set of pending timers on disk, sorted by due time.
//
// It is a log-structured merge tree for which the CommitLog is the write-ahead log. Changes go to a
// memtable, and a checkpoint merges the memtable with the smaller run files into a new one. Timers
// mostly leave in key order, so a checkpoint usually drops them by raising each run's lower bound,
// and writes no tombstones. The package starts no goroutines. docs/internals/format/timers.md has the formats.
package index

import (
	"errors"
	"sync"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// Index is a sorted set of timers. Add, Remove, Scan and CountBefore are safe for concurrent use.
// The other methods follow the rules of projection.Projection.
type Index struct {
	fs      vfs.FS
	dir     string
	lastRun int64 // the number of the newest file

	files sync.RWMutex // held for reading while runs are read; taken before mu

	mu     sync.Mutex // never held during I/O
	active *memtable
	frozen []*memtable // captured, but not yet in a run
	runs   []*run      // oldest first
}

// Add inserts a timer. It does not block.
func (x *Index) Add(e Entry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.active == nil {
		x.active = new(memtable)
	}
	x.active.put(e)
}

// Remove deletes a timer, which must be in the set. It does not block.
func (x *Index) Remove(k Key) { x.Add(Entry{Key: k, tombstone: true}) }

var mergers = sync.Pool{New: func() any { return new(merger) }}

// Scan calls f for the timers from a key on, in order, until f returns false. It reflects at least
// the changes that preceded the call. f may call only Add and Remove.
func (x *Index) Scan(from Key, f func(Entry) bool) error {
	x.files.RLock()
	defer x.files.RUnlock()
	m := mergers.Get().(*merger)
	defer mergers.Put(m)
	return m.each(x.sources(), from, func(e Entry) bool { return e.tombstone || f(e) })
}

// CountBefore returns the number of timers that are due before a time. It reads two blocks per run.
func (x *Index) CountBefore(dueMs int64) (total int64, _ error) {
	x.files.RLock()
	defer x.files.RUnlock()
	for _, s := range x.sources() {
		n, err := s.countBefore(Key{DueMs: dueMs})
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

func (x *Index) sources() []source {
	x.mu.Lock()
	defer x.mu.Unlock()
	all := sourcesOf(x.runs, x.frozen)
	if x.active != nil {
		all = append(all, x.active)
	}
	return all
}

func sourcesOf(runs []*run, tables []*memtable) []source {
	all := make([]source, 0, len(runs)+len(tables)+1)
	for _, r := range runs {
		all = append(all, r)
	}
	for _, m := range tables {
		all = append(all, m)
	}
	return all
}

// freeze makes the present content immutable and returns it.
func (x *Index) freeze() ([]*run, []*memtable) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.active != nil {
		x.frozen = append(x.frozen, x.active)
		x.active = nil
	}
	return x.runs, x.frozen
}

// Close closes the files and forgets the changes since the last checkpoint.
func (x *Index) Close() error {
	_, tables := x.freeze()
	return x.replace(nil, len(tables))
}

// replace substitutes runs for the present runs and for the oldest frozen tables.
func (x *Index) replace(runs []*run, tables int) (err error) {
	x.files.Lock()
	x.mu.Lock()
	old := x.runs
	x.runs = runs
	x.frozen = append([]*memtable(nil), x.frozen[tables:]...)
	x.mu.Unlock()
	x.files.Unlock()
	for _, r := range old {
		if !hasRun(runs, r.Name) {
			err = errors.Join(err, r.file.Close())
		}
	}
	return err
}
