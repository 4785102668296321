package portkeeper

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/panics"
)

// acceptRetry is the pause after a failed accept, usually for lack of descriptors.
const acceptRetry = 20 * time.Millisecond

// port is one listener in the keeper, with its connections.
type port struct {
	keeper    *keeper
	ln        *net.TCPListener
	takeover  *net.UnixListener
	ctx       context.Context // ends with the keeper's, or with a takeover
	stop      context.CancelFunc
	successor atomic.Pointer[channel] // the broker that took the port over; set before ctx ends
	accepting sync.Once
	accepted  chan struct{} // closed when accept has returned or cannot start

	mu     sync.Mutex
	closed bool
	relays sync.WaitGroup
}

// newPort fails if no broker could take the port over, so that a keeper never blocks a restart.
func newPort(k *keeper, m *message) (*port, error) {
	ln, err := m.listener()
	if err != nil {
		return nil, err
	}
	takeover, err := listenForTakeover(ln.Addr())
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	p := &port{keeper: k, ln: ln, takeover: takeover, accepted: make(chan struct{})}
	p.ctx, p.stop = context.WithCancel(k.ctx)
	return p, nil
}

// run holds the port until a takeover or the keeper's end, then waits for the relays.
func (p *port) run() {
	context.AfterFunc(p.ctx, func() { _ = p.takeover.Close() })
	if ch := p.awaitSuccessor(); ch != nil {
		p.successor.Store(ch)
		defer func() { _ = ch.Close() }()
	}
	p.stop()
	_ = p.ln.Close()
	p.accepting.Do(func() { close(p.accepted) })
	<-p.accepted
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.relays.Wait()
}

// awaitSuccessor returns the channel of the broker that received the listener, or nil at the end.
func (p *port) awaitSuccessor() *channel {
	for p.ctx.Err() == nil {
		conn, err := p.takeover.AcceptUnix()
		if err != nil {
			clock.Pause(p.ctx, acceptRetry)
			continue
		}
		ch := &channel{UnixConn: conn}
		if ch.sameUser() && p.keeper.brokerGone.Load() && ch.send(&message{Kind: kindListener}, p.ln) == nil {
			return ch
		}
		_ = ch.Close()
	}
	return nil
}

func (p *port) accept() {
	defer close(p.accepted)
	for p.ctx.Err() == nil {
		if nc, err := p.ln.AcceptTCP(); err == nil {
			p.serve(&handoff.Conn{TCPConn: nc})
		} else {
			clock.Pause(p.ctx, acceptRetry)
		}
	}
}

// serve relays a connection in the background, and passes it to the successor after a takeover.
func (p *port) serve(c *handoff.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.keeper.replicas == nil {
		_ = c.Close()
		return
	}
	p.relays.Go(func() {
		defer func() { _ = c.Close() }()
		intact := false // It stays so after a panic.
		_ = panics.Contain(nil, func() { intact = relay(p.ctx, c, p.keeper.replicas, p.keeper.ending.Done()) })
		if !intact {
			return
		}
		if next := p.successor.Load(); next == nil || next.send(&message{Kind: kindConn, State: c.State}, c) != nil {
			failPolls(c.TCPConn, pollsIn(c.Pending))
		}
	})
}
