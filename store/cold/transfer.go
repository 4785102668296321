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
	bytesPerSecond func() int64 // 0 is unlimited.

	mu   sync.Mutex
	due  time.Time
	rate int64 // The one for which due was computed.
}

func newTransfer(ctx context.Context, bytesPerSecond int64) *transfer {
	t := &transfer{bytesPerSecond: func() int64 { return bytesPerSecond }}
	t.ctx, t.cancel = context.WithCancel(ctx)
	t.watchdog = time.AfterFunc(stallTimeout, t.cancel)
	return t
}

// newTransfer returns a transfer that follows r.Rate, unless it begins without a limit. A rate that is far too low
// would otherwise outlast its correction by days.
func (r *Reader) newTransfer(ctx context.Context, bytesPerSecond int64) *transfer {
	t := newTransfer(ctx, bytesPerSecond)
	if bytesPerSecond > 0 && r.Rate != nil {
		t.bytesPerSecond = r.Rate
	}
	return t
}

func (t *transfer) close() {
	t.watchdog.Stop()
	t.cancel()
}

// advance accounts for n bytes and waits until the rate allows more, or changes.
func (t *transfer) advance(n int64) error {
	rate := t.bytesPerSecond()
	wait := t.reserve(n, rate)
	t.watchdog.Reset(wait + stallTimeout)
	for wait > 0 && t.bytesPerSecond() == rate && clock.Sleep(t.ctx, clock.Real{}, min(wait, time.Second)) {
		wait -= time.Second
	}
	return t.ctx.Err()
}

func (t *transfer) reserve(n, rate int64) time.Duration {
	if rate == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := time.Now().Add(-paceBurst); t.due.Before(earliest) || rate != t.rate {
		t.rate = rate
		t.due = earliest
	}
	t.due = t.due.Add(time.Duration(n * int64(time.Second) / rate))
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
