package remoting

import (
	"net"

	"github.com/castor-mq/castor/internal/base/netw"
)

// UseNetwork makes the clients and servers that belong to t, and DialPeer, use n in place of the
// machine's TCP. It serves simulations; nil changes nothing. Call it before t is used.
func (t *TLS) UseNetwork(n netw.Network) { t.cluster.network = n }

// Redirect makes the clients that belong to t connect to to(addr) when they are to call addr. They
// still check the server's certificate against addr. Call it before t is used; nil changes nothing.
func (t *TLS) Redirect(to func(addr string) string) { t.redirect = to }

// target returns the address to dial for addr. It accepts a nil receiver.
func (t *TLS) target(addr string) string {
	if t == nil || t.redirect == nil {
		return addr
	}
	return t.redirect(addr)
}

// network returns what UseNetwork has set. It accepts a nil receiver.
func (t *TLS) network() netw.Network {
	if t == nil {
		return nil
	}
	return t.cluster.network
}

// openReplaced serves a connection of a replaced network on the calling goroutine until it ends.
func (s *Server) openReplaced(nc net.Conn) {
	s.serveStream(newConn(&s.owner, newTransport(nc, nil), nc.LocalAddr(), nc.RemoteAddr()), nc, nc)
}
