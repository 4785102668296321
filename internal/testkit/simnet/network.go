// Package simnet is a network in memory for tests in a testing/synctest bubble.
//
// It behaves as TCP does to a program. Bytes arrive in order after a delay, and a cut link holds
// them back until it is restored. A port without a listener refuses connections, whereas a host
// without power is silent. Buffers have no limit, so a write never waits.
//
// The package starts no goroutine, and nobody waits while holding its one lock.
package simnet

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

const (
	// localDelay is the delay inside a host, and to and from a direct endpoint.
	localDelay = 20 * time.Microsecond
	// maxRetransmitDelay bounds how long held bytes wait after their link has been restored.
	maxRetransmitDelay = 200 * time.Millisecond
	// aliveTimeout is the time after which TCP gives up a peer whose host has lost power.
	aliveTimeout = 30 * time.Second
)

// Network connects hosts, which are named by their IP addresses.
type Network struct {
	minDelay, maxDelay time.Duration

	mu        sync.Mutex // guards the fields below, and all endpoints, listeners and connections
	rng       *rand.Rand
	links     map[[2]netip.Addr]*link
	off       map[netip.Addr]bool
	floating  map[netip.Addr][]netip.Addr // The hosts that have each floating IP.
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{}
	lastHost  netip.Addr
	lastPort  uint16
	changed   chan struct{} // Each change closes and replaces it.
}

// link is one direction between two hosts.
type link struct {
	cuts     int // Overlapping faults each cut and restore the link.
	extra    time.Duration
	restored time.Time // Nothing arrives before this time.
}

// New returns a network in which a packet takes between minDelay and maxDelay.
func New(seed uint64, minDelay, maxDelay time.Duration) *Network {
	return &Network{
		minDelay: minDelay, maxDelay: maxDelay, rng: rand.New(rand.NewPCG(seed, 0)),
		links: map[[2]netip.Addr]*link{}, off: map[netip.Addr]bool{}, listeners: map[netip.AddrPort]*listener{},
		conns: map[*conn]struct{}{}, lastHost: Loopback, changed: make(chan struct{}),
		floating: map[netip.Addr][]netip.Addr{},
	}
}

// Cut holds back all packets from one host to another until Restore has been called as often.
func (n *Network) Cut(from, to netip.Addr) { n.change(func() { n.linkLocked(from, to).cuts++ }) }

// Restore undoes one Cut.
func (n *Network) Restore(from, to netip.Addr) {
	n.change(func() {
		l := n.linkLocked(from, to)
		l.cuts--
		l.restored = time.Now().Add(time.Duration(n.rng.Int64N(int64(maxRetransmitDelay))))
	})
}

// AddDelay adds d, which may be negative, to the delay from one host to another.
func (n *Network) AddDelay(from, to netip.Addr, d time.Duration) {
	n.change(func() { n.linkLocked(from, to).extra += d })
}

// Impaired reports whether a link from or to the host is cut or has an added delay.
func (n *Network) Impaired(host netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for ends, l := range n.links {
		touchesHost := ends[0] == host || ends[1] == host
		cutOrSlow := l.cuts > 0 || l.extra > 0
		if touchesHost && cutOrSlow {
			return true
		}
	}
	return false
}

// PowerOff makes a host silent until it gets a new endpoint. Call it before closing the host's
// endpoints, so that their peers do not learn of the end of their connections.
func (n *Network) PowerOff(host netip.Addr) { n.change(func() { n.off[host] = true }) }

// Float gives a floating IP to these hosts and takes it from all others. New connections to it
// reach the first. Unlike in a real network, those that exist go on.
func (n *Network) Float(ip netip.Addr, hosts ...netip.Addr) {
	n.change(func() { n.floating[ip] = hosts })
}

// change runs f under the lock, and then wakes everybody who waits.
func (n *Network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		notify(c.wake)
	}
	for _, l := range n.listeners {
		notify(l.wake)
	}
}

func (n *Network) linkLocked(from, to netip.Addr) *link {
	key := [2]netip.Addr{from, to}
	if n.links[key] == nil {
		n.links[key] = new(link)
	}
	return n.links[key]
}

func (n *Network) delayLocked(l *link, direct bool) time.Duration {
	if direct {
		return localDelay
	}
	return n.minDelay + time.Duration(n.rng.Int64N(int64(n.maxDelay-n.minDelay)+1)) + l.extra
}

func notify(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
