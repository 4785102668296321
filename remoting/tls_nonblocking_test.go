package remoting

import (
	"io"
	"net"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// A dismissed connection is closed once nothing is being sent, which would drop such bytes.
func TestBytesThatWaitBelowTLSCountAsUnsent(t *testing.T) {
	port := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close() //nolint:errcheck // The test is over.
	peer := check.Must(net.Dial("tcp", port.Addr().String()))
	defer peer.Close() //nolint:errcheck // The same.
	tcp := check.Must(port.Accept()).(*net.TCPConn)
	defer tcp.Close() //nolint:errcheck // The same.
	socket := newBacklogConn(tcp, tcp)
	socket.enabled = true
	c := connTo(table(), newTransport(&nonblockingTLS{Conn: socket, socket: socket}, nil))
	sending := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.sending
	}
	for body := make([]byte, 1000); !sending(); c.Flush() {
		if socket.busy() {
			t.Fatal("bytes wait for the socket, and the connection is not sending")
		}
		check.NoError(t, c.enqueue(&Command{}, nil, body, nil))
	}
	go io.Copy(io.Discard, peer) //nolint:errcheck // It ends with the connection.
	eventually(t, "all is sent", func() bool { return !sending() })
}
