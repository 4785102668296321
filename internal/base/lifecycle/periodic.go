package lifecycle

import (
	"context"
	"iter"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// Signal wakes one goroutine. Signals that it has not received yet are merged.
type Signal chan struct{}

// NewSignal returns a signal that is not set.
func NewSignal() Signal { return make(Signal, 1) }

// Send does not block.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait reports whether a signal arrived before ctx ended.
func (s Signal) Wait(ctx context.Context) bool {
	select {
	case <-s:
		return true
	case <-ctx.Done():
		return false
	}
}

// Ticks is the loop of periodic work. It yields the time at each interval, and at each signal of
// wake, which may be nil, until ctx ends. Ticks that pass during the loop's body are merged.
func Ticks(ctx context.Context, clk clock.Clock, interval time.Duration, wake Signal) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := clk.NewTicker(interval)
		defer ticker.Stop()
		for more := true; more; {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				more = yield(now)
			case <-wake:
				more = yield(clk.Now())
			}
		}
	}
}
