package simnet

import (
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Loopback is the host of a test's clients.
var Loopback = netip.MustParseAddr("127.0.0.1")

// networks maps each test that runs in virtual time to its *Network.
var networks sync.Map

// InVirtualTime runs a parallel test whose servers and clients use the network Of(t). Time passes
// only while all of them wait, so a busy machine causes no timeout and no election. Background
// work ends between two requests, so a test in which requests must outrun it needs real time.
func InVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	AloneInVirtualTime(t, test)
}

// AloneInVirtualTime is InVirtualTime for a test that sets variables of the process.
func AloneInVirtualTime(t *testing.T, test func(*testing.T)) {
	const day, delay = 24 * time.Hour, 100 * time.Microsecond
	start := time.Now().Truncate(day).Add(day)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start)) // Quotas and connections count time from the start of the process.
		networks.Store(t, New(1, delay, delay))
		t.Cleanup(func() {
			networks.Delete(t)
			time.Sleep(time.Hour) // Requests that were under way reach their timeouts.
		})
		test(t)
	})
}

// Of returns the network of a test in virtual time, and nil for a test in real time.
func Of(t testing.TB) *Network {
	value, _ := networks.Load(t)
	n, _ := value.(*Network)
	return n
}

// NewHost returns an address above Loopback that it has not returned before.
func (n *Network) NewHost() netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastHost = n.lastHost.Next()
	return n.lastHost
}
