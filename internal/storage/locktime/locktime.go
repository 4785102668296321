// Package locktime adds up how long the two locks are held that every send passes through. It is
// off unless a benchmark enables it, and then covers all stores of the process.
package locktime

import (
	"sync/atomic"
	"time"
)

var (
	// Enabled turns the measurement on.
	Enabled atomic.Bool
	// Append is the time under the append lock of the CommitLog.
	Append Total
	// Advance is the time under the lock of Store.Advance.
	Advance Total

	origin = time.Now()
)

// Total is a sum of durations.
type Total struct{ ns atomic.Int64 }

// Start returns the argument for Total.Stop.
func Start() time.Duration {
	if !Enabled.Load() {
		return 0
	}
	return time.Since(origin)
}

// Stop adds the time since Start.
func (t *Total) Stop(start time.Duration) {
	if start != 0 {
		t.ns.Add(int64(time.Since(origin) - start))
	}
}

// Take returns the sum and resets it.
func (t *Total) Take() time.Duration { return time.Duration(t.ns.Swap(0)) }
