package remoting

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
)

const (
	// handOffTimeout limits the wait for outstanding replies. Clients give up after three seconds.
	handOffTimeout = 3 * time.Second
	// openingTimeout limits the wait for the first request of connections that were just accepted.
	openingTimeout = 100 * time.Millisecond
	// handshakeWait replaces it while a TLS handshake is under way.
	handshakeWait = time.Second
	handOffPoll   = 2 * time.Millisecond
)

var errNotMovable = errors.New("the client connection cannot be passed to another process")

// frozenInput collects the input of a connection that is being handed off.
type frozenInput struct {
	pending []byte
	dropped bool // pending is incomplete
	closed  bool // the reader has ended
}

func (f *frozenInput) add(p []byte, maxHeld int) error {
	if len(f.pending)+len(p) > maxHeld {
		f.dropped = true
		return errFlood
	}
	f.pending = append(f.pending, p...)
	return nil
}

// HandOff gives the listener and the open connections to the port keeper, if there is one. Each
// connection moves when its outstanding requests are answered, so release long polls first. A TLS
// connection is dismissed instead, so that its client connects again. HandOff does nothing on a nil
// server.
func (s *Server) HandOff() {
	if s == nil || s.keeper == nil || !s.keeper.Kept() {
		return
	}
	s.handingOff.Store(true)
	_ = s.ln.Close()
	ctx, cancel := context.WithTimeout(context.Background(), handOffTimeout)
	defer cancel()
	g := lifecycle.New(context.Background())
	seen := map[*Conn]bool{}
	var moved atomic.Int64
	moveAll := func() {
		for _, c := range s.Conns() {
			if seen[c] {
				continue
			}
			seen[c] = true
			g.Go("hand off", func(context.Context) error {
				if c.Secure {
					s.retire(ctx, c)
				} else if c.handOff(ctx) == nil {
					moved.Add(1)
				}
				return nil
			})
		}
	}
	moveAll()
	deadline := time.Now().Add(openingTimeout)
	opening, stop := context.WithTimeout(ctx, handshakeWait)
	defer stop()
	pollUntil(opening, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		allOpened := len(s.opening) == 0 && s.acceptEnded.Load()
		// A client in a TLS handshake has a request waiting, which would fail if the wait ended.
		mayGiveUp := time.Now().After(deadline) && len(s.shaking) == 0
		return allOpened || mayGiveUp
	})
	moveAll()
	_ = g.Stop() // The goroutines return no errors.
	s.log.Info("handed the port to the port keeper, a process that relays this broker's clients to another replica",
		zap.Stringer("address", s.Addr()), zap.Int("connections", len(seen)), zap.Int64("moved", moved.Load()))
}

// pollUntil reports whether done became true before ctx ended.
func pollUntil(ctx context.Context, done func() bool) bool {
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(handOffPoll):
		}
	}
	return true
}

// handOff stops serving requests, waits for the outstanding replies and passes the socket on.
func (c *Conn) handOff(ctx context.Context) error {
	c.reading.Lock()
	input := &frozenInput{pending: c.in}
	c.frozen = input
	c.in = nil
	c.settleInput()
	requests := c.requests.Load()
	heartbeat := c.heartbeat
	c.reading.Unlock()
	if !pollUntil(ctx, func() bool { return c.sealOutput(requests) }) {
		return ctx.Err()
	}
	socket, err := c.detach()
	if err != nil {
		c.Close()
		return err
	}
	defer func() { _ = socket.Close() }()
	inRefusedFrame := false
	ended := pollUntil(ctx, func() bool {
		c.reading.Lock()
		defer c.reading.Unlock()
		inRefusedFrame = c.skip > 0
		return input.closed
	})
	if !ended || input.dropped || inRefusedFrame {
		return errNotMovable
	}
	return c.keeper.Pass(&handoff.Conn{TCPConn: socket, State: handoff.State{
		Started: true, Peer: c.addr.(*net.TCPAddr).AddrPort(), Relayed: c.relayed, IsDirect: !c.mayRepresent,
		Heartbeat: heartbeat, Pending: input.pending,
	}})
}

// sealOutput reports whether all requests are answered and sent. If so, nothing more is written.
func (c *Conn) sealOutput(requests int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	owesOutput := c.replies < requests || c.sending || c.out != nil
	if !c.closed && owesOutput {
		return false
	}
	c.sending = true
	return true
}

// detach ends the reader without shutting the socket down, and returns a duplicate of the socket.
func (c *Conn) detach() (*net.TCPConn, error) {
	file, err := c.duplicate()
	if err != nil {
		return nil, err
	}
	if p, ok := c.tr.(*polled); ok {
		p.detach()
	} else {
		c.tr.close()
	}
	c.endWaits()
	defer func() { _ = file.Close() }()
	nc, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return nc.(*net.TCPConn), nil
}

// duplicate returns another descriptor of an unencrypted connection's socket.
func (c *Conn) duplicate() (*os.File, error) { return duplicateSocket(c.tr) }

func duplicateSocket(t transport) (socket *os.File, err error) {
	err = errNotMovable
	dup := func(fd uintptr) { socket, err = duplicateDescriptor(fd) }
	switch tr := t.(type) {
	case *polled:
		tr.gate.RLock()
		if !tr.shut {
			dup(uintptr(tr.fd))
		}
		tr.gate.RUnlock()
	case *stream:
		if tr.raw != nil {
			_ = tr.raw.Control(dup) // On failure err stays set.
		}
	}
	return socket, err
}

// duplicateDescriptor returns another descriptor of a socket, which the caller keeps open meanwhile.
func duplicateDescriptor(fd uintptr) (*os.File, error) {
	duplicate, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(duplicate), "connection"), nil
}

// duplicateUnderTLS returns another descriptor of an encrypted connection's socket.
func (c *Conn) duplicateUnderTLS() (*os.File, error) {
	if tr, ok := c.tr.(interface{ socket() net.Conn }); ok {
		if tcp, ok := tr.socket().(*net.TCPConn); ok {
			return duplicateSocket(newStream(tcp, tcp))
		}
	}
	return nil, errNotMovable
}

// adopt serves a connection that the port keeper has passed to this process.
func (s *Server) adopt(nc *net.TCPConn, state *handoff.State) {
	if s.cfg.Mode == TLSEnforcing {
		s.abandon(nc)
		return
	}
	s.tune(nc)
	s.servePolled(nc, state)
}

// replay serves the heartbeat and the pending requests of an adopted connection.
func (c *Conn) replay(state *handoff.State) error {
	if len(state.Heartbeat) > 0 {
		r := new(Request)
		if err := r.Parse(state.Heartbeat); err != nil {
			return err
		}
		r.Flag |= flagOneway
		c.reading.Lock()
		c.dispatch(r, state.Heartbeat)
		c.reading.Unlock()
		c.handler.BurstEnd()
	}
	return c.onData(state.Pending)
}
