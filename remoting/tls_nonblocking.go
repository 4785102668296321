package remoting

import (
	"crypto/tls"
	"net"
	"sync"
)

const (
	// encryptChunk is the most plaintext that is encrypted before the socket is checked for room.
	encryptChunk = 64 << 10
	// maxBacklog is reached only if a peer requests TLS key updates and does not read them.
	maxBacklog = 4 * encryptChunk
)

// backlogConn lies between crypto/tls and a socket. crypto/tls cannot resume a short write, so the
// bytes that the socket does not take at once are kept here and sent by a goroutine, which ends when
// they are sent or the socket is closed.
type backlogConn struct {
	net.Conn
	socket  *stream
	enabled bool // Until nonblocking sets it, writes block.

	mu      sync.Mutex
	idle    sync.Cond // signals the end of sending
	sending bool
	backlog []byte
	err     error
}

func newBacklogConn(nc net.Conn, tcp *net.TCPConn) *backlogConn {
	b := &backlogConn{Conn: nc, socket: newStream(tcp, tcp)}
	b.idle.L = &b.mu
	return b
}

// nonblocking returns tc, which has finished its handshake over b, as a TryWriter.
func (b *backlogConn) nonblocking(tc *tls.Conn) TryWriter {
	b.enabled = true
	return &nonblockingTLS{Conn: tc, socket: b}
}

func (b *backlogConn) Write(p []byte) (int, error) {
	if !b.enabled {
		return b.Conn.Write(p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	sent := 0
	if len(b.backlog) > maxBacklog {
		b.err = errFlood
	}
	if b.err == nil && !b.sending {
		sent, b.err = b.socket.trySend(p)
	}
	if b.err != nil || sent == len(p) {
		return max(sent, 0), b.err
	}
	b.backlog = append(b.backlog, p[sent:]...)
	if !b.sending {
		b.sending = true
		go b.sendBacklog()
	}
	return len(p), nil
}

func (b *backlogConn) sendBacklog() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.backlog) > 0 && b.err == nil {
		p := b.backlog
		b.backlog = nil
		b.mu.Unlock()
		_, err := b.Conn.Write(p)
		b.mu.Lock()
		if err != nil {
			b.err = err
		}
	}
	b.sending = false
	b.idle.Broadcast()
}

func (b *backlogConn) busy() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sending
}

// wait returns when the backlog has been sent, or sending has failed.
func (b *backlogConn) wait() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.sending {
		b.idle.Wait()
	}
	return b.err
}

// nonblockingTLS is a TLS connection that implements TryWriter.
type nonblockingTLS struct {
	net.Conn
	socket *backlogConn
}

func (c *nonblockingTLS) TryWrite(p []byte) (written int, err error) {
	for written < len(p) && err == nil && !c.socket.busy() {
		var n int
		n, err = c.Conn.Write(p[written:min(written+encryptChunk, len(p))])
		written += n
	}
	return written, err
}

// Write also waits for the bytes that earlier calls of TryWrite have left.
func (c *nonblockingTLS) Write(p []byte) (written int, err error) {
	for err = c.socket.wait(); written < len(p) && err == nil; {
		var n int
		if n, err = c.TryWrite(p[written:]); err == nil {
			err = c.socket.wait()
		}
		written += n
	}
	return written, err
}

// hasUnsent reports whether a transport has taken bytes that its socket has not. Its peer is then slow, and a
// connection that is closed after its last reply must wait for it.
func hasUnsent(tr transport) bool {
	t, _ := tr.(trying)
	c, ok := t.w.(*nonblockingTLS)
	return ok && c.socket.busy()
}

// Close sends no TLS alert, because the framing of the inner protocol reveals a truncation.
func (c *nonblockingTLS) Close() error { return c.socket.Close() }

// newTransport is newStream for a connection that may be a TryWriter.
func newTransport(nc net.Conn, tcp *net.TCPConn) transport {
	if w, ok := nc.(TryWriter); ok {
		return trying{&stream{nc: nc}, w}
	}
	return newStream(nc, tcp)
}
