package namesrv

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting"
)

// warmupTime exceeds the default heartbeat interval of brokers, and is well below the three
// seconds that clients wait for a route.
const warmupTime = 1500 * time.Millisecond

// warmup delays route lookups after a restart, while the running brokers register again. A route
// with only some of a topic's groups would move ordering keys until the client's next poll.
type warmup struct {
	lane    *remoting.Lane // Lookups wait here.
	started atomic.Bool
	start   chan struct{}
	done    chan struct{}
}

func newWarmup() *warmup {
	return &warmup{
		lane:  remoting.NewLane("warmup", 1, 16*maxWaiting, 0),
		start: make(chan struct{}), done: make(chan struct{}),
	}
}

// begin starts the delay. Only the first call has an effect.
func (w *warmup) begin() {
	if !w.started.Swap(true) {
		close(w.start)
	}
}

// active reports whether lookups must wait for done.
func (w *warmup) active() bool {
	select {
	case <-w.done:
		return false
	default:
		return w.started.Load()
	}
}

// run ends the delay warmupTime after begin, or when ctx ends.
func (w *warmup) run(ctx context.Context, clk clock.Clock) error {
	defer close(w.done)
	select {
	case <-w.start:
	case <-ctx.Done():
		return nil
	}
	timer := clk.NewTimer(warmupTime)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return nil
}
