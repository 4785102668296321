// Package pacing spreads out bulk reads of the log while producers are active, so that the reads
// do not delay their sends. Lowering thread priority is not enough: it reaches neither the disk,
// nor the network, nor the receiver.
package pacing

import (
	"cmp"
	"maps"
	"runtime"
	"sync"
	"time"
)

const (
	// ratePerProcessor is the budget of paced reads, in bytes per second. One processor is left to
	// the producers, unless it is the only one.
	ratePerProcessor = 20 << 20
	// gain is how many times faster than the log grows a reader may always read.
	gain = 3
	// activeRate is the growth of the log, in bytes per second, from which producers count as
	// active. It keeps occasional sends and offset commits from slowing readers down.
	activeRate = 256 << 10
	// sampleInterval is the shortest time over which the growth is measured.
	sampleInterval = 20 * time.Millisecond
	// maxCredit is how much unused time is made up for. It covers the lateness of timers.
	maxCredit = 2 * time.Millisecond
	// maxPause is far below the timeouts of clients and replicas.
	maxPause = 100 * time.Millisecond
)

// Pacer divides one budget among its callers. It reads no clock and is safe for concurrent use.
// The zero value is ready.
type Pacer struct {
	mu        sync.Mutex
	sampledAt time.Time
	sampled   int64     // the end of the log at sampledAt
	growth    float64   // of the log, in bytes per second
	budget    float64   // in bytes per second
	chosen    int64     // The budget that SetBudget has set, or 0.
	next      time.Time // when the budget covers all reads so far
	// readers holds, for each recent reader, when its guaranteed rate covers its reads.
	readers map[uint64]time.Time
}

// SetBudget replaces the budget by a number of bytes per second, or with 0 restores the default.
func (p *Pacer) SetBudget(bytesPerSecond int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chosen = bytesPerSecond
}

// Pause returns how long a reader waits after reading n bytes of a log that now ends at end.
// Concurrent reads of one reader use the same number.
func (p *Pacer) Pause(reader uint64, n, end int64, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.sampledAt) >= sampleInterval {
		p.sampleLocked(end, now)
	}
	if p.growth < activeRate {
		return 0
	}
	shared := debt(p.next.Sub(now), n, p.budget)
	own := min(shared, debt(p.readers[reader].Sub(now), n, gain*p.growth))
	p.next, p.readers[reader] = now.Add(shared), now.Add(own)
	return max(0, own)
}

func (p *Pacer) sampleLocked(end int64, now time.Time) {
	elapsed := now.Sub(p.sampledAt)
	p.growth = float64(end-p.sampled) / elapsed.Seconds()
	if elapsed > time.Second && end > p.sampled { // The average is stale, so begin with care.
		p.growth = max(p.growth, activeRate)
	}
	p.budget = cmp.Or(float64(p.chosen), ratePerProcessor*float64(max(1, runtime.GOMAXPROCS(0)-1)))
	p.sampledAt, p.sampled = now, end
	if p.readers == nil {
		p.readers = map[uint64]time.Time{}
	}
	maps.DeleteFunc(p.readers, func(_ uint64, due time.Time) bool { return now.Sub(due) > maxCredit })
}

// Active reports whether the last call of Pause found producers to be active.
func (p *Pacer) Active() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.growth >= activeRate
}

// debt adds the time that n bytes take at a rate to the time that is owed already.
func debt(owed time.Duration, n int64, rate float64) time.Duration {
	return min(max(owed, -maxCredit)+time.Duration(float64(n)/rate*float64(time.Second)), maxPause)
}
