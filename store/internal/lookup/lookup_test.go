package lookup

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// slowCache reads each figure, which is its key, in 4 ms.
func slowCache(t *testing.T) (c *Cache[int64], reads *atomic.Int64) {
	reads = new(atomic.Int64)
	c = &Cache[int64]{Pacer: &Pacer{Clock: clock.Real{}}, Read: func(k int64) int64 {
		reads.Add(1)
		clock.Pause(t.Context(), 4*time.Millisecond)
		return k
	}}
	go func() { _ = c.Run(t.Context()) }()
	return c, reads
}

func report(t *testing.T, c *Cache[int64], from, to int64) (known int) {
	for k := from; k < to; k++ {
		if value, isKnown := c.Get(k); isKnown {
			check.Equal(t, "the value", value, k)
			known++
		}
	}
	return known
}

func TestReportsWaitForFewReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, reads := slowCache(t)
		check.Equal(t, "known at first", report(t, c, 0, 1000), 12)
		time.Sleep(5 * time.Second)
		began := time.Now()
		check.Equal(t, "hundreds known after half of the time", report(t, c, 0, 1100)/100, 5)
		check.Equal(t, "the wait while others are pending", time.Since(began), 0)
		time.Sleep(10 * time.Second)
		check.Equal(t, "known at last", report(t, c, 0, 1110), 1110)
		check.Equal(t, "reads", reads.Load(), 1110)
		time.Sleep(lifetime + 2*timeout)
		check.Equal(t, "known after their lifetime", report(t, c, 0, 1000), 12)
	})
}

func TestReadsEndWhenNobodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, reads := slowCache(t)
		report(t, c, 0, 30_000)
		time.Sleep(5 * time.Minute)
		check.Equal(t, "it has stopped early", reads.Load() < 16_000, true)
	})
}

func TestFailuresAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, reads := slowCache(t)
		report(t, c, -20, 0)
		time.Sleep(3 * time.Second)
		check.Equal(t, "known to have failed", report(t, c, -8, 0), 8)
		time.Sleep(timeout)
		report(t, c, -8, 0)
		check.Equal(t, "reads", reads.Load(), 28)
	})
}

func TestCallersShareHalfOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := slowCache(t)
		began := time.Now()
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				for range 125 {
					c.Pacer.Do(t.Context(), func() { c.Read(0) })
				}
			})
		}
		callers.Wait()
		check.Equal(t, "the time of 1,000 reads", time.Since(began).Round(time.Second), 8*time.Second)
	})
}

func TestAFewAwaitedReadsRunAtOnceAndNoneRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		answer := make(chan struct{})
		c := &Cache[int64]{Pacer: &Pacer{Clock: clock.Real{}}, Read: func(k int64) int64 {
			reads.Add(1)
			<-answer
			return k
		}}
		const callers = 3 * maxAwaited
		for caller := range int64(callers) {
			go func() {
				c.Await(caller)
				c.Await(caller)
			}()
		}
		for answered := range int64(callers) {
			synctest.Wait()
			check.Equal(t, "reads that have begun", reads.Load(), min(answered+maxAwaited, callers))
			time.Sleep(time.Second)
			answer <- struct{}{}
		}
		synctest.Wait()
		check.Equal(t, "reads", reads.Load(), callers)
	})
}
