package remoting

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"

	"github.com/castor-mq/castor/remoting/header"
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
//
// crypto/tls also reads and writes one record at a time, which would make each record a burst and a
// system call of its own. So nonblockingTLS has it read on without waiting, and write several at once.
type backlogConn struct {
	net.Conn
	socket  *stream
	enabled bool // Until nonblocking sets it, writes block.

	// These belong to the one reader.
	readsOn bool // Read must not wait.
	filled  bool // The last read has filled its buffer, so the socket may have more.

	mu        sync.Mutex
	idle      sync.Cond      // signals the end of sending
	collected *header.Writer // the records since collect; nil if each is sent at once
	sending   bool
	backlog   []byte
	err       error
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

// Read fails with a timeout instead of waiting while readsOn is set. crypto/tls can resume after that.
func (b *backlogConn) Read(p []byte) (n int, err error) {
	proxied, _ := b.Conn.(bufferedConn)
	switch {
	case !b.readsOn, proxied.r != nil && proxied.r.Buffered() > 0:
		n, err = b.Conn.Read(p)
	case b.filled:
		n = b.socket.tryReceive(p)
	}
	b.filled = n == len(p)
	if b.readsOn && n == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return n, err
}

// collect keeps what is written until sendCollected.
func (b *backlogConn) collect() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collected = outputs.Get().(*header.Writer)
}

func (b *backlogConn) sendCollected() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.collected
	b.collected = nil
	_, err := b.sendLocked(w.Buf)
	recycle(w)
	return err
}

func (b *backlogConn) Write(p []byte) (int, error) {
	if !b.enabled {
		return b.Conn.Write(p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.collected != nil {
		b.collected.Buf = append(b.collected.Buf, p...)
		return len(p), nil
	}
	return b.sendLocked(p)
}

func (b *backlogConn) sendLocked(p []byte) (int, error) {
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

// Read waits for one record, and adds those that have arrived behind it. It has one caller at a time.
func (c *nonblockingTLS) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		return n, err
	}
	c.socket.readsOn = true
	for n < len(p) && err == nil {
		var more int
		more, err = c.Conn.Read(p[n:])
		n += more
	}
	c.socket.readsOn = false
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, nil
	}
	return n, err
}

func (c *nonblockingTLS) TryWrite(p []byte) (written int, err error) {
	for written < len(p) && err == nil && !c.socket.busy() {
		c.socket.collect()
		n, refusal := c.Conn.Write(p[written:min(written+encryptChunk, len(p))])
		err = cmp.Or(c.socket.sendCollected(), refusal)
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
