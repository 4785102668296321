package limits

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// minHeapGrowth is the growth between two collections that a heap of at least this size keeps.
// Collecting a small heap more often would cost processor time and save little.
const minHeapGrowth = 32 << 20

// LimitHeapGrowth lets a large heap grow by half between two collections, where Go would let it
// double. It suits a broker, whose heap is mostly long-lived tables and whose sends and pulls do
// not allocate. It does nothing if GOGC is set.
func LimitHeapGrowth() {
	if os.Getenv("GOGC") == "" {
		adjustGCPercent(100)
	}
}

// adjustGCPercent replaces the current setting if the live heap calls for another, and does so
// again after the next collection.
func adjustGCPercent(current int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	next := gcPercent(live[0].Value.Uint64())
	if next != current {
		debug.SetGCPercent(next)
	}
	runtime.AddCleanup(new(*byte), adjustGCPercent, next) // An object with a pointer is freed on its own.
}

// gcPercent returns the value of GOGC for a live heap of the given size.
func gcPercent(liveBytes uint64) int {
	return int(max(50, 100*minHeapGrowth/max(liveBytes, minHeapGrowth)))
}
