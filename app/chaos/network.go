package chaos

import (
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// network relays the connections between servers so that they can be cut or delayed. It listens on
// a separate loopback address for each process, which itself is at serverHost. As with TCP,
// bytes that a cut has held back arrive when the link opens again.
type network struct {
	serverHost string
	listeners  []net.Listener
	wg         sync.WaitGroup

	mu        sync.Mutex
	pids      map[string]int
	cuts      map[link]bool
	latencies map[link]latency
	conns     map[net.Conn]bool
	changed   chan struct{} // Closed and replaced by update.
	closed    bool
}

// link is one direction between two named processes. The name of any other process is empty.
type link struct{ from, to string }

// latency delays a random one in oneIn reads, and the bytes behind it.
type latency struct {
	delay time.Duration
	oneIn int
}

func newNetwork(serverHost string) *network {
	return &network{
		serverHost: serverHost,
		pids:       map[string]int{}, cuts: map[link]bool{}, latencies: map[link]latency{},
		conns: map[net.Conn]bool{}, changed: make(chan struct{}),
	}
}

// listen relays the connections for host:port to the named process.
func (n *network) listen(to, host, port string) error {
	ln, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	n.listeners = append(n.listeners, ln)
	n.wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() { n.relay(c, to, net.JoinHostPort(n.serverHost, port)) })
		}
	})
	return nil
}

func (n *network) relay(client net.Conn, to, addr string) {
	defer client.Close() //nolint:errcheck // The peer sees the close.
	if !n.track(client) {
		return
	}
	defer n.untrack(client)
	from := n.owner(client.RemoteAddr(), client.LocalAddr())
	if !n.waitOpen(link{from, to}) {
		return
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		_ = client.(*net.TCPConn).SetLinger(0) // A refused connection becomes a reset.
		return
	}
	defer server.Close() //nolint:errcheck // The peer sees the close.
	if !n.track(server) {
		return
	}
	defer n.untrack(server)
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.copy(client, server, link{to, from})
		_ = client.Close()
	}()
	n.copy(server, client, link{from, to})
	_ = server.Close()
	<-done
}

func (n *network) copy(dst, src net.Conn, l link) {
	buf := make([]byte, 64<<10)
	for {
		k, err := src.Read(buf)
		if !n.waitOpen(l) {
			return
		}
		if _, werr := dst.Write(buf[:k]); err != nil || werr != nil {
			return
		}
	}
}

func (n *network) track(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns[c] = true
	return !n.closed
}

func (n *network) untrack(c net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

// waitOpen waits out a link's cut and latency. It returns false if the network is closed.
func (n *network) waitOpen(l link) bool {
	for {
		n.mu.Lock()
		cut, extra, changed, closed := n.cuts[l], n.latencies[l], n.changed, n.closed
		n.mu.Unlock()
		switch {
		case closed:
			return false
		case !cut:
			if extra.delay > 0 && rand.IntN(extra.oneIn) == 0 {
				time.Sleep(extra.delay)
			}
			return true
		}
		<-changed
	}
}

// update runs f under the lock and wakes the callers of waitOpen.
func (n *network) update(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *network) cut(links ...link) {
	n.update(func() {
		for _, l := range links {
			n.cuts[l] = true
		}
	})
}

func (n *network) setLatency(extra latency, links ...link) {
	n.update(func() {
		for _, l := range links {
			n.latencies[l] = extra
		}
	})
}

// reset aborts all connections.
func (n *network) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		_ = c.Close()
	}
}

// heal removes all cuts and latencies.
func (n *network) heal() error {
	n.update(func() {
		clear(n.cuts)
		clear(n.latencies)
	})
	return nil
}

func (n *network) close() {
	n.update(func() { n.closed = true })
	for _, ln := range n.listeners {
		_ = ln.Close()
	}
	n.reset()
	n.wg.Wait()
}

func (n *network) setPID(name string, pid int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pids[name] = pid
}

// owner returns the name of the process that opened a connection, which it looks up in /proc.
func (n *network) owner(from, to net.Addr) string {
	inode, err := socketInode(from, to)
	if err != nil {
		return ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, pid := range n.pids {
		if hasSocket(pid, inode) {
			return name
		}
	}
	return ""
}
