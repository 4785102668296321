package remoting

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cloudwego/netpoll"
	"golang.org/x/sys/unix"
)

// A poller reads the Feeds without TLS, because waking a goroutine for each read costs a fifth of
// the rate of replicated sends. While that poller serves a client, a timer reads them in its place.

const (
	// backupInterval is how long clients can keep a Feed from being read.
	backupInterval = 5 * time.Millisecond
	// maxFeedReads bounds how long one Feed keeps its reader from the others.
	maxFeedReads = 32
)

// polledFeed is the transport of a Feed that a poller reads, unless take may block. A goroutine of
// its own then reads it, and also reads the rest of a stream that has ended.
type polledFeed struct {
	*polled
	mayBlock atomic.Bool
	closed   func(err error)

	reading sync.Mutex           // It is held from a read until take has returned.
	take    func(b []byte) error // It is nil once nothing more may be read.
	err     error                // The error of take.
	// leave passes the socket from its poller to the goroutine, unless it has done so. It does not wait.
	leave func()
}

// start gives the socket to its poller. After an error the caller must call release.
func (f *polledFeed) start(take func(b []byte) error, closed func(err error)) error {
	f.reading.Lock()
	defer f.reading.Unlock()
	f.take = take
	f.closed = closed
	return f.joinLocked()
}

// joinLocked gives the socket to its poller. The caller holds reading.
func (f *polledFeed) joinLocked() error {
	poller := &pollers.all[f.poller]
	operator := poller.Alloc()
	operator.FD = f.fd
	leave := sync.OnceFunc(func() {
		_ = operator.Control(netpoll.PollDetach) // It fails only for a socket that the poller does not have.
		go func() {
			operator.Free() // This waits until the poller has handled the present event.
			f.readAlone()
		}()
	})
	operator.OnRead = func(netpoll.Poll) error {
		if f.mayBlock.Load() {
			leave()
		} else {
			f.read()
		}
		return nil
	}
	operator.OnHup = func(netpoll.Poll) error {
		leave()
		return nil
	}
	if err := operator.Control(netpoll.PollReadable); err != nil {
		operator.Free()
		return err
	}
	f.leave = leave
	poller.backup.add(f)
	return nil
}

// readAlone reads until the stream ends, or until the poller has the socket again.
func (f *polledFeed) readAlone() {
	f.reading.Lock() // It waits for the end of joinLocked.
	pollers.all[f.poller].backup.remove(f)
	f.reading.Unlock()
	if !f.readUntilJoined() {
		f.release()
		f.closed(f.err)
	}
}

// readUntilJoined returns false if the stream has ended.
func (f *polledFeed) readUntilJoined() (joined bool) {
	step := func(uintptr) (done bool) {
		for {
			f.read()
			isDrained := !isReadable(f.fd)
			f.reading.Lock()
			ended := f.take == nil
			joined = !ended && !f.mayBlock.Load() && f.joinLocked() == nil
			f.reading.Unlock()
			if ended || joined || isDrained {
				return ended || joined
			}
		}
	}
	if step(0) {
		return joined
	}
	// A wait in a system call would keep a processor from the clients for up to 10 ms, so the runtime waits.
	file, err := duplicateDescriptor(uintptr(f.fd))
	if err != nil {
		return false // The peer connects again.
	}
	defer func() { _ = file.Close() }()
	if raw, err := file.SyscallConn(); err == nil {
		_ = raw.Read(step) // An error ends the stream too.
	}
	return joined
}

// isReadable reports whether a read would find bytes, an error or the end of the stream.
func isReadable(fd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return n > 0 || errors.Is(err, unix.EINTR)
}

// read passes on what has arrived, and reports whether there may be more.
func (f *polledFeed) read() (more bool) {
	f.reading.Lock()
	defer f.reading.Unlock()
	if f.take == nil {
		return false
	}
	buf := readBuffers.Get().(*[readChunk]byte)
	defer readBuffers.Put(buf)
	for range maxFeedReads {
		n, err := readSocket(f.fd, buf[:])
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			return false
		}
		if n > 0 {
			f.err = f.take(buf[:n])
		}
		if n <= 0 || f.err != nil {
			f.take = nil
			f.leave()
			return false
		}
		if n < len(buf) {
			return false
		}
	}
	return true
}

// release closes the descriptor, which no poller may have.
func (f *polledFeed) release() {
	f.reading.Lock()
	defer f.reading.Unlock()
	f.take = nil
	f.endWrites()
	_ = unix.Close(f.fd)
}

// backupReader reads the Feeds of one poller while that serves clients.
type backupReader struct {
	// Invariant: while the poller is busy and has Feeds, the timer is armed or about to be.
	busy, hasFeeds, armed atomic.Bool

	mu    sync.Mutex
	feeds []*polledFeed // Its elements never change.
	timer *time.Timer   // It is set before hasFeeds.
}

func (b *backupReader) add(f *polledFeed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timer == nil {
		b.timer = time.AfterFunc(time.Hour, b.read)
	}
	b.feeds = append(b.feeds, f)
	b.hasFeeds.Store(true)
	b.arm()
}

func (b *backupReader) remove(f *polledFeed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.feeds = slices.DeleteFunc(slices.Clone(b.feeds), func(other *polledFeed) bool { return other == f })
	b.hasFeeds.Store(len(b.feeds) > 0)
}

// enter and leave enclose the poller's work for clients.
func (b *backupReader) enter() {
	b.busy.Store(true)
	b.arm()
}

func (b *backupReader) leave() { b.busy.Store(false) }

func (b *backupReader) arm() {
	if b.hasFeeds.Load() && !b.armed.Load() && !b.armed.Swap(true) {
		b.timer.Reset(backupInterval)
	}
}

func (b *backupReader) read() {
	if b.busy.Load() {
		b.mu.Lock()
		feeds := b.feeds
		b.mu.Unlock()
		for _, f := range feeds {
			f.read()
		}
	}
	b.armed.Store(false)
	if b.busy.Load() {
		b.arm()
	}
}
