package daemon

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
)

// localBroker tells the proxy of local mode where its broker listens. Users set brokerIP1 to an address
// for outside clients, which often cannot be reached from the broker's own host or container.
type localBroker struct {
	running atomic.Pointer[runningBroker]
}

type runningBroker struct {
	advertised func() string // It follows changes of brokerIP1 and listenPort.
	bind       string
	port       string
}

// set names the broker, which must have bound the port that it advertises now.
func (l *localBroker) set(advertised func() string, bindAddress string) {
	_, port, _ := net.SplitHostPort(advertised())
	l.running.Store(&runningBroker{advertised: advertised, bind: strings.Trim(bindAddress, "[]"), port: port})
}

// redirect implements proxy.Options.Redirect. It keeps an address on which the broker listens, because
// access rules may name the source address that results from it.
func (l *localBroker) redirect(addr string) string {
	b := l.running.Load()
	if b == nil || addr != b.advertised() {
		return addr
	}
	bound, err := netip.ParseAddr(b.bind)
	isWildcard := err == nil && bound.IsUnspecified()
	if b.bind != "" && !isWildcard {
		return net.JoinHostPort(b.bind, b.port)
	}
	if host, _, _ := net.SplitHostPort(addr); isOwnHost(host) {
		return net.JoinHostPort(host, b.port)
	}
	return net.JoinHostPort("127.0.0.1", b.port)
}

// isOwnHost reports whether a name or an IP address belongs to an interface of this machine.
func isOwnHost(host string) bool {
	// After an error, the caller uses the loopback address.
	ips, _ := net.LookupIP(host)
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(own, func(addr net.Addr) bool {
		network, ok := addr.(*net.IPNet)
		return ok && slices.ContainsFunc(ips, network.IP.Equal)
	})
}
