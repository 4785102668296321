// Package netw is the seam between the servers and the network. Production code leaves the Network
// nil and uses the machine's TCP. A simulation passes one in memory.
package netw

import (
	"context"
	"net"
	"net/netip"
	"regexp"
	"strings"
)

// Network replaces the machine's TCP for one process. Its addresses are of type *net.TCPAddr, and
// its connections implement remoting.TryWriter. They carry neither TLS nor PROXY headers, so they
// never prove membership of the cluster.
type Network interface {
	// Listen binds host:port.
	Listen(addr string) (net.Listener, error)
	// Dial connects to host:port. The error matches syscall.ECONNREFUSED if nobody listens there.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Listen binds addr in n, or in the machine's network if n is nil; see also AllowFloating.
func Listen(n Network, addr string) (net.Listener, error) {
	if n != nil {
		return n.Listen(addr)
	}
	ln, err := net.Listen("tcp", addr)
	if err == nil {
		AllowFloating(ln.(*net.TCPListener))
	}
	return ln, err
}

// Dial connects to addr in n, or in the machine's network if n is nil.
func Dial(ctx context.Context, n Network, addr string) (net.Conn, error) {
	if n != nil {
		return n.Dial(ctx, addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

var hostNamePattern = regexp.MustCompile(`^[\w.-]{0,249}$`)

// IsHost reports whether host is empty, or has the syntax of a host name or an IP address.
func IsHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || hostNamePattern.MatchString(host)
}

// IsLoopback reports whether a host in lower case leads every machine to itself. That includes the
// unspecified address.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host == "localhost"
	}
	return ip.IsLoopback() || ip.IsUnspecified()
}

// SameHost reports whether two hosts are spelled alike, apart from case and the brackets of an IPv6
// address.
func SameHost(a, b string) bool {
	return strings.EqualFold(strings.Trim(a, "[]"), strings.Trim(b, "[]"))
}
