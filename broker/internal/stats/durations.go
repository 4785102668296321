package stats

import (
	"maps"
	"sync"
	"time"
)

// durationBounds are the buckets of Durations, in ms.
var durationBounds = [...]float64{10, 100, 1000, 3000, 5000}

// Durations records how long an infrequent operation takes. The zero value is ready to use.
type Durations struct {
	mu   sync.Mutex
	rows map[DurationClass]Histogram
}

// DurationClass holds the labels of an observation.
type DurationClass struct {
	Status string // "success" or "failure"
	System bool   // the operation concerned a system resource
}

// Observe records one operation.
func (d *Durations) Observe(took time.Duration, err error, system bool) {
	class := DurationClass{"success", system}
	if err != nil {
		class.Status = "failure"
	}
	ms := float64(took) / float64(time.Millisecond)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rows == nil {
		d.rows = map[DurationClass]Histogram{}
	}
	// The buckets are replaced rather than updated, because snapshots share them.
	old := d.rows[class]
	next := Histogram{Count: old.Count + 1, Sum: old.Sum + ms, Buckets: map[float64]uint64{}}
	for _, bound := range durationBounds {
		next.Buckets[bound] = old.Buckets[bound]
		if ms <= bound {
			next.Buckets[bound]++
		}
	}
	d.rows[class] = next
}

// Snapshot returns the durations in ms.
func (d *Durations) Snapshot() map[DurationClass]Histogram {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.rows)
}
