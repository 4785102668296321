package brokertest

import (
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// JumpingClock is the clock of a service that has goroutines, in a synctest bubble. They never read
// it in the middle of a step, so what they do does not depend on when they are scheduled.
type JumpingClock struct {
	*clock.Manual
	// StepMs is how far the wall clock has been set ahead.
	StepMs atomic.Int64
	mu     sync.RWMutex
}

// Now implements clock.Clock.
func (c *JumpingClock) Now() time.Time {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.Manual.Now()
}

// NowMs implements clock.Clock.
func (c *JumpingClock) NowMs() int64 { return c.Now().UnixMilli() + c.StepMs.Load() }

// Pass moves the clock in one step, and waits until all goroutines have done what is due.
func (c *JumpingClock) Pass(d time.Duration) {
	synctest.Wait()
	c.mu.Lock()
	c.Advance(d)
	c.mu.Unlock()
	synctest.Wait()
}
