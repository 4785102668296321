package remoting

import (
	"container/list"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/invariant"
)

// maxHandshakeWait is how long a client may wait for its turn to shake hands.
const maxHandshakeWait = handshakeTimeout / 2

var errHandshakesBusy = errors.New("this new connection is dropped: too many clients wait for a TLS handshake")

// handshakeGate bounds the number of TLS handshakes that compute at once.
//
// The newest waiter goes first. Clients give up after about three seconds and then come again. If
// more of them wait than the server can answer in that time, the oldest has always given up, so the
// order of arrival would waste every handshake and the crowd would never shrink.
type handshakeGate struct {
	mu   sync.Mutex
	free int // Invariant: if free > 0, nobody waits.
	// waiting holds each *handshakeWaiter, oldest first.
	waiting list.List

	waits waitMeter
}

type handshakeWaiter struct {
	since    time.Time
	admitted chan struct{} // Closing it passes a place to the waiter.
}

func newHandshakeGate(places int) *handshakeGate { return &handshakeGate{free: places} }

// enter reports whether it has got a place within maxHandshakeWait. The caller must then call leave.
func (g *handshakeGate) enter() bool {
	g.mu.Lock()
	if g.free > 0 {
		if invariant.Enabled {
			invariant.Check(g.waiting.Len() == 0, "a handshake waits although a place is free")
		}
		g.free--
		g.mu.Unlock()
		return true
	}
	admitted := make(chan struct{})
	waiter := g.waiting.PushBack(&handshakeWaiter{time.Now(), admitted})
	g.mu.Unlock()

	timer := time.NewTimer(maxHandshakeWait)
	defer timer.Stop()
	select {
	case <-admitted:
		return true
	case <-timer.C:
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-admitted: // The place came just after the time was over.
		return true
	default:
		g.waiting.Remove(waiter)
		return false
	}
}

func (g *handshakeGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := g.waiting.Back()
	if newest == nil {
		g.free++
		return
	}
	g.waits.note(g.waiting.Front().Value.(*handshakeWaiter).since)
	close(g.waiting.Remove(newest).(*handshakeWaiter).admitted)
}

// shakingConn is a connection whose TLS handshake holds a place at a gate while it computes the answer to
// the client's hello. It holds none while it waits for the network.
type shakingConn struct {
	net.Conn
	gate       *handshakeGate // nil after that answer, and for a member of the cluster
	holdsPlace bool
}

func (c *shakingConn) Read(p []byte) (int, error) {
	if c.gate == nil {
		return c.Conn.Read(p)
	}
	c.release()
	n, err := c.Conn.Read(p)
	switch {
	case err != nil:
	case membership.MayBeOffered(p[:n]):
		c.gate = nil
	default:
		c.holdsPlace = c.gate.enter()
		if !c.holdsPlace {
			return 0, errHandshakesBusy
		}
	}
	return n, err
}

// Write sends the server's answer to the hello. The costly step is then done.
func (c *shakingConn) Write(p []byte) (int, error) {
	if c.gate != nil {
		c.finish()
	}
	return c.Conn.Write(p)
}

func (c *shakingConn) release() {
	if c.holdsPlace {
		c.holdsPlace = false
		c.gate.leave()
	}
}

// finish ends the use of the gate.
func (c *shakingConn) finish() {
	c.release()
	c.gate = nil
}
