// Package iotime counts how long the operations of a disk take, without a lock or an allocation.
package iotime

import (
	"slices"
	"sync/atomic"
	"time"
)

var boundsSeconds = [...]float64{0.0001, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3}

// Histogram is safe for concurrent use. The zero value is empty.
type Histogram struct {
	counts [len(boundsSeconds) + 1]atomic.Uint64
	sumNs  atomic.Int64
}

// Observe counts one operation.
func (h *Histogram) Observe(took time.Duration) {
	i, _ := slices.BinarySearch(boundsSeconds[:], took.Seconds())
	h.counts[i].Add(1)
	h.sumNs.Add(int64(took))
}

// Read returns the histogram as Prometheus has it, in seconds.
func (h *Histogram) Read() (count uint64, sum float64, buckets map[float64]uint64) {
	buckets = map[float64]uint64{}
	for i, bound := range boundsSeconds {
		count += h.counts[i].Load()
		buckets[bound] = count
	}
	return count + h.counts[len(boundsSeconds)].Load(), time.Duration(h.sumNs.Load()).Seconds(), buckets
}
