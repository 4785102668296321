package stats

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// table is a bounded map of counters. Once it is full, new keys share a hidden overflow row.
type table[K comparable, V any] struct {
	clone    func(K) K
	limit    int
	overflow V

	mu  sync.RWMutex
	all map[K]*V
	// list has the same rows. Its elements never change, so a reader needs the lock only to get the slice.
	list []tableRow[K, V]

	dropped atomic.Int64 // counts that went to overflow
}

type tableRow[K comparable, V any] struct {
	key   K
	value *V
}

// maxRows bounds a table. It equals the default of Java's metricsOtelCardinalityLimit.
const maxRows = 50_000

// row returns the row of k, creating it if needed. It does not retain k.
func (r *table[K, V]) row(k K) *V {
	r.mu.RLock()
	v := r.all[k]
	r.mu.RUnlock()
	if v != nil {
		return v
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if v = r.all[k]; v != nil {
		return v
	}
	if len(r.all) >= r.limit {
		r.dropped.Add(1)
		return &r.overflow
	}
	if r.all == nil {
		r.all = map[K]*V{}
	}
	v = new(V)
	key := r.clone(k)
	r.all[key] = v
	r.list = append(r.list, tableRow[K, V]{key, v})
	return v
}

// get returns the row of k, or nil.
func (r *table[K, V]) get(k K) *V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all[k]
}

// snapshot returns the present rows. Their loop holds no lock.
func (r *table[K, V]) snapshot() iter.Seq2[K, *V] {
	r.mu.RLock()
	list := r.list
	r.mu.RUnlock()
	return func(yield func(K, *V) bool) {
		for _, row := range list {
			if !yield(row.key, row.value) {
				return
			}
		}
	}
}

// forget deletes the rows whose keys match.
func (r *table[K, V]) forget(match func(K) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.all, func(k K, _ *V) bool { return match(k) })
	if len(r.all) < len(r.list) {
		r.list = slices.DeleteFunc(slices.Clone(r.list), func(row tableRow[K, V]) bool { return match(row.key) })
	}
}
