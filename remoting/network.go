package remoting

import (
	"net"

	"github.com/castor-mq/castor/internal/base/netw"
)

// UseNetwork makes the clients and servers that belong to t, and DialPeer, use n in place of the
// machine's TCP. It serves simulations; nil changes nothing. Call it before t is used.
func (t *TLS) UseNetwork(n netw.Network) { t.cluster.network = n }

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
