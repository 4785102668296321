package simnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// packet is one write, or the end of the stream if err is set.
type packet struct {
	arrives time.Time
	data    []byte
	err     error
}

// conn is one end of a connection. One goroutine at a time may read it.
type conn struct {
	owner         *Endpoint
	peer          *conn
	local, remote netip.AddrPort
	in, out       *link
	direct        bool

	inbox    []packet
	unsent   []packet  // These were written while the owner was paused.
	orphaned time.Time // This is when the peer's host lost power, or zero.
	probed   bool      // Something was written after that.
	deadline time.Time
	closed   bool
	wake     chan struct{}
}

func newConnLocked(owner *Endpoint, local, remote netip.AddrPort, direct bool) *conn {
	n := owner.n
	c := &conn{
		owner: owner, local: local, remote: remote, direct: direct, wake: make(chan struct{}, 1),
		in: n.linkLocked(remote.Addr(), local.Addr()), out: n.linkLocked(local.Addr(), remote.Addr()),
	}
	n.conns[c] = struct{}{}
	return c
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Read(p []byte) (int, error) {
	mu := &c.owner.n.mu
	for {
		mu.Lock()
		n, retry, err := c.readLocked(p, time.Now())
		mu.Unlock()
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		if retry.IsZero() {
			<-c.wake
			continue
		}
		timer := time.NewTimer(time.Until(retry))
		select {
		case <-c.wake:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// readLocked copies what has arrived. Otherwise it returns when to look again, or zero to wait for
// a change.
func (c *conn) readLocked(p []byte, now time.Time) (n int, retry time.Time, err error) {
	if c.closed {
		return 0, retry, net.ErrClosed
	}
	if c.owner.pauses > 0 {
		return 0, retry, nil
	}
	for len(c.inbox) > 0 && c.in.cuts == 0 && n < len(p) {
		next := &c.inbox[0]
		if at := later(next.arrives, c.in.restored); at.After(now) {
			retry = at
			break
		}
		if next.err != nil {
			err = next.err
			break
		}
		copied := copy(p[n:], next.data)
		n += copied
		next.data = next.data[copied:]
		if len(next.data) == 0 {
			c.inbox = c.inbox[1:]
		}
	}
	switch {
	case n > 0:
		return n, retry, nil
	case err != nil:
		return 0, retry, err
	case !c.deadline.IsZero() && !now.Before(c.deadline):
		return 0, retry, os.ErrDeadlineExceeded
	case c.orphaned.IsZero():
		return 0, earlier(retry, c.deadline), nil
	case c.probed && !c.owner.n.off[c.remote.Addr()] && c.in.cuts == 0 && c.out.cuts == 0:
		return 0, retry, syscall.ECONNRESET
	case now.Sub(c.orphaned) >= aliveTimeout:
		return 0, retry, syscall.ETIMEDOUT
	}
	return 0, earlier(earlier(retry, c.deadline), c.orphaned.Add(aliveTimeout)), nil
}

func (c *conn) Write(p []byte) (int, error) {
	c.owner.n.mu.Lock()
	defer c.owner.n.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	c.unsent = append(c.unsent, packet{data: bytes.Clone(p)})
	if c.owner.pauses == 0 {
		c.releaseLocked()
	}
	return len(p), nil
}

// TryWrite implements remoting.TryWriter.
func (c *conn) TryWrite(p []byte) (int, error) { return c.Write(p) }

// releaseLocked sends the unsent packets.
func (c *conn) releaseLocked() {
	n := c.owner.n
	for _, p := range c.unsent {
		if !c.orphaned.IsZero() {
			c.probed = true
			notify(c.wake)
		} else if !c.peer.closed {
			p.arrives = time.Now().Add(n.delayLocked(c.out, c.direct))
			c.peer.inbox = append(c.peer.inbox, p)
			if len(c.peer.inbox) == 1 {
				notify(c.peer.wake)
			}
		}
	}
	c.unsent = c.unsent[:0]
	if c.closed {
		delete(n.conns, c)
	}
}

func (c *conn) Close() error {
	c.owner.n.mu.Lock()
	defer c.owner.n.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	c.closed = true
	c.inbox = nil
	notify(c.wake)
	if !c.owner.n.off[c.local.Addr()] {
		c.unsent = append(c.unsent, packet{err: io.EOF})
	} else {
		c.peer.orphaned = time.Now()
		if c.out.cuts > 0 || c.out.extra > 0 { // Nobody retransmits what a bad link holds back.
			c.peer.inbox = nil
		}
		notify(c.peer.wake)
	}
	if c.owner.pauses == 0 {
		c.releaseLocked()
	}
}

func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

func (c *conn) SetReadDeadline(t time.Time) error {
	c.owner.n.mu.Lock()
	defer c.owner.n.mu.Unlock()
	c.deadline = t
	notify(c.wake)
	return nil
}

// SetWriteDeadline does nothing, because a write never waits.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// earlier treats the zero time as never.
func earlier(a, b time.Time) time.Time {
	bComesFirst := !b.IsZero() && b.Before(a)
	if a.IsZero() || bComesFirst {
		return b
	}
	return a
}
