// Package named reads the keys that give addresses in several networks.
package named

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/netw"
)

// maxNames bounds the names in one key. A name server keeps an encoded route for each of them.
const maxNames = 16

// A name becomes a label of metrics and of host names.
var namePattern = regexp.MustCompile(`^[A-Za-z][\w-]{0,31}$`)

// Addr is an address in the network that Name stands for.
type Addr struct {
	Name string // In lower case.
	Addr string // host:port
}

// Addrs reads namedAddresses and namedGroupAddresses: name=host:port, separated by semicolons.
func Addrs(text string) ([]Addr, error) {
	return parseNamed(text, func(addr string) (string, error) {
		host, port, err := splitAddr(addr)
		ip, _ := netip.ParseAddr(host)
		isWildcard := host == "" || port == 0 || ip.Unmap().IsUnspecified()
		if err == nil && isWildcard {
			err = fmt.Errorf("a client cannot connect to %q; give a specific host and port", addr)
		}
		return addr, err
	})
}

// Listeners reads namedListeners: name=port or name=host:port, separated by semicolons. The
// host of the first form is empty.
func Listeners(text string) ([]Addr, error) {
	return parseNamed(text, func(addr string) (string, error) {
		if !strings.Contains(addr, ":") {
			addr = ":" + addr
		}
		_, _, err := splitAddr(addr)
		return addr, err
	})
}

func parseNamed(text string, parseAddr func(string) (string, error)) ([]Addr, error) {
	var out []Addr
	for word := range strings.SplitSeq(text, ";") {
		if word = strings.TrimSpace(word); word == "" {
			continue
		}
		name, addr, ok := strings.Cut(word, "=")
		if name = strings.TrimSpace(name); !ok || !namePattern.MatchString(name) {
			return nil, fmt.Errorf("the listener %.80q does not begin with a name and =", word)
		}
		name = strings.ToLower(name)
		addr, err := parseAddr(strings.TrimSpace(addr))
		switch {
		case err != nil:
			return nil, err
		case slices.ContainsFunc(out, func(a Addr) bool { return a.Name == name }):
			return nil, fmt.Errorf("the listener name %s is given twice", name)
		case len(out) == maxNames:
			return nil, fmt.Errorf("there are more than %d names of listeners", maxNames)
		}
		out = append(out, Addr{name, addr})
	}
	return out, nil
}

// splitAddr reads host:port in its shortest spelling, so that equal addresses have equal texts. The
// host may be empty, and the port 0.
func splitAddr(addr string) (host string, port uint64, err error) {
	host, digits, err := net.SplitHostPort(addr)
	if err == nil {
		port, err = strconv.ParseUint(digits, 10, 16)
	}
	if err != nil || !netw.IsHost(host) || strings.Contains(host, "%") ||
		net.JoinHostPort(host, strconv.FormatUint(port, 10)) != addr {
		return "", 0, fmt.Errorf("%.80q is not host:port", addr)
	}
	return host, port, nil
}
