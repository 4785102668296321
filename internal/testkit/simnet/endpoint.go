package simnet

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// firstEphemeralPort begins the range of the ports that the network chooses.
const firstEphemeralPort = 32768

// Endpoint is the network as one process sees it. It implements netw.Network.
type Endpoint struct {
	n      *Network
	host   netip.Addr
	direct bool
	pauses int
	closed bool
}

// Endpoint returns the endpoint of a new process, and powers its host on.
func (n *Network) Endpoint(host netip.Addr) *Endpoint {
	n.change(func() { delete(n.off, host) })
	return &Endpoint{n: n, host: host}
}

// DirectEndpoint returns an endpoint whose packets have almost no delay, for a test's own use.
func (n *Network) DirectEndpoint(host netip.Addr) *Endpoint {
	e := n.Endpoint(host)
	e.direct = true
	return e
}

// Pause keeps the process from receiving, and holds back what it sends, until Resume has been
// called as often. Its ports still take connections.
func (e *Endpoint) Pause() { e.n.change(func() { e.pauses++ }) }

// Resume undoes one Pause.
func (e *Endpoint) Resume() {
	e.n.change(func() {
		e.pauses--
		if e.pauses > 0 {
			return
		}
		for c := range e.n.conns {
			if c.owner == e {
				c.releaseLocked()
			}
		}
	})
}

// Close ends the process's listeners and connections, as the kernel does when it dies.
func (e *Endpoint) Close() {
	e.n.change(func() {
		e.closed = true
		e.pauses = 0
		for _, l := range e.n.listeners {
			if l.owner == e {
				l.closeLocked()
			}
		}
		for c := range e.n.conns {
			if c.owner == e {
				c.unsent = nil
				c.closeLocked()
			}
		}
	})
}

// InterfaceAddrs replaces net.InterfaceAddrs with the host's own address and its floating IPs.
func (e *Endpoint) InterfaceAddrs() ([]net.Addr, error) {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	addrs := []net.Addr{&net.IPNet{IP: e.host.AsSlice()}}
	for ip, hosts := range e.n.floating {
		if slices.Contains(hosts, e.host) {
			addrs = append(addrs, &net.IPNet{IP: ip.AsSlice()})
		}
	}
	return addrs, nil
}

// Listen binds the port of addr on the endpoint's host. Port 0 takes a free one.
func (e *Endpoint) Listen(addr string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	at, err := netip.ParseAddrPort(net.JoinHostPort(e.host.String(), port))
	if err != nil {
		return nil, err
	}
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	if at.Port() == 0 {
		at = e.ephemeralLocked()
	}
	switch {
	case e.closed:
		return nil, net.ErrClosed
	case e.n.listeners[at] != nil:
		return nil, syscall.EADDRINUSE
	}
	l := &listener{owner: e, addr: at, wake: make(chan struct{}, 1)}
	e.n.listeners[at] = l
	return l, nil
}

func (e *Endpoint) ephemeralLocked() netip.AddrPort {
	e.n.lastPort++
	return netip.AddrPortFrom(e.host, e.n.lastPort|firstEphemeralPort)
}

// Dial connects to addr. It takes one round trip once both directions carry packets.
func (e *Endpoint) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	for travelled := false; ; {
		e.n.mu.Lock()
		if hosts := e.n.floating[to.Addr()]; len(hosts) > 0 {
			to = netip.AddrPortFrom(hosts[0], to.Port())
		}
		out := e.n.linkLocked(e.host, to.Addr())
		back := e.n.linkLocked(to.Addr(), e.host)
		direct := e.direct || e.host == to.Addr()
		changed := e.n.changed
		var arrival <-chan time.Time
		switch {
		case e.closed:
			e.n.mu.Unlock()
			return nil, net.ErrClosed
		case e.pauses > 0 || e.n.off[to.Addr()] || out.cuts > 0 || back.cuts > 0:
		case travelled:
			defer e.n.mu.Unlock()
			return e.connectLocked(to, direct)
		default:
			arrival = time.After(e.n.delayLocked(out, direct) + e.n.delayLocked(back, direct))
			changed = nil
		}
		e.n.mu.Unlock()
		select {
		case <-arrival:
			travelled = true
		case <-changed:
			travelled = false
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (e *Endpoint) connectLocked(to netip.AddrPort, direct bool) (net.Conn, error) {
	l := e.n.listeners[to]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	from := e.ephemeralLocked()
	client := newConnLocked(e, from, to, direct)
	server := newConnLocked(l.owner, to, from, direct)
	client.peer, server.peer = server, client
	l.backlog = append(l.backlog, server)
	notify(l.wake)
	return client, nil
}

// listener is a bound port. One goroutine at a time may accept on it.
type listener struct {
	owner   *Endpoint
	addr    netip.AddrPort
	backlog []*conn
	closed  bool
	wake    chan struct{}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	mu := &l.owner.n.mu
	mu.Lock()
	defer mu.Unlock()
	for !l.closed {
		if len(l.backlog) > 0 && l.owner.pauses == 0 {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		mu.Unlock()
		<-l.wake
		mu.Lock()
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.owner.n.mu.Lock()
	defer l.owner.n.mu.Unlock()
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	if l.closed {
		return
	}
	l.closed = true
	delete(l.owner.n.listeners, l.addr)
	for _, c := range l.backlog {
		c.closeLocked()
	}
	notify(l.wake)
}
