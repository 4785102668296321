package upstream

import (
	"context"
	"fmt"
	"sync"

	"github.com/castor-mq/castor/internal/base/limits"
)

// maxDials bounds the connections that clients' links are opening to one master. If thousands shared the processors,
// as after a failover, each TLS handshake would time out and be repeated, and the proxy would serve nobody meanwhile.
// So few finish in time on a fraction of a processor, and still keep a whole one busy across a round trip of some
// milliseconds.
const maxDials = 16

// turns lets maxDials dials run at once. Only as many of one owner compete for that, so another owner does not wait
// behind the rest of its crowd.
type turns struct {
	running places

	mu sync.Mutex
	// Invariant: each of these has a dial that runs or waits.
	owners map[limits.Owner]*ownerTurns
}

type ownerTurns struct {
	competing places
	dials     int // It is guarded by turns.mu.
}

func newTurns() *turns {
	return &turns{running: make(places, maxDials), owners: map[limits.Owner]*ownerTurns{}}
}

// do calls open in its turn, unless ctx ends before.
func (t *turns) do(ctx context.Context, owner limits.Owner, open func() error) error {
	own := t.enter(owner)
	defer t.leave(owner)
	return own.competing.hold(ctx, func() error { return t.running.hold(ctx, open) })
}

func (t *turns) enter(owner limits.Owner) *ownerTurns {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.owners[owner]
	if own == nil {
		own = &ownerTurns{competing: make(places, maxDials)}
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

// places has an element for each place that is held. Waiters get one in the order of their arrival.
type places chan struct{}

// hold calls f while it holds a place.
func (p places) hold(ctx context.Context, f func() error) error {
	select {
	case p <- struct{}{}:
		defer func() { <-p }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for a turn to connect: %w", ctx.Err())
	}
}
