package state

import (
	"cmp"
	"hash/maphash"
	"sort"
	"strings"
	"sync"
)

// shardCount spreads the readers of one table over locks. A power of two.
const shardCount = 64

// shardSeed is the same for all tables, so that one can take over the shards of another.
var shardSeed = maphash.MakeSeed()

// key identifies a row inside its table: by one or two names, a queue or both.
type key struct {
	first, second string
	queueID       int32
}

func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.first, o.first), cmp.Compare(k.second, o.second), cmp.Compare(k.queueID, o.queueID))
}

func (k key) clone() key {
	return key{first: strings.Clone(k.first), second: strings.Clone(k.second), queueID: k.queueID}
}

// table is a map that many goroutines read while others write. Rows with the same first name share a shard, so that
// listing the rows of a group does not visit those of the other groups.
type table[V any] struct {
	shards [shardCount]shard[V]
}

type shard[V any] struct {
	sync.RWMutex
	rows map[key]V

	_ [32]byte // keeps the locks of neighbours on different cache lines
}

// entry is a row of a table.
type entry[V any] struct {
	key   key
	value V
}

func (t *table[V]) shardOf(first string) *shard[V] {
	return &t.shards[maphash.String(shardSeed, first)%shardCount]
}

// get may be called with strings that die later; it does not allocate.
func (t *table[V]) get(k key) (V, bool) {
	s := t.shardOf(k.first)
	s.RLock()
	v, ok := s.rows[k]
	s.RUnlock()
	return v, ok
}

// set keeps the strings of k.
func (t *table[V]) set(k key, v V) {
	s := t.shardOf(k.first)
	s.Lock()
	if s.rows == nil {
		s.rows = make(map[key]V)
	}
	s.rows[k] = v
	s.Unlock()
}

// remove tells whether the row was there.
func (t *table[V]) remove(k key) bool {
	s := t.shardOf(k.first)
	s.Lock()
	_, ok := s.rows[k]
	delete(s.rows, k)
	s.Unlock()
	return ok
}

// take replaces all rows by those of a table that is not used any more.
func (t *table[V]) take(o rows) {
	from := o.(*table[V])
	for i := range t.shards {
		s := &t.shards[i]
		s.Lock()
		s.rows = from.shards[i].rows
		s.Unlock()
	}
}

// entries returns the rows with these names in the order of their keys. An empty name stands for all.
func (t *table[V]) entries(first, second string) []entry[V] {
	shards := t.shards[:]
	if first != "" {
		i := maphash.String(shardSeed, first) % shardCount
		shards = t.shards[i : i+1]
	}
	var out []entry[V]
	if first == "" && second == "" {
		out = make([]entry[V], 0, t.count())
	}
	for i := range shards {
		s := &shards[i]
		s.RLock()
		for k, v := range s.rows {
			if (first == "" || k.first == first) && (second == "" || k.second == second) {
				out = append(out, entry[V]{k, v})
			}
		}
		s.RUnlock()
	}
	// Go compiles the methods of a generic type again in each package that can reach the type, and
	// most packages reach the tables. slices.SortFunc would add a copy of the sort for each V.
	sort.Slice(out, func(i, j int) bool { return out[i].key.compare(out[j].key) < 0 })
	return out
}

// count returns the number of rows.
func (t *table[V]) count() (n int) {
	for i := range t.shards {
		s := &t.shards[i]
		s.RLock()
		n += len(s.rows)
		s.RUnlock()
	}
	return n
}

// keys returns the keys of entries.
func (t *table[V]) keys(first, second string) []key {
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
