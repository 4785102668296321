package remoting

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"
)

// stream is the transport over a net.Conn: TLS, proxied and dialed connections, and plain ones with the std loop.
type stream struct {
	nc net.Conn

	// trySend's, which has one caller at a time; raw is nil for TLS.
	raw  syscall.RawConn
	try  func(fd uintptr) bool
	p    []byte
	n    int
	serr error

	// tryReceive's, which has one caller at a time.
	receive  func(fd uintptr)
	received []byte
}

// newStream returns the transport of nc. tcp is the connection under it if bytes may be written past nc, else nil.
func newStream(nc net.Conn, tcp *net.TCPConn) *stream {
	s := &stream{nc: nc}
	if tcp == nil {
		return s
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		s.raw = raw
		s.try = func(fd uintptr) bool {
			s.n, s.serr = sendNow(int(fd), s.p)
			return true
		}
		s.receive = func(fd uintptr) { s.received = s.received[:readNow(int(fd), s.received)] }
	}
	return s
}

// tryReceive reads what the socket has. It leaves the end of the stream to a read that waits.
func (s *stream) tryReceive(p []byte) (n int) {
	s.received = p
	if s.raw != nil && s.raw.Control(s.receive) == nil {
		n = len(s.received)
	}
	s.received = nil
	return n
}

// trySend leaves everything to send if the stream is encrypted: crypto/tls has no write that does not block.
func (s *stream) trySend(p []byte) (int, error) {
	if s.raw == nil {
		return 0, nil
	}
	s.p = p
	err := s.raw.Write(s.try)
	s.p = nil
	if err != nil {
		return 0, err
	}
	return s.n, s.serr
}

func (s *stream) send(p []byte, deadline time.Time) error {
	_ = s.nc.SetWriteDeadline(deadline) // if this fails the write does
	_, err := s.nc.Write(p)
	_ = s.nc.SetWriteDeadline(time.Time{}) // trySend minds it too
	return err
}

func (s *stream) socket() net.Conn { return socketOf(s.nc) }

func (s *stream) close() {
	resetAtClose(s.nc, false)
	_ = s.nc.Close()
}

func (s *stream) abort() { reset(s.nc) }

// reset ends the TCP connection under nc without a word, also one that is encrypted.
func reset(nc net.Conn) {
	resetAtClose(nc, true)
	_ = socketOf(nc).Close()
}

// resetAtClose decides whether the close of nc's socket is a reset, which drops what is not sent yet.
//
// A server sets this for each connection that it serves, and clears it before an orderly close. A crash
// of the process then resets the connection. Java clients before 5.3 fail their requests at a reset, and
// otherwise wait 30 s for their pulls (NettyRemotingClient.NettyConnectManageHandler).
func resetAtClose(nc net.Conn, on bool) {
	seconds := -1
	if on {
		seconds = 0
	}
	if tcp, ok := socketOf(nc).(*net.TCPConn); ok {
		_ = tcp.SetLinger(seconds) // It fails only if the socket is closed.
	}
}

// socketOf returns the connection under the layers of nc.
func socketOf(nc net.Conn) net.Conn {
	for {
		switch c := nc.(type) {
		case *tls.Conn:
			nc = c.NetConn()
		case *nonblockingTLS:
			nc = c.socket
		case *backlogConn:
			nc = c.Conn
		case tryingTCP:
			nc = c.Conn
		case bufferedConn:
			nc = c.Conn
		default:
			return nc
		}
	}
}

// Sizes of a stream's read buffer: it grows while reads fill it.
const (
	readBufferMin = 4 << 10
	readBufferMax = 64 << 10
)

// readStream feeds c until its stream ends. It blocks. An error means that the peer does not speak the protocol.
func readStream(c *Conn, nc net.Conn) error {
	buf := make([]byte, readBufferMin)
	for {
		c.awaitReadable()
		n, err := nc.Read(buf[:min(len(buf), c.readSize())])
		if n > 0 {
			if err := c.onStreamData(buf[:n]); err != nil {
				return err
			}
			if n == len(buf) && n < readBufferMax {
				buf = make([]byte, 2*n)
			}
		}
		if err != nil {
			return nil
		}
	}
}
