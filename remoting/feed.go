package remoting

import (
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Feed is a connection of another protocol. It has its own goroutine and its own buffer, so it never
// waits for a poller that serves clients, or for their room.
type Feed struct {
	tr trying
}

// TryWriter is a connection, not of TCP, that can be written to without waiting. It is read by a goroutine.
type TryWriter interface {
	net.Conn
	// TryWrite writes what fits: n < len(p) without an error says that no more does now.
	TryWrite(p []byte) (n int, err error)
}

// NewFeed takes over nc, a TCP connection or a TryWriter; nothing is read before Start. After an error nc is closed.
func NewFeed(nc net.Conn) (*Feed, error) {
	if tcp, ok := nc.(*net.TCPConn); ok {
		nc = tryingTCP{tcp, newStream(tcp, tcp)}
	}
	w, ok := nc.(TryWriter)
	if !ok {
		_ = nc.Close()
		return nil, fmt.Errorf("remoting: cannot stream over the connection, and closes it: "+
			"its type %T supports no non-blocking writes", nc)
	}
	_ = nc.SetDeadline(time.Time{}) // If this fails, so does the first read.
	return &Feed{trying{&stream{nc: nc}, w}}, nil
}

// Start gives take what was read before, and then begins to read. take is given what arrives, in order and one piece after the other, from
// the calling goroutine or another one, perhaps before Start returns; it keeps nothing of b, must not block, and ends the connection by an
// error. closed is called once when the connection has ended, with the error of take, if any, and take not after it. After an error of Start
// the connection is closed, and closed not called.
func (f *Feed) Start(before []byte, take func(b []byte) error, closed func(err error)) error {
	if len(before) > 0 {
		if err := take(before); err != nil {
			f.Close()
			return err
		}
	}
	go func() {
		err := f.read(take)
		f.Close()
		closed(err)
	}()
	return nil
}

// TryWrite writes what the connection takes at once: n < len(b) without an error says that it takes no more now. One call at a time, and
// none during Write. It needs no Start.
func (f *Feed) TryWrite(b []byte) (n int, err error) { return f.tr.trySend(b) }

// Write writes all of b, and closes the connection if that takes longer than until the deadline. Call it after Start.
func (f *Feed) Write(b []byte, deadline time.Time) error {
	err := f.tr.send(b, deadline)
	if err != nil {
		f.Close()
	}
	return err
}

// Close ends the connection. It does not wait: take may be running, or run again.
func (f *Feed) Close() { f.tr.close() }

// HasUnread reports whether bytes have arrived that this process has not read yet. It is false if that
// cannot be told.
func (f *Feed) HasUnread() (unread bool) {
	withSocket(f.tr, func(fd int) { unread = hasUnread(fd) })
	return unread
}

// withSocket calls f with the descriptor under a transport, if it has an open one.
func withSocket(t transport, f func(fd int)) {
	switch tr := t.(type) {
	case *polled:
		tr.gate.RLock()
		defer tr.gate.RUnlock()
		if !tr.shut {
			f(tr.fd)
		}
	case interface{ socket() net.Conn }:
		if tcp, ok := tr.socket().(*net.TCPConn); ok {
			if raw, err := tcp.SyscallConn(); err == nil {
				_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // It fails after a close.
			}
		}
	}
}

func hasUnread(fd int) bool {
	var first [1]byte
	n, _, _ := unix.Recvfrom(fd, first[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	return n > 0
}

// read returns at the end of the stream, or with the error of take.
func (f *Feed) read(take func(b []byte) error) error {
	buf := make([]byte, readBufferMax)
	for open := true; open; {
		n, err := f.tr.nc.Read(buf)
		open = err == nil
		if n == 0 {
			continue
		}
		if err := take(buf[:n]); err != nil {
			return err
		}
		if n == len(buf) && n < feedBufferMax {
			buf = make([]byte, 2*n)
		}
	}
	return nil
}

// feedBufferMax is the size to which the buffer of a Feed grows while reads fill it.
const feedBufferMax = 1 << 20

// trying is the transport over a TryWriter.
type trying struct {
	*stream
	w TryWriter
}

func (t trying) trySend(p []byte) (int, error) { return t.w.TryWrite(p) }

// tryingTCP is a TCP connection as a TryWriter.
type tryingTCP struct {
	net.Conn
	socket *stream
}

func (t tryingTCP) TryWrite(p []byte) (int, error) { return t.socket.trySend(p) }
