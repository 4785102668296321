package cold

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// stallTimeout cancels a request to the object store that makes no progress.
	stallTimeout = time.Minute
	// paceBurst is how far a transfer may catch up after a pause.
	paceBurst = 10 * time.Millisecond
	// cancelGrace is how long a cancelled request may take to return.
	cancelGrace = time.Second
)

// interruptible calls f, and stops waiting for it soon after ctx ends. A request to a mount that
// hangs cannot be cancelled, and must not hold up a shutdown or a change of role.
func interruptible(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-time.After(cancelGrace):
	}
	return ctx.Err()
}

// transfer limits the rate of a long operation, and cancels its context if it stalls.
type transfer struct {
	ctx            context.Context
	cancel         context.CancelFunc
	watchdog       *time.Timer
	bytesPerSecond int64 // 0 is unlimited.

	mu  sync.Mutex
	due time.Time
}

func newTransfer(ctx context.Context, bytesPerSecond int64) *transfer {
	t := &transfer{bytesPerSecond: bytesPerSecond}
	t.ctx, t.cancel = context.WithCancel(ctx)
	t.watchdog = time.AfterFunc(stallTimeout, t.cancel)
	return t
}

func (t *transfer) close() {
	t.watchdog.Stop()
	t.cancel()
}

// advance accounts for n bytes and waits until the rate allows more.
func (t *transfer) advance(n int64) error {
	wait := t.reserve(n)
	t.watchdog.Reset(wait + stallTimeout)
	if wait > 0 {
		clock.Sleep(t.ctx, clock.Real{}, wait)
	}
	return t.ctx.Err()
}

func (t *transfer) reserve(n int64) time.Duration {
	if t.bytesPerSecond == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := time.Now().Add(-paceBurst); t.due.Before(earliest) {
		t.due = earliest
	}
	t.due = t.due.Add(time.Duration(n * int64(time.Second) / t.bytesPerSecond))
	return time.Until(t.due)
}

// pacedReader counts its reads as progress of a transfer.
type pacedReader struct {
	source   io.ReaderAt
	transfer *transfer
}

func (r pacedReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.transfer.advance(int64(len(p))); err != nil {
		return 0, err
	}
	return r.source.ReadAt(p, offset)
}
