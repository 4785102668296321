package remoting

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting/header"
)

// Limits of what a connection has to send.
const (
	// highWater is how much output is collected before it is sent in the middle of a burst. If the peer does not take it, no
	// more of its requests are served until it does.
	highWater = 256 << 10
	// maxPending is how many bytes a peer may leave unread before its connection is closed. Answers to parked requests and
	// requests of our own can exceed highWater.
	maxPending = 64 << 20
	// sendTimeout bounds the time in which a slow peer must take sendChunk bytes.
	sendTimeout = 30 * time.Second
	sendChunk   = 256 << 10
	// keepBuffer is the largest buffer that goes back to the pool.
	keepBuffer = 2 * highWater
)

// transport is the byte stream under a Conn.
type transport interface {
	// trySend writes what fits without blocking. n < len(p) with a nil error means that the peer is slow.
	trySend(p []byte) (n int, err error)
	// send writes all of p, blocking at most until the deadline. It is not called during trySend, nor the other way round.
	send(p []byte, deadline time.Time) error
	// close ends the stream; the reader then calls Conn.onClosed.
	close()
	// abort is close by reset: what is not sent yet is dropped, and a peer that only writes learns of the end, too. After an
	// orderly end such a peer can wait for room for a minute, and the kernel keeps what it has sent for as long.
	abort()
}

var outputs = sync.Pool{New: func() any { return &header.Writer{Buf: make([]byte, 0, 16<<10)} }}

// putOutput gives up a buffer of output.
func (c *Conn) putOutput(w *header.Writer) {
	if w == nil {
		return
	}
	c.keepOut(-over(len(w.Buf)))
	recycle(w)
}

// recycle returns a buffer to outputs.
func recycle(w *header.Writer) {
	if cap(w.Buf) <= keepBuffer {
		w.Buf = w.Buf[:0]
		outputs.Put(w)
	}
}

// enqueue collects one frame without sending it. The body is b followed by more, which may be nil.
func (c *Conn) enqueue(cmd *Command, h header.Appender, b []byte, more Body) error {
	pending, err := c.collect(cmd, h, b, more)
	return c.limit(pending, err)
}

func (c *Conn) collect(cmd *Command, h header.Appender, b []byte, more Body) (pending int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock() // h and more are the handler's code and may panic
	if c.closed {
		return 0, ErrClosed
	}
	return c.appendLocked(cmd, h, b, more)
}

// limit closes the connection when too much is pending.
func (c *Conn) limit(pending int, err error) error {
	if !c.isOverfull(pending) {
		return err
	}
	c.abort()
	return fmt.Errorf("%w: the peer left %d bytes unread", ErrClosed, pending)
}

// isOverfull reports whether the peer may not leave so many bytes unread.
func (c *Conn) isOverfull(pending int) bool {
	return pending > c.maxPending && int64(pending) > 4*c.largest.Load()
}

// errShortBody means that a Body could not be read to its end.
var errShortBody = errors.New("the data for a reply's body could not be read in full, so the request fails")

// appendLocked appends one frame to the output and returns how much is pending. If the frame is too large or its body panics
// the output is as before.
func (c *Conn) appendLocked(cmd *Command, h header.Appender, b []byte, more Body) (pending int, err error) {
	if c.out == nil {
		c.out = outputs.Get().(*header.Writer)
	}
	w := c.out
	start, whole := len(w.Buf), false
	defer func() {
		if !whole {
			w.Buf = w.Buf[:start]
		}
	}()
	size := len(b)
	if more != nil {
		size += more.Len()
	}
	if cmd.IsResponse() && !c.admitReply(start, size) {
		return start, errNoRoom
	}
	if err := c.appendReadableHead(w, cmd, h, size); err != nil {
		return start, err
	}
	head := len(w.Buf)
	if n := head - start + size; n > MaxFrame && int64(n) > c.largest.Load() {
		c.largest.Store(int64(n))
	}
	// Many clients may share a Client's connection, so it is not closed for the request that overfills it.
	if c.dials && !cmd.IsResponse() && c.isOverfull(head+size) {
		return start, fmt.Errorf("%w: the peer has left %d bytes unread", ErrTooManyCalls, start)
	}
	w.Buf = append(w.Buf, b...)
	if more != nil {
		w.Buf = more.AppendTo(w.Buf)
	}
	if len(w.Buf)-head < size {
		return start, errShortBody
	}
	if len(w.Buf)-head != size {
		panic(fmt.Sprintf("remoting: a body of %d bytes appended %d", size, len(w.Buf)-head))
	}
	whole = true
	if cmd.IsResponse() {
		c.replies++
		c.connState.Remove(cmd.Opaque)
	}
	c.keepOut(over(len(w.Buf)) - over(start))
	if len(w.Buf) >= highWater && !c.full.Load() {
		c.full.Store(true)
	}
	return len(w.Buf), nil
}

// Flush sends what is pending. It never blocks: what a slow peer does not take at once is sent by a goroutine of its own.
// While the reader serves a burst of requests it does nothing, because the reader flushes at the end.
func (c *Conn) Flush() {
	c.mu.Lock()
	if c.burst {
		c.mu.Unlock()
		return
	}
	c.flushLocked()
}

