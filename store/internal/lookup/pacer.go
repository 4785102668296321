package lookup

import (
	"context"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// burst is the credit that an idle time leaves. It also bounds the work that one step counts as.
const burst = 50 * time.Millisecond

// maxAwaited is the number of awaited steps that may run at once. A write of the log can wait behind that many reads.
const maxAwaited = 4

// Pacer keeps optional reads from crowding out the log. All users of Do together work for half of the time, so
// they have less than one request at the disk on average. A slow or busy disk thus gets fewer of them, and
// reads from the page cache are hardly delayed. It is safe for concurrent use.
type Pacer struct {
	Clock clock.Clock

	mu   sync.Mutex
	paid time.Time // The work so far is paid for at this time.

	once    sync.Once
	awaited chan struct{} // It has an element for each running step of DoAwaited.
}

// DoAwaited runs a step for which a client waits. It does not rest, because each rest would add to the time of the
// answer, but only a few such steps run at once.
func (p *Pacer) DoAwaited(step func()) {
	p.once.Do(func() { p.awaited = make(chan struct{}, maxAwaited) })
	p.awaited <- struct{}{}
	defer func() { <-p.awaited }()
	step()
}

// Do runs a step and then rests, so the caller must hold no lock. It reports whether ctx goes on.
func (p *Pacer) Do(ctx context.Context, step func()) bool {
	began := p.Clock.Now()
	step()
	now := p.Clock.Now()
	p.mu.Lock()
	if idle := now.Add(-burst); p.paid.Before(idle) {
		p.paid = idle
	}
	p.paid = p.paid.Add(2 * min(now.Sub(began), burst))
	rest := p.paid.Sub(now)
	p.mu.Unlock()
	if rest > 0 {
		return clock.Pause(ctx, rest)
	}
	return ctx.Err() == nil
}
