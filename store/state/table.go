package state

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// shardCount spreads the readers of one table over locks. It is the number of bits in rowMap.occupied.
const shardCount = 64

// shardSeed is the same for all tables, so that one can take over the shards of another.
var shardSeed = maphash.MakeSeed()

// key identifies a row inside its table: by one or two names, a queue or both.
type key struct {
	first, second string
	queueID       int32
}

func (k key) compare(o key) int {
	if order := strings.Compare(k.first, o.first); order != 0 {
		return order
	}
	return cmp.Or(strings.Compare(k.second, o.second), cmp.Compare(k.queueID, o.queueID))
}

// has reports whether k has these names. An empty name stands for all.
func (k key) has(first, second string) bool {
	return (first == "" || k.first == first) && (second == "" || k.second == second)
}

func (k key) clone() key {
	return key{first: strings.Clone(k.first), second: strings.Clone(k.second), queueID: k.queueID}
}

// table holds rows whose values have one type.
//
// It has no methods. Go compiles the methods of a generic type again in each package that can reach the
// type, and most packages reach the tables.
type table[V any] struct{ rows rowMap }

// entry is a row of a table.
type entry[V any] struct {
	key   key
	value V
}

// getRow may be called with strings that die later. It does not allocate.
func getRow[V any](t *table[V], k key) (V, bool) {
	v, ok := t.rows.get(k).(V)
	return v, ok
}

// setRow keeps the strings of k.
func setRow[V any](t *table[V], k key, v V) { t.rows.set(k, v) }

// entriesOf returns the rows with these names in the order of their keys. An empty name stands for all.
func entriesOf[V any](t *table[V], first, second string) []entry[V] {
	all := t.rows.entries(first, second)
	typed := make([]entry[V], len(all))
	for i, e := range all {
		typed[i] = entry[V]{e.key, e.value.(V)}
	}
	return typed
}

// rowMap is a map that many goroutines read while others write. Rows with the same first name share a shard, so that
// listing the rows of a group does not visit those of the other groups.
type rowMap struct {
	shards [shardCount]shard
	// occupied lets a lookup skip an empty shard. Each pull asks several tables that are usually empty.
	//
	// Invariant: bit i is set if and only if shard i has rows. It changes under the lock of that shard.
	occupied atomic.Uint64
	// names is nil unless the table is searched by its second names too. It is set before the first use.
	names *nameIndex
	// listing is nil unless the table is listed more often than it changes. It is set before the first use.
	listing *listing
	// Invariant: excess is the sum of excessOf over the rows.
	excess atomic.Int64
}

// maxListedChanges is the number of changes beyond which a listing is sorted anew.
const maxListedChanges = 256

// listing keeps the sorted rows of a table.
type listing struct {
	sorting sync.Mutex   // It is taken before the locks of the shards.
	sorted  []entry[any] // Its elements are never changed.

	mu sync.Mutex
	// Invariant: while isCurrent is set, sorted differs from the table only in the rows of changed.
	isCurrent bool
	changed   []key
}

// note follows the change of a row, or of all rows if k is nil. l may be nil.
func (l *listing) note(k *key) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCurrent = l.isCurrent && k != nil && len(l.changed) < maxListedChanges; l.isCurrent {
		l.changed = append(l.changed, k.clone())
	}
}

type shard struct {
	sync.RWMutex
	rows map[key]any

	_ [32]byte // keeps the locks of neighbours on different cache lines
}

func shardIndex(first string) uint64 { return maphash.String(shardSeed, first) % shardCount }

// occupiedShard returns the shard of a first name, or nil if that shard is empty.
func (t *rowMap) occupiedShard(first string) *shard {
	occupied := t.occupied.Load()
	if occupied == 0 {
		return nil
	}
	i := shardIndex(first)
	if occupied&(1<<i) == 0 {
		return nil
	}
	return &t.shards[i]
}

// markLocked follows each change of a row of shard i, or of all its rows if k is nil.
func (t *rowMap) markLocked(i uint64, k *key) {
	defer t.listing.note(k)
	if len(t.shards[i].rows) > 0 {
		t.occupied.Or(1 << i)
	} else {
		t.occupied.And(^(1 << i))
	}
}

// get returns nil if there is no such row.
func (t *rowMap) get(k key) any {
	s := t.occupiedShard(k.first)
	if s == nil {
		return nil
	}
	s.RLock()
	v := s.rows[k]
	s.RUnlock()
	return v
}

