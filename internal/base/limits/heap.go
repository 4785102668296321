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
func LimitHeapGrowth() { followHeap(gcPercent) }

// RaiseHeapGrowth lets a small heap grow by minHeapGrowth between two collections. It suits a
// proxy, which keeps little and allocates for each call, and would otherwise collect many times a
// second. It does nothing if GOGC is set.
func RaiseHeapGrowth() { followHeap(raisedGCPercent) }

// followHeap sets GOGC by the live heap, now and after each collection.
func followHeap(percentFor func(liveBytes uint64) int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	var adjust func(current int)
	adjust = func(current int) {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		next := percentFor(live[0].Value.Uint64())
		if next != current {
			debug.SetGCPercent(next)
		}
		runtime.AddCleanup(new(*byte), adjust, next) // An object with a pointer is freed on its own.
	}
	adjust(100)
}

// raisedGCPercent returns the value of GOGC for RaiseHeapGrowth.
func raisedGCPercent(liveBytes uint64) int {
	const goMinHeap = 4 << 20 // Go multiplies this smallest goal by GOGC too.
	return int(max(100, 100*minHeapGrowth/max(liveBytes, goMinHeap)))
}

// gcPercent returns the value of GOGC for a live heap of the given size.
func gcPercent(liveBytes uint64) int {
	return int(max(50, 100*minHeapGrowth/max(liveBytes, minHeapGrowth)))
}
