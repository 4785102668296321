package stats

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// latencies is a histogram with a resolution of 1 ms below 100 ms, 10 ms below 1 s and 100 ms below
// 10 s.
type latencies struct {
	buckets [latencyBuckets]atomic.Int64
	sum     atomic.Int64
	max     atomic.Int64

	mu    sync.Mutex
	marks [2][latencyBuckets]int64 // the counts at the last two marks
}

const latencyBuckets = 100 + 90 + 90 + 1

func latencyBucket(ms int64) int {
	switch {
	case ms <= 0:
		return 0
	case ms < 100:
		return int(ms)
	case ms < 1000:
		return 100 + int(ms-100)/10
	case ms < 10_000:
		return 190 + int(ms-1000)/100
	}
	return latencyBuckets - 1
}

// latencyFloor returns the lower bound of a bucket, in ms.
func latencyFloor(bucket int) int64 {
	switch {
	case bucket < 100:
		return int64(bucket)
	case bucket < 190:
		return 100 + 10*int64(bucket-100)
	}
	return 1000 + 100*int64(bucket-190)
}

func (l *latencies) add(ms int64) {
	l.buckets[latencyBucket(ms)].Add(1)
	if ms > 0 {
		l.sum.Add(ms)
	}
	if ms > l.max.Load() { // There is only one writer.
		l.max.Store(ms)
	}
}

// mark records the end of a minute.
func (l *latencies) mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks[0] = l.marks[1]
	for i := range l.buckets {
		l.marks[1][i] = l.buckets[i].Load()
	}
}

// recent returns the counts since the second-to-last mark.
func (l *latencies) recent() (out [latencyBuckets]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.buckets {
		out[i] = l.buckets[i].Load() - l.marks[0][i]
	}
	return out
}

// quantile returns the q-quantile in ms, or 0 if there are no counts.
func quantile(counts *[latencyBuckets]int64, q float64) float64 {
	var total int64
	for _, n := range counts {
		total += n
	}
	rank := q * float64(total)
	var seen int64
	for i, n := range counts {
		seen += n
		if n > 0 && float64(seen) >= rank {
			return float64(latencyFloor(i))
		}
	}
	return 0
}

// putTimeRanges are the columns of putMessageDistributeTime, with their upper bounds in ms.
var putTimeRanges = []struct {
	name  string
	below int64
}{
	{"<=0ms", 1}, {"0~10ms", 10}, {"10~50ms", 50}, {"50~100ms", 100}, {"100~200ms", 200}, {"200~500ms", 500},
	{"500ms~1s", 1000}, {"1~2s", 2000}, {"2~3s", 3000}, {"3~4s", 4000}, {"4~5s", 5000}, {"5~10s", 10_000},
	{"10s~", 1 << 62},
}

// distribution formats counts as Java's putMessageDistributeTime.
func distribution(counts *[latencyBuckets]int64) string {
	var out strings.Builder
	i := 0
	for _, r := range putTimeRanges {
		var n int64
		for ; i < len(counts) && latencyFloor(i) < r.below; i++ {
			n += counts[i]
		}
		fmt.Fprintf(&out, "[%s]:%d ", r.name, n)
	}
	return out.String()
}
