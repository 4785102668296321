// Package handoff defines how open connections move between a remoting server and the port keeper.
package handoff

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
)

// RelayTag is the PROXY header tag of a connection that a port keeper relays.
const RelayTag = "castor-relay"

// DismissTag is the PROXY header tag with which a port keeper asks a broker to dismiss the relayed TLS
// connection that has the same source. The keeper cannot write into that one. Nothing follows the header.
const DismissTag = "castor-dismiss"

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
	// IsDirect is true if it is known that no proxy has opened the connection for its client.
	IsDirect bool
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
	// Guard gives the keeper a duplicate of a socket, and returns the connection's connection state or nil.
	// It closes the file and does not block.
	Guard(socket *os.File) *ConnState
}

// A broker or a port keeper dismisses a client to make it connect again, through its load balancer.
// Requests are answered with GO_AWAY if the client understands that, and long polls are refused
// otherwise. The connection is closed when no request is outstanding.
const (
	// DismissWait is how long a dismissed connection stays open at least. In that time a client
	// moves by itself after GO_AWAY, or repeats the polls that were released and then pauses.
	DismissWait = 500 * time.Millisecond
	// DismissQuiet is the silence after which a dismissed connection is closed. A busier one is
	// closed right after a reply, when the client is least likely to be writing.
	DismissQuiet = 200 * time.Millisecond
	// DismissLimit is how long a TLS connection stays open at most, once the process that holds or
	// relays it must end. Clients give up a request after three seconds.
	DismissLimit = 3 * time.Second
	// DismissRemark is the remark of the refusals.
	DismissRemark = "this replica cannot serve now; connect again"
)

const (
	// ProbeTag is the PROXY header tag of a probe.
	ProbeTag = "castor-probe"
	// BrokerDown is a port keeper's answer to a probe. No frame starts with this byte.
	BrokerDown = 0xFF
)

// Probe returns the bytes that tell a broker from its port keeper. A keeper answers BrokerDown. A
// broker of any release answers GET_BROKER_HA_STATUS, or closes the connection if it requires TLS.
func Probe() []byte {
	const request = `{"code":907,"flag":0,"language":"GO","opaque":1,"version":0}`
	b := proxyproto.Header{Tag: ProbeTag}.Bytes()
	b = binary.BigEndian.AppendUint32(b, uint32(4+len(request)))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(request))), request...)
}