func (t *rowMap) set(k key, v any) {
	if t.names != nil {
		t.names.mu.Lock()
		defer t.names.mu.Unlock()
		t.names.setLocked(k, v)
	}
	i := shardIndex(k.first)
	s := &t.shards[i]
	s.Lock()
	if s.rows == nil {
		s.rows = make(map[key]any)
	}
	t.excess.Add(excessOf(k, v) - excessOf(k, s.rows[k]))
	s.rows[k] = v
	t.markLocked(i, &k)
	s.Unlock()
}

// remove tells whether the row was there.
func (t *rowMap) remove(k key) bool {
	if t.names != nil {
		t.names.mu.Lock()
		defer t.names.mu.Unlock()
		if t.get(k) != nil {
			t.names.removeLocked(k)
		}
	}
	i := shardIndex(k.first)
	s := &t.shards[i]
	s.Lock()
	old, ok := s.rows[k]
	t.excess.Add(-excessOf(k, old))
	delete(s.rows, k)
	t.markLocked(i, &k)
	s.Unlock()
	return ok
}

// take replaces all rows by those of a table that is not used any more.
func (t *rowMap) take(o rows) {
	from := o.(*rowMap)
	t.excess.Store(from.excess.Load())
	if t.names != nil {
		t.names.mu.Lock()
		defer t.names.mu.Unlock()
		t.names.pairs, t.names.lists = from.names.pairs, from.names.lists
	}
	for i := range uint64(shardCount) {
		s := &t.shards[i]
		s.Lock()
		s.rows = from.shards[i].rows
		t.markLocked(i, nil)
		s.Unlock()
	}
}

// entries returns the rows with these names in the order of their keys. An empty name stands for all.
// The result must not be modified.
func (t *rowMap) entries(first, second string) []entry[any] {
	switch isNamed := first != "" || second != ""; {
	case isNamed && t.names != nil:
		isOther := func(e entry[any]) bool { return !e.key.has(first, second) }
		return sortEntries(slices.DeleteFunc(t.names.entries(first, second), isOther))
	case !isNamed && t.listing != nil:
		return t.listed()
	}
	return sortEntries(t.scan(first, second))
}

func (t *rowMap) listed() []entry[any] {
	l := t.listing
	l.sorting.Lock()
	defer l.sorting.Unlock()
	l.mu.Lock()
	changed := l.changed
	wasCurrent := l.isCurrent
	l.changed = nil
	l.isCurrent = true
	l.mu.Unlock()
	if !wasCurrent {
		l.sorted = sortEntries(t.scan("", ""))
	} else if len(changed) > 0 {
		l.sorted = t.merge(l.sorted, changed)
	}
	return l.sorted
}

// merge returns sorted rows in which those with some keys are as the table has them now.
func (t *rowMap) merge(old []entry[any], changed []key) []entry[any] {
	merged := make([]entry[any], 0, len(old)+len(changed))
	slices.SortFunc(changed, key.compare)
	for _, k := range slices.Compact(changed) {
		i, found := slices.BinarySearchFunc(old, k, func(e entry[any], k key) int { return e.key.compare(k) })
		merged = append(merged, old[:i]...)
		if old = old[i:]; found {
			old = old[1:]
		}
		if v := t.get(k); v != nil {
			merged = append(merged, entry[any]{k, v})
		}
	}
	return append(merged, old...)
}

func sortEntries(entries []entry[any]) []entry[any] {
	slices.SortFunc(entries, func(a, b entry[any]) int { return a.key.compare(b.key) })
	return entries
}

func (t *rowMap) scan(first, second string) []entry[any] {
	shards := t.shards[:]
	if first != "" {
		i := shardIndex(first)
		shards = t.shards[i : i+1]
	}
	var out []entry[any]
	if first == "" && second == "" {
		out = make([]entry[any], 0, t.count())
	}
	for i := range shards {
		s := &shards[i]
		s.RLock()
		for k, v := range s.rows {
			if k.has(first, second) {
				out = append(out, entry[any]{k, v})
			}
		}
		s.RUnlock()
	}
	return out
}

// count returns the number of rows.
func (t *rowMap) count() (n int) {
	for i := range t.shards {
		s := &t.shards[i]
		s.RLock()
		n += len(s.rows)
		s.RUnlock()
	}
	return n
}

// keys returns the keys of entries.
func (t *rowMap) keys(first, second string) []key {
	entries := t.entries(first, second)
	keys := make([]key, len(entries))
	for i := range entries {
		keys[i] = entries[i].key
	}
	return keys
}

// rows is a table without the type of its values.
type rows interface {
	take(o rows)
	remove(k key) bool
	keys(first, second string) []key
}
