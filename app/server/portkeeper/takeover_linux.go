package portkeeper

import (
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// socketPrefix starts the name of a takeover socket: PREFIX/ip:port/random. Abstract sockets
	// have the scope of the port, a network namespace. The random part keeps other users from
	// occupying the name.
	socketPrefix = "@castor-portkeeper/"
	// bindTimeout limits the wait for a keeper that is just starting or ending.
	bindTimeout = time.Second
	bindRetry   = 20 * time.Millisecond
	// takeoverTimeout limits the wait for a keeper's answer.
	takeoverTimeout = 3 * time.Second
)

func listenForTakeover(addr net.Addr) (*net.UnixListener, error) {
	return net.ListenUnix("unix", &net.UnixAddr{Name: socketPrefix + addr.String() + "/" + rand.Text()[:16]})
}

// bindOrTakeOver returns a listener for addr. After a takeover it also returns the channel on which
// the keeper's connections follow.
func bindOrTakeOver(addr string) (*net.TCPListener, *channel, error) {
	want, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	for deadline := time.Now().Add(bindTimeout); ; time.Sleep(bindRetry) {
		ln, err := net.ListenTCP("tcp", want)
		if !errors.Is(err, unix.EADDRINUSE) || time.Now().After(deadline) {
			return ln, nil, err
		}
		for name := range takeoverSockets(want) {
			ln, ch, err := takeOver(name)
			if err != nil {
				continue
			}
			got := ln.Addr().(*net.TCPAddr).IP
			bothWildcards := isWildcard(got) && isWildcard(want.IP)
			if got.Equal(want.IP) || bothWildcards {
				return ln, ch, nil
			}
			_, _ = ln.Close(), ch.Close() // bindAddress has changed, so the port is bound anew.
		}
	}
}

func isWildcard(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }

// takeoverSockets returns the socket names of the keepers whose address conflicts with want.
func takeoverSockets(want *net.TCPAddr) map[string]bool {
	table, _ := os.ReadFile("/proc/net/unix") // Without it, the caller reports the address as in use.
	names := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), " "+socketPrefix)
		text, _, _ := strings.Cut(name, "/")
		held, err := netip.ParseAddrPort(text)
		if err != nil || int(held.Port()) != want.Port {
			continue
		}
		if ip := net.IP(held.Addr().AsSlice()); ip.Equal(want.IP) || isWildcard(ip) || isWildcard(want.IP) {
			names[socketPrefix+name] = true
		}
	}
	return names
}

func takeOver(name string) (ln *net.TCPListener, _ *channel, err error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			_ = conn.Close()
		}
	}()
	ch := &channel{UnixConn: conn}
	if !ch.sameUser() {
		return nil, nil, os.ErrPermission
	}
	_ = ch.SetReadDeadline(time.Now().Add(takeoverTimeout))
	m, err := ch.receive()
	if err != nil {
		return nil, nil, err
	}
	defer m.close()
	_ = ch.SetReadDeadline(time.Time{})
	ln, err = m.listener()
	return ln, ch, err
}
