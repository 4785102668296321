package conf

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/castor-mq/castor/internal/base/netw"
)

// localAddress returns the address under which others most likely reach this machine: the one of the default route. Java's
// NetworkUtil takes the last interface listed, which is often a container bridge.
func localAddress() string {
	// Opening a UDP socket sends nothing: the kernel only chooses a route. The addresses are of the documentation ranges.
	for _, probe := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} {
		conn, err := net.Dial("udp", probe)
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		_ = conn.Close()
		if !ip.IsUnspecified() && !ip.IsLoopback() {
			return ip.String()
		}
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return "127.0.0.1"
	}
	for _, addr := range addrs {
		if n, ok := addr.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

// stripBrackets removes the brackets around an IPv6 address, as net.JoinHostPort expects.
func stripBrackets(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

// checkHost checks the syntax of a host that is given to other processes. It may be empty.
func checkHost(key, host string) error {
	if _, err := netip.ParseAddr(stripBrackets(host)); err != nil && !netw.IsHost(host) {
		return fmt.Errorf("%s=%s: want a host name or IP address without a port", key, quoteOdd(host))
	}
	return nil
}

// checkAddr accepts one host:port, or the empty string.
func checkAddr(text string) error {
	addrs, err := Addrs(text)
	if err != nil || text == "" {
		return err
	}
	host, _, err := net.SplitHostPort(text)
	if err != nil || len(addrs) != 1 || addrs[0] != text {
		return fmt.Errorf("%q is not one host:port", text)
	}
	return checkHost("host", host)
}
