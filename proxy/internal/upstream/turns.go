package upstream

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/castor-mq/castor/internal/base/limits"
)

// maxDials bounds the connections that clients' links are opening to one master. If thousands of TLS handshakes shared
// the processors, as after a failover, each would time out and be repeated, and the proxy would serve no client
// meanwhile. This many handshakes still keep a processor busy across a round trip of some milliseconds.
const maxDials = 16

// turns lets maxDials dials run at once. Only as many dials of one owner compete for that, so another owner does not
// wait behind the rest of its crowd.
type turns struct {
	running *semaphore.Weighted

	mu sync.Mutex
	// Invariant: each of these has a dial that runs or waits.
	owners map[limits.Owner]*ownerTurns
}

type ownerTurns struct {
	competing *semaphore.Weighted
	dials     int // It is guarded by turns.mu.
}

func newTurns() *turns {
	return &turns{running: semaphore.NewWeighted(maxDials), owners: map[limits.Owner]*ownerTurns{}}
}

// do calls open in its turn, unless ctx ends before.
func (t *turns) do(ctx context.Context, owner limits.Owner, open func() error) error {
	own := t.enter(owner)
	defer t.leave(owner)
	return hold(ctx, own.competing, func() error { return hold(ctx, t.running, open) })
}

func (t *turns) enter(owner limits.Owner) *ownerTurns {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.owners[owner]
	if own == nil {
		own = &ownerTurns{competing: semaphore.NewWeighted(maxDials)}
		t.owners[owner] = own
	}
	own.dials++
	return own
}

func (t *turns) leave(owner limits.Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.owners[owner]
	own.dials--
	if own.dials == 0 {
		delete(t.owners, owner)
	}
}

// hold calls f while it holds a place. Waiters get one in the order of their arrival.
func hold(ctx context.Context, places *semaphore.Weighted, f func() error) error {
	if err := places.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait for a turn to connect: %w", err)
	}
	defer places.Release(1)
	return f()
}
