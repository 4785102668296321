package remoting

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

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

// securePair returns the server's side of a TLS connection, its socket, and the client's side. wrap
// may put a buffer between the socket and TLS.
func securePair(t *testing.T, wrap func(net.Conn) net.Conn) (near TryWriter, socket *backlogConn, far *tls.Conn) {
	port := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close() //nolint:errcheck // It has served its purpose.
	pair, dialed := testTLS(t), check.Must(net.Dial("tcp", port.Addr().String()))
	tcp := check.Must(port.Accept()).(*net.TCPConn)
	t.Cleanup(func() { _, _ = tcp.Close(), dialed.Close() })
	socket = newBacklogConn(wrap(tcp), tcp)
	server := tls.Server(socket, pair.server())
	far = tls.Client(dialed, pair.client())
	var client sync.WaitGroup
	client.Go(func() { _ = far.Handshake() }) // A failure ends the server's handshake too.
	check.NoError(t, server.Handshake())
	client.Wait()
	return socket.nonblocking(server), socket, far
}

func direct(nc net.Conn) net.Conn { return nc }

// awaitQueued waits until a socket holds at least n bytes that were not read.
func awaitQueued(t *testing.T, socket *backlogConn, n int) {
	eventually(t, "the arrival of the records", func() (arrived bool) {
		check.NoError(t, socket.socket.raw.Control(func(fd uintptr) {
			queued, _, _ := unix.Recvfrom(int(fd), make([]byte, n), unix.MSG_PEEK|unix.MSG_DONTWAIT)
			arrived = queued == n
		}))
		return arrived
	})
}

func TestTLSRecordsThatHaveArrivedAreOneRead(t *testing.T) {
	proxied := func(nc net.Conn) net.Conn { return bufferedConn{nc, bufio.NewReaderSize(nc, 64<<10)} }
	for name, wrap := range map[string]func(net.Conn) net.Conn{"direct": direct, "proxied": proxied} {
		const records, size = 20, 1000
		near, socket, far := securePair(t, wrap)
		sent, got := make([]byte, records*size), make([]byte, 2*records*size)
		for range 2 { // The stream goes on after a read that has found nothing more.
			_, _ = rand.Read(sent)
			for record := range slices.Chunk(sent, size) {
				check.Must(far.Write(record))
			}
			awaitQueued(t, socket, records*(size+recordOverhead))
			n := check.Must(near.Read(got))
			check.Equal(t, name+": the read has all records", bytes.Equal(got[:n], sent), true)
		}
	}
}

// recordOverhead is what TLS 1.3 adds to the plaintext of a record.
const recordOverhead = 22

func TestTLSRecordsBeforeTheEndOfTheStreamAreRead(t *testing.T) {
	near, _, far := securePair(t, direct)
	check.Must(far.Write([]byte("the last ")))
	check.Must(far.Write([]byte("request")))
	check.NoError(t, far.Close())
	check.Equal(t, "the stream", string(check.Must(io.ReadAll(near))), "the last request")
}

func TestTLSRecordsOfABurstAreOneWrite(t *testing.T) {
	near, socket, far := securePair(t, direct)
	writes, try := 0, socket.socket.try
	socket.socket.try = func(fd uintptr) bool {
		writes++
		return try(fd)
	}
	sent, got := make([]byte, 20_000), make([]byte, 20_000)
	_, _ = rand.Read(sent)
	check.Equal(t, "bytes taken", check.Must(near.TryWrite(sent)), len(sent))
	check.Equal(t, "writes", writes, 1)
	check.Must(io.ReadFull(far, got))
	check.Equal(t, "the bytes have arrived", bytes.Equal(got, sent), true)
}
