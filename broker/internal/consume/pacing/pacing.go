// Package pacing lets bulk reads of the log use what the producers leave, and slows them down while sends wait.
// Lowering thread priority is not enough: it reaches neither the disk, nor the network, nor the receiver.
//
// How long a send should take depends on the disks and the replicas. The pacer therefore compares the mean time of
// the latest sends with the lowest recent one. It lowers the readers' rate while the difference is large, and
// otherwise raises it without a limit. Readers begin slowly, so that the lowest time is not one that they caused.
package pacing

import (
	"maps"
	"math"
	"sync"
	"time"
)

const (
	// Sends wait if their mean time exceeds slack plus tolerance times the usual one.
	slack     = time.Millisecond
	tolerance = 2
	// memory is the least time for which the lowest mean counts as usual. It does so for at most twice as long.
	memory = 10 * time.Second
	// enoughSends is the fewest sends whose mean may count as usual. The quickest single send is far from usual.
	enoughSends = 16
	// Rates are in bytes per second. Readers begin with firstRate, and always keep lowestRate.
	firstRate, lowestRate, highestRate = 64 << 20, 8 << 20, 1 << 40
	// increase multiplies the rate after each sample in which sends have not waited.
	increase = 1.25
	// decrease multiplies it after each other sample. One slow sync makes such a sample whatever the readers do, so it
	// must not cost them much.
	decrease = 0.7
	// gain is how many times faster than the log grows a reader may always read.
	gain = 3
	// budgetGrowth is the growth of the log from which an operator's budget applies. It keeps occasional sends and
	// offset commits from slowing readers down.
	budgetGrowth = 256 << 10
	// sampleInterval is the shortest time over which the producers are measured.
	sampleInterval = 20 * time.Millisecond
	// idleAfter is the time without a send after which there are no producers.
	idleAfter = time.Second
	// maxCredit is how much unused time is made up for. It covers the lateness of timers.
	maxCredit = 2 * time.Millisecond
	// maxPause is far below the timeouts of clients and replicas.
	maxPause = 100 * time.Millisecond
)

// Producers holds counters that only rise while a broker is master.
type Producers struct {
	LogEnd, Sends int64
	// Waited is the sum of the times from the append of each send to its answer.
	Waited time.Duration
}

// Pacer divides one rate among its callers. It reads no clock and is safe for concurrent use.
// The zero value is ready.
type Pacer struct {
	mu        sync.Mutex
	sampledAt time.Time
	sampled   Producers
	sentAt    time.Time // The last sample that had a send.
	read      int64     // The bytes since sampledAt.
	growth    float64   // of the log, in bytes per second
	usual     lowest

	rate   float64   // What the sends allow.
	budget int64     // What SetBudget has set, or 0.
	next   time.Time // when the rate covers all reads so far
	// readers holds, for each recent reader, when its guaranteed rate covers its reads.
	readers map[uint64]time.Time
}

// lowest is the minimum of the mean times of sends in the present period and the one before.
type lowest struct {
	since        time.Time
	now, earlier time.Duration
	// These sends are too few to have counted yet.
	sends  int64
	waited time.Duration
}

// add counts some sends with their mean time, and returns the usual time.
func (l *lowest) add(sends int64, mean time.Duration, now time.Time) time.Duration {
	l.sends, l.waited = l.sends+sends, l.waited+time.Duration(sends)*mean
	d := l.waited / time.Duration(l.sends)
	switch age := now.Sub(l.since); {
	case l.sends < enoughSends && age > 2*memory:
		return d
	case l.sends < enoughSends:
	case age > 2*memory:
		*l = lowest{since: now, now: d, earlier: d}
	case age > memory:
		*l = lowest{since: now, now: d, earlier: l.now}
	default:
		*l = lowest{since: l.since, now: min(l.now, d), earlier: l.earlier}
	}
	return min(l.now, l.earlier)
}

// SetBudget limits the readers to a number of bytes per second while the log grows, or with 0 ends that.
func (p *Pacer) SetBudget(bytesPerSecond int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.budget = bytesPerSecond
}

// Limits reports whether the readers are ahead of their rate, so that the next one is likely to pause.
func (p *Pacer) Limits(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next.After(now)
}

// Pause returns how long a reader waits after reading n bytes. Concurrent reads of one reader use the same number.
func (p *Pacer) Pause(reader uint64, n int64, producers Producers, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.read += n
	rate := math.Inf(1)
	if p.sampleLocked(producers, now) {
		rate = p.rate
	}
	if p.budget > 0 && p.growth >= budgetGrowth { // Due timers and retries make the log grow without sends.
		rate = min(rate, float64(p.budget))
	}
	if math.IsInf(rate, 1) {
		return 0
	}
	shared := debt(p.next.Sub(now), n, rate)
	own := min(shared, debt(p.readers[reader].Sub(now), n, max(gain*p.growth, 1)))
	p.next = now.Add(shared)
	p.readers[reader] = now.Add(own)
	return max(0, own)
}

// sampleLocked adapts the rate if a sample is due, and reports whether there are producers.
func (p *Pacer) sampleLocked(producers Producers, now time.Time) (active bool) {
	elapsed := now.Sub(p.sampledAt)
	if elapsed < sampleInterval {
		return now.Sub(p.sentAt) < idleAfter
	}
	sends := producers.Sends - p.sampled.Sends
	mean := (producers.Waited - p.sampled.Waited) / time.Duration(max(sends, 1))
	switch {
	case elapsed > idleAfter || now.Sub(p.sentAt) > memory: // A reader or the producers have just begun.
		p.rate = firstRate
	case sends > 0 && mean > slack+tolerance*p.usual.add(sends, mean, now):
		p.rate = max(min(p.rate, float64(p.read)/elapsed.Seconds())*decrease, lowestRate)
	default:
		p.rate = min(p.rate*increase, highestRate)
	}
	if sends > 0 && elapsed > idleAfter { // These sends may be long past, so they count only until the next sample.
		p.sentAt = now.Add(sampleInterval - idleAfter)
	} else if sends > 0 {
		p.sentAt = now
	}
	p.growth = float64(producers.LogEnd-p.sampled.LogEnd) / elapsed.Seconds()
	p.sampledAt = now
	p.sampled = producers
	p.read = 0
	if p.readers == nil {
		p.readers = map[uint64]time.Time{}
	}
	maps.DeleteFunc(p.readers, func(_ uint64, due time.Time) bool { return now.Sub(due) > maxCredit })
	return now.Sub(p.sentAt) < idleAfter
}

// debt adds the time that n bytes take at a rate to the time that is owed already.
func debt(owed time.Duration, n int64, rate float64) time.Duration {
	return min(max(owed, -maxCredit)+time.Duration(float64(n)/rate*float64(time.Second)), maxPause)
}