// flushLocked sends what is pending unless somebody else is at it. It unlocks c.mu.
func (c *Conn) flushLocked() {
	if c.sending || c.closed || c.out == nil {
		c.mu.Unlock()
		return
	}
	c.setSendingLocked(true)
	for c.out != nil && !c.closed {
		w := c.takeLocked()
		c.mu.Unlock()
		n, err := c.tr.trySend(w.Buf)
		if err == nil && (n < len(w.Buf) || hasUnsent(c.tr)) {
			c.startDrain(w, n)
			return
		}
		c.putOutput(w)
		if err != nil {
			c.Close() // sending stays true: nothing more can be sent
			return
		}
		c.mu.Lock()
	}
	c.setSendingLocked(false)
	sealed := c.sealDismissedLocked()
	c.mu.Unlock()
	if sealed {
		c.closeDismissed()
	}
}

// closeAfterFlush sends the replies that are pending, also in the middle of a burst, and closes the
// connection. It waits for another goroutine's write until ctx ends, but not for a slow peer.
func (c *Conn) closeAfterFlush(ctx context.Context) {
	c.mu.Lock()
	c.flushLocked()
	pollUntil(ctx, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !c.sending || c.slow || c.closed
	})
	c.Close()
}

func (c *Conn) takeLocked() *header.Writer {
	w := c.out
	c.out = nil
	c.connState.BeginWrite(len(w.Buf), c.outputOffset)
	c.full.Store(false)
	return w
}

// pause sends in the middle of a burst. It reports whether the rest of the burst must wait.
//
// It waits if the peer does not read. A poller that has other work leaves it to a goroutine in any case, because a
// consumer with a backlog on many queues would keep other connections, and their sends, waiting for milliseconds.
func (c *Conn) pause() bool {
	c.mu.Lock()
	if !c.slow {
		c.flushLocked()
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	_, onPoller := c.tr.(*polled)
	isShared := onPoller && !c.closed && c.active.Load() < c.sharedUntil
	c.held = c.slow && c.full.Load() || isShared && !c.staysOnPoller()
	if c.held && !c.slow {
		c.startAsideLocked()
	}
	return c.held
}

// waitUntilRead has again called, and returns true, if the peer has so much unread that it is to be served no more until it reads.
// The connection's end counts as reading.
func (c *Conn) waitUntilRead(again func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := c.slow && c.full.Load() && !c.closed
	if wait {
		c.onRead = append(c.onRead, again)
	}
	return wait
}

// WhenSent calls f once a slow peer has taken the present output, or the connection has ended. That may
// be at once. It lets a server that passes one-way requests on slow their senders. f must not block.
func (c *Conn) WhenSent(f func()) {
	c.afterBuffer(func() { c.afterBuffer(f) }) // One buffer is being sent, and the next is being filled.
}

// afterBuffer calls f when drain has sent its present buffer, or at once if it does not run.
func (c *Conn) afterBuffer(f func()) {
	c.mu.Lock()
	wait := c.slow && !c.closed
	if wait {
		c.onRead = append(c.onRead, f)
	}
	c.mu.Unlock()
	if !wait {
		f()
	}
}

// hasRead lets those go on who wait in waitUntilRead.
func (c *Conn) hasRead() {
	c.mu.Lock()
	waiting := c.onRead
	c.onRead = nil
	c.mu.Unlock()
	for _, again := range waiting {
		again()
	}
}

// startDrain hands w.Buf[n:] to a goroutine that blocks. c.sending is set.
func (c *Conn) startDrain(w *header.Writer, n int) {
	c.mu.Lock()
	if c.closed { // the owner may have stopped waiting
		c.mu.Unlock()
		c.putOutput(w)
		return
	}
	c.slow = true
	c.senders.Add(1)
	c.mu.Unlock()
	go c.drain(w, n)
}

// drain sends w.Buf[n:] and all that is collected meanwhile, and then serves what was held.
func (c *Conn) drain(w *header.Writer, n int) {
	defer c.senders.Done()
	defer c.hasRead()
	for {
		err := c.sendAll(w.Buf[n:])
		c.putOutput(w)
		if err != nil {
			c.abort()
			return
		}
		c.mu.Lock()
		if c.closed || c.out == nil {
			break
		}
		w, n = c.takeLocked(), 0
		c.mu.Unlock()
		c.hasRead()
	}
	c.setSendingLocked(false)
	c.slow = false
	held, sealed := c.held, c.sealDismissedLocked()
	c.mu.Unlock()
	if sealed {
		c.closeDismissed()
	}
	if held && c.resume() != nil {
		c.abort()
	}
}

func (c *Conn) sendAll(p []byte) error {
	for len(p) > 0 || hasUnsent(c.tr) {
		n := min(sendChunk, len(p))
		if err := c.tr.send(p[:n], time.Now().Add(c.sendTimeout)); err != nil {
			return err
		}
		c.touch()
		c.drained.Add(int64(n))
		p = p[n:]
	}
	return nil
}
