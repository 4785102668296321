package queue

import (
	"math"
	"sync/atomic"
)

// This file has what a queue can tell without waiting for the disk.

// skipsAfterMiss is the number of files that are taken for cold after one was. Opening a cold file waits for its
// folder, and a read that misses still starts a request. Thousands of those in a row would take seconds.
const skipsAfterMiss = 1024

// missCount guards the attempts to read a file that is not open from the page cache.
type missCount struct{ left atomic.Int32 }

// skips reports whether an attempt is left out.
func (m *missCount) skips(isUsed bool) bool {
	if !isUsed {
		return true
	}
	return m.left.Load() > 0 && m.left.Add(-1) >= 0
}

// Life changes whenever the queue is emptied, after which its offsets can stand for other messages.
func (q *Queue) Life() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.life
}

// LogBounds returns log offsets between which, inclusively, all messages of the queue begin.
func (q *Queue) LogBounds() (first, last int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last.Size <= 0 || q.last.Filler() {
		return q.firstPhy, math.MaxInt64
	}
	return q.firstPhy, q.last.Phy
}

// LastTime returns the store time in ms of the message at an offset, if that is the last one and PutStored has added
// it. Otherwise it returns 0.
func (q *Queue) LastTime(offset int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if offset != q.max.Load()-1 {
		return 0
	}
	return q.lastMs
}

// CachedAt returns the unit of a message if it is in memory or in the page cache.
func (q *Queue) CachedAt(offset int64) (_ Unit, ok bool) {
	if q.source != nil {
		return Unit{}, false
	}
	var one [1]Unit
	_, err := q.read(offset, one[:], &q.set.reportMisses)
	return one[0], err == nil && one[0].Size > 0 && !one[0].Filler()
}

// EstimateBytes estimates the size of the messages from an offset on that are not below a log offset. It
// takes the mean size of those that were added since the start, or else the size of the last one.
func (q *Queue) EstimateBytes(from, logMin int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last.Size <= 0 || q.last.Filler() || q.last.Phy < logMin {
		return 0
	}
	mean := float64(q.last.Size)
	if q.added > 0 {
		mean = float64(q.addedBytes) / float64(q.added)
	}
	end := q.last.Phy + int64(q.last.Size)
	span := float64(max(end-q.firstPhy, 1))
	bytes := min(mean*float64(max(q.Max()-max(from, q.Min()), 0)), span)
	return int64(math.Round(bytes * min(float64(end-logMin)/span, 1)))
}
