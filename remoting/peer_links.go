package remoting

import (
	"crypto"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/auth/membership"
)

// revocationDelay lets a replica apply the end of its own user, and choose another, before it loses its link.
const revocationDelay = 10 * time.Second

// userLinks holds the connections of servers that were let in for a user, or because none was needed. They
// carry no signatures, so nothing else would notice that their reason has ended.
type userLinks struct {
	mu    sync.Mutex
	conns []*userLink
	// pruneAt is the number of connections at which add next drops those that are closed.
	pruneAt int
}

type userLink struct {
	tcp    *net.TCPConn
	user   string           // It is empty if the connection has proved none.
	since  time.Time        // When the reason was first seen to have ended. It is zero while that lasts.
	secret crypto.PublicKey // It is that of the cluster secret that was proved, or nil.
}

func (a *userLinks) add(link *userLink) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.conns) >= a.pruneAt {
		a.conns = slices.DeleteFunc(a.conns, (*userLink).isClosed)
		a.pruneAt = 2 * len(a.conns)
	}
	a.conns = append(a.conns, link)
}

func (c *userLink) isClosed() bool {
	raw, err := c.tcp.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// take empties the list, and returns the connections that are still open.
func (a *userLinks) take() []*userLink {
	a.mu.Lock()
	conns := a.conns
	a.conns = nil
	a.mu.Unlock()
	return slices.DeleteFunc(conns, (*userLink).isClosed)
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

// addSecretLink remembers the cluster secret that a member has proved, if it has used one.
func (t *TLS) addSecretLink(tcp *net.TCPConn, tc *tls.Conn) {
	secret := membership.ProvedSecret(tc.ConnectionState())
	if secret == nil {
		return
	}
	t.cluster.secretLinks.add(&userLink{tcp: tcp, secret: secret})
	if !t.members().Accepts(secret) { // It was removed during the handshake.
		_ = tcp.Close()
	}
}

// endLinksOfRemovedSecrets closes the connections whose secret has left the file, because it may have leaked. The
// other servers connect again with the new one.
func (t *TLS) endLinksOfRemovedSecrets() {
	links := &t.cluster.secretLinks
	links.putBack(slices.DeleteFunc(links.take(), func(c *userLink) bool {
		isRemoved := !t.members().Accepts(c.secret)
		if isRemoved {
			_ = c.tcp.Close()
		}
		return isRemoved
	}))
}

func remoteIP(tcp *net.TCPConn) netip.Addr {
	return tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
}
