package remoting

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

// revocationDelay lets a replica apply the end of its own user, and choose another, before it loses its link.
const revocationDelay = 10 * time.Second

// userLinks holds the connections of servers that were let in for a user, or because none was needed. They
// carry no signatures, so nothing else would notice that their reason has ended.
type userLinks struct {
	mu    sync.Mutex
	conns []*userLink
}

type userLink struct {
	tcp   *net.TCPConn
	user  string    // It is empty if the connection has proved none.
	since time.Time // When the reason was first seen to have ended. It is zero while that lasts.
}

func (a *userLinks) add(tcp *net.TCPConn, user string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conns = append(a.conns, &userLink{tcp: tcp, user: user})
}

// take empties the list, and returns the connections that are still open.
func (a *userLinks) take() []*userLink {
	a.mu.Lock()
	conns := a.conns
	a.conns = nil
	a.mu.Unlock()
	return slices.DeleteFunc(conns, func(c *userLink) bool {
		raw, err := c.tcp.SyscallConn()
		return err != nil || raw.Control(func(uintptr) {}) != nil
	})
}

func (a *userLinks) putBack(conns []*userLink) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conns = append(conns, a.conns...)
}

// EndRevoked ends the connections whose user no longer proves membership, and those without a user that now
// need one. A broker calls it every second, after UseUsers.
func (t *TLS) EndRevoked(now time.Time) {
	users := t.cluster.users.Load()
	t.cluster.links.putBack(slices.DeleteFunc(t.cluster.links.take(), func(c *userLink) bool {
		isWelcome := len((*users).Passwords(c.user)) > 0
		if c.user == "" {
			isWelcome = !t.RequiresUser(remoteIP(c.tcp))
		}
		switch {
		case isWelcome:
			c.since = time.Time{}
		case c.since.IsZero():
			c.since = now
		case now.Sub(c.since) >= revocationDelay:
			t.log.Warn("a server's connection is closed, because it has no super user",
				zap.Stringer("peer", c.tcp.RemoteAddr()), zap.String("user", c.user))
			_ = c.tcp.Close()
			return true
		}
		return false
	}))
}

func remoteIP(tcp *net.TCPConn) netip.Addr {
	return tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
}
