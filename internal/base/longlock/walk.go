package longlock

import (
	"iter"
	"sync"
)

// walkBatch is the number of entries that Walk visits while it holds the lock once.
const walkBatch = 128

// Walk visits a map that a lock guards, and holds that lock in the body of the loop. It lets go between batches, so
// that a long walk delays nobody. As in any loop over a map, an entry that comes or goes meanwhile may be left out.
// The caller must not hold the lock.
func Walk[K comparable, V any](lock sync.Locker, m *map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		lock.Lock()
		defer lock.Unlock()
		n := 0
		for k, v := range *m {
			if !yield(k, v) {
				return
			}
			n++
			if n%walkBatch == 0 {
				lock.Unlock()
				lock.Lock()
			}
		}
	}
}
