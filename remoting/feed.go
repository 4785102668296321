package remoting

import (
	"fmt"
	"net"
	"time"
)

// Feed is a connection of another protocol. It never waits behind clients, or for their room.
type Feed struct {
	tr feedTransport
}

type feedTransport interface {
	transport
	// start begins to read. The transport then frees itself at the end of the stream.
	start(take func(b []byte) error, closed func(err error)) error
	// release frees a transport that has not started.
	release()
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
		if usesPollers() && startPollers() == nil {
			if fd, err := takeFD(tcp); err == nil {
				return &Feed{&polledFeed{polled: &polled{fd: fd, poller: pickPoller()}}}, nil
			}
		}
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
	var err error
	if len(before) > 0 {
		err = take(before)
	}
	if err == nil {
		err = f.tr.start(take, closed)
	}
	if err != nil {
		f.tr.release()
	}
	return err
}

// SetMayBlock says whether take may block for a while after all. It then runs on no goroutine that
// serves other connections, which costs a switch for each read.
func (f *Feed) SetMayBlock(on bool) {
	if polled, ok := f.tr.(*polledFeed); ok {
		polled.mayBlock.Store(on)
	}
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
// A Feed that has not started keeps its descriptor until Start.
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
	case *polledFeed:
		withSocket(tr.polled, f)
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
	return peekSocket(fd, first[:]) > 0
}

func (t trying) start(take func(b []byte) error, closed func(err error)) error {
	go func() {
		err := t.read(take)
		t.close()
		closed(err)
	}()
	return nil
}

func (t trying) release() { t.close() }

// read returns at the end of the stream, or with the error of take.
func (t trying) read(take func(b []byte) error) error {
	buf := make([]byte, readBufferMax)
	for open := true; open; {
		n, err := t.nc.Read(buf)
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
