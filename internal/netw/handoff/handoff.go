// Package handoff defines how open connections move between a remoting server and the port keeper.
package handoff

import (
	"net"
	"net/netip"
	"os"
)

// RelayTag is the PROXY header tag of a connection that a port keeper relays.
const RelayTag = "castor-relay"

// MaxHeartbeat is the size of the largest heartbeat that moves with its connection.
const MaxHeartbeat = 64 << 10

// State lets another process continue an unencrypted connection.
type State struct {
	// Started is false if no byte has been read from the socket. The other fields are then unset.
	Started bool
	// Peer is the client's address, which a PROXY header may have announced.
	Peer netip.AddrPort
	// Relayed is true if the socket's other end is a port keeper.
	Relayed bool
	// Heartbeat is the client's last heartbeat frame without its length. The receiver serves it
	// again, without a reply, so that the client stays in its groups.
	Heartbeat []byte
	// Pending holds bytes that were read but not served. It starts at a frame boundary.
	Pending []byte
}

// Conn is a connection that moves between processes.
type Conn struct {
	*net.TCPConn
	State
}

// Listener is a listener that is shared with a port keeper. Accept returns a *net.TCPConn or a
// *Conn. After Close, the keeper accepts in the server's place.
type Listener interface {
	net.Listener
	// AddClients changes the count of producer and consumer connections. It does not block.
	AddClients(delta int)
	// Kept reports whether the keeper would take connections now.
	Kept() bool
	// Pass gives a connection to the keeper, after Close. The caller closes its own descriptor.
	Pass(c *Conn) error
	// Guard gives the keeper a duplicate of a socket, and returns the connection's ledger or nil.
	// It closes the file and does not block.
	Guard(socket *os.File) *Ledger
}
