package remoting

import (
	"errors"
	"io"
	"net"
	"os"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cloudwego/netpoll"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
)

const (
	readChunk = 256 << 10
	// maxReads bounds how long one connection keeps its poller from the others. After a chunk that has taken more than slowChunk ms
	// it is their turn at once: its requests are dear ones, or refused ones that cost their sender less than the server.
	maxReads  = 4
	slowChunk = 1
)

// netpoll's pollers run the handlers themselves: nothing on that path blocks, so a request costs no change of goroutine. Half
// the processors poll, the others are for what requests set in motion. The settings are netpoll's, for the whole process.
var pollers struct {
	sync.Mutex
	all  []poller      // It is nil until they run, and does not change afterwards.
	next atomic.Uint32 // The pollers get the connections in turn.
	idle *idlePoller   // It is not among all, and may be nil.
}

type poller struct {
	netpoll.Poll
	backup backupReader
}

// pickPoller returns an index of pollers.all for a new connection.
func pickPoller() int { return int(pollers.next.Add(1) % uint32(len(pollers.all))) }

// These are the numbers of descriptors that netpoll takes for one poller, and that a bell has.
const pollerDescriptors, bellDescriptors = 2, 2

// startPollers has netpoll start its pollers, if it has not yet. It would do so by itself with the first connection, but panic then, and be of no
// use any more, when the process has no descriptors left for them; so whether there are enough is tried before.
func startPollers() error {
	pollers.Lock()
	defer pollers.Unlock()
	if pollers.all != nil {
		return nil
	}
	n := (runtime.GOMAXPROCS(0) + 1) / 2
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	spare := make([]int, 0, (n+1)*pollerDescriptors+bellDescriptors)
	for err == nil && len(spare) < cap(spare) {
		var fd int
		if fd, err = unix.Dup(pair[0]); err == nil {
			spare = append(spare, fd)
		}
	}
	for _, fd := range spare {
		_ = unix.Close(fd)
	}
	if err != nil {
		return err
	}
	_ = netpoll.Configure(netpoll.Config{
		PollerNum:    n + 1,
		LoadBalance:  netpoll.RoundRobin,
		LoggerOutput: io.Discard, // what peers do wrong
	})
	all := make([]poller, n)
	for i := range all {
		if all[i].Poll, err = nextPoller(pair[1]); err != nil {
			return err
		}
	}
	idle, err := nextPoller(pair[1])
	if err != nil {
		return err
	}
	if pollers.idle, err = newIdlePoller(idle, all, func() { time.Sleep(idleRest) }); err != nil {
		return err
	}
	pollers.all = all
	return nil
}

// nextPoller returns the poller to which netpoll gives its next connection.
//
// netpoll's connections cannot stop reading, and grow their buffers to 8 MB. So sockets are given to
// the pollers directly. netpoll exports their interface, but no function that returns one.
func nextPoller(socket int) (netpoll.Poll, error) {
	fd, err := unix.FcntlInt(uintptr(socket), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	conn, err := netpoll.NewFDConnection(fd) // An error has closed it.
	if err != nil {
		return nil, err
	}
	if !hasPollerFields(reflect.TypeOf(conn)) {
		return nil, errors.Join(errors.New("this version of netpoll hides its pollers"), conn.Close())
	}
	field := reflect.ValueOf(conn).Elem().FieldByName("operator").Elem().FieldByName("poll")
	poll := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(netpoll.Poll)
	return poll, conn.Close()
}

// knowsNetpoll is false if the program has selected a version of netpoll whose private fields differ.
var knowsNetpoll = hasPollerFields(reflect.TypeFor[*netpoll.TCPConnection]())

// usesPollers reports whether pollers may read connections. Otherwise each has a goroutine.
func usesPollers() bool { return knowsNetpoll && netw.UsesNetpoll() }

// hasPollerFields reports whether a type of connection has the private fields that nextPoller reads.
func hasPollerFields(conn reflect.Type) bool {
	if conn.Kind() != reflect.Pointer || conn.Elem().Kind() != reflect.Struct {
		return false
	}
	operator, _ := conn.Elem().FieldByName("operator")
	poll, _ := reflect.TypeFor[netpoll.FDOperator]().FieldByName("poll")
	return operator.Type == reflect.TypeFor[*netpoll.FDOperator]() && poll.Type == reflect.TypeFor[netpoll.Poll]()
}

var readBuffers = sync.Pool{New: func() any { return new([readChunk]byte) }}

// polled is the transport over a socket that a poller reads. The socket leaves its poller while it
// must not be read. Whoever takes it from the poller must have it join again, or call finish.
type polled struct {
	fd     int
	poller int   // It is an index of pollers.all.
	conn   *Conn // It is nil for a Feed.
	server *Server
	// place is that of the next frame in the poller's bulkQueue, or 0. nextFrame is its size.
	place     int64
	nextFrame int
	lastRead  int // It is the size of the last read that was a turn.

	mu       sync.Mutex
	operator *netpoll.FDOperator // It is nil while the socket is not with its poller.
	joins    int                 // It tells the present stay with the poller from earlier ones.
	detached bool                // The socket goes to another process.

	gate sync.RWMutex // held for reading around a use of fd, for writing to close: the descriptor is not reused meanwhile
	shut bool
	// duplicate is the last descriptor of sendOnDuplicate, whose write must end with the connection.
	duplicate *os.File

	aborted  atomic.Bool // The close of the descriptor is to be a reset.
	withIdle atomic.Bool // The present or last stay is with the idle poller.
}

func (p *polled) trySend(b []byte) (n int, err error) {
	p.gate.RLock()
	defer p.gate.RUnlock()
	if p.shut {
		return 0, ErrClosed
	}
	return sendNow(p.fd, b)
}

// sendNow writes to a socket, which is non-blocking, until it is full.
func sendNow(fd int, b []byte) (n int, err error) {
	for n < len(b) {
		m, err := writeSocket(fd, b[n:])
		switch err {
		case nil:
			n += m
		case unix.EINTR:
		case unix.EAGAIN:
			return n, nil
		default:
			return n, err
		}
	}
	return n, nil
}

func (p *polled) send(b []byte, deadline time.Time) error {
	for {
		n, err := p.trySend(b)
		b = b[n:]
		switch {
		case err != nil || len(b) == 0:
			return err
		case time.Now().After(deadline):
			return os.ErrDeadlineExceeded
		}
		if sent, err := p.sendOnDuplicate(b, deadline); sent {
			return err
		}
		time.Sleep(sendRetry)
	}
}

// sendRetry is the pause between the writes to a full socket for which no descriptor is left.
const sendRetry = 20 * time.Millisecond

// duplicates counts the descriptors of sendOnDuplicate, which must leave enough for the store.
var duplicates atomic.Int64

// sendOnDuplicate has Go's own poller wait for a full socket, which may have left netpoll's.
func (p *polled) sendOnDuplicate(b []byte, deadline time.Time) (sent bool, _ error) {
	defer duplicates.Add(-1)
	if duplicates.Add(1) > int64(limits.OpenFiles()/32) && p.conn != nil {
		return false, nil
	}
	socket, err := duplicateSocket(p)
	if err != nil {
		return false, err
	}
	_ = socket.SetWriteDeadline(deadline) // If this fails, so does the write.
	p.gate.Lock()
	p.duplicate = socket
	shut := p.shut
	p.gate.Unlock()
	err = ErrClosed
	if !shut {
		_, err = socket.Write(b)
	}
	return true, errors.Join(err, socket.Close())
}

// close shuts the socket down. Its reader then sees the end, and closes the descriptor.
func (p *polled) close() { p.end(false) }

func (p *polled) abort() { p.end(true) }

func (p *polled) end(reset bool) {
	p.gate.RLock()
	defer p.gate.RUnlock()
	if p.shut {
		return
	}
	if reset { // It takes effect when the descriptor is closed.
		p.aborted.Store(true)
		_ = unix.SetsockoptLinger(p.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	_ = unix.Shutdown(p.fd, unix.SHUT_RDWR) // ENOTCONN if the peer was first
}

// join gives the socket to its poller.
func (p *polled) join() {
	if !p.tryJoin() {
		p.finish()
	}
}

func (p *polled) tryJoin() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.detached {
		return false
	}
	p.joins++
	stay := p.joins
	isIdle := p.isIdle()
	p.withIdle.Store(isIdle)
	poll, serve := pollers.all[p.poller].Poll, p.serveUsual
	if isIdle {
		poll, serve = pollers.idle.Poll, p.serveIdle
	}
	operator := poll.Alloc()
	operator.FD = p.fd
	operator.OnRead = func(netpoll.Poll) error {
		if !serve() {
			p.leave(stay, p.finish)
		} else if p.conn.stopped.Load() || p.isIdle() != isIdle {
			p.leave(stay, p.rejoin)
		}
		return nil
	}
	operator.OnHup = func(netpoll.Poll) error {
		p.leave(stay, p.readRest)
		return nil
	}
	if operator.Control(netpoll.PollReadable) != nil {
		operator.Free()
		return false
	}
	p.operator = operator
	return true
}

// serveUsual serves an event on the connection's usual poller. It reports false if the stream makes no sense.
func (p *polled) serveUsual() bool {
	backup := &pollers.all[p.poller].backup
	backup.enter()
	defer backup.leave()
	return p.onReadable()
}

// leave ends a stay with the poller, unless it is over, and then runs next on a new goroutine. The
// server waits for that goroutine, because it leads to finish.
func (p *polled) leave(stay int, next func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	operator := p.operator
	if operator == nil || stay != p.joins {
		return
	}
	p.operator = nil
	_ = operator.Control(netpoll.PollDetach) // It fails only for a socket that the poller does not have.
	go func() {
		operator.Free() // This waits until the poller has handled the present event.
		next()
	}()
}

func (p *polled) rejoin() {
	p.conn.awaitReadable()
	p.join()
}

// readRest serves what has arrived before the end of the stream.
func (p *polled) readRest() {
	for more := true; more; {
		p.conn.awaitReadable()
		entered := p.conn.serving.enter()
		n, ok := p.read(p.conn.readSize())
		if entered {
			p.conn.serving.leave()
		}
		more = ok && n > 0
	}
	p.finish()
}

// detach ends the reader between two reads, and leaves the socket to its other descriptors.
func (p *polled) detach() {
	p.mu.Lock()
	p.detached = true
	p.mu.Unlock()
	p.leave(p.presentStay(), p.finish)
}

func (p *polled) presentStay() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.joins
}

// finish ends the connection.
func (p *polled) finish() {
	if !p.aborted.Load() { // See resetAtClose.
		_ = unix.SetsockoptLinger(p.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{})
	}
	p.endWrites()
	p.server.remove(p.conn)
	_ = unix.Close(p.fd)
}

// endWrites must precede the close of the descriptor.
func (p *polled) endWrites() {
	p.gate.Lock()
	defer p.gate.Unlock()
	p.shut = true
	if p.duplicate != nil {
		_ = p.duplicate.SetWriteDeadline(time.Now())
	}
}

// servePolled hands the connection's descriptor to netpoll and returns. adopted is nil for a new
// connection.
func (s *Server) servePolled(nc *net.TCPConn, adopted *handoff.State) {
	local, remote := nc.LocalAddr(), nc.RemoteAddr()
	if adopted != nil {
		remote = net.TCPAddrFromAddrPort(adopted.Peer)
	}
	resetAtClose(nc, true)
	if startPollers() != nil {
		s.abandon(nc)
		return
	}
	fd, err := takeFD(nc)
	if err != nil {
		s.abandon(nc)
		return
	}
	p := &polled{fd: fd, server: s, poller: pickPoller()}
	c := newConn(&s.owner, p, local, remote)
	p.conn = c
	c.adopted = adopted != nil
	c.relayed = adopted != nil && adopted.Relayed
	c.mayRepresent = adopted != nil && !adopted.IsDirect
	if !s.add(c, nc) {
		_ = unix.Close(fd)
		return
	}
	s.handler.Opened(c)
	if adopted != nil && c.replay(adopted) != nil {
		p.abort()
		p.finish()
		return
	}
	p.join()
}

// onReadable serves what the socket has. It reports false if the stream makes no sense.
func (p *polled) onReadable() bool {
	c := p.conn
	if turn := c.turnSize(); turn > 0 {
		if turn = p.bulkTurn(turn); turn == 0 {
			return true
		}
		n, ok := p.read(min(turn, c.readSize()))
		p.lastRead = n
		return ok
	}
	for range maxReads {
		size := c.readSize()
		n, ok := p.read(size)
		if !ok || n == 0 {
			return ok
		}
		isEmpty := n < size && !c.incomplete()
		if isEmpty || c.stopped.Load() || nowMs()-c.active.Load() > slowChunk {
			break
		}
	}
	return true // The poller comes back at once if there is more.
}

// read serves up to size bytes. It reports false if they make no sense.
func (p *polled) read(size int) (n int, ok bool) {
	buf := readBuffers.Get().(*[readChunk]byte)
	defer readBuffers.Put(buf)
	if n = readNow(p.fd, buf[:size]); n == 0 {
		return 0, true
	}
	err := p.conn.onData(buf[:n])
	if err != nil {
		p.server.badStream(p.conn, err)
		p.abort()
	}
	return n, err == nil
}

// readNow reads what a socket has. 0 means that there is nothing, or that netpoll will see the end or the error.
func readNow(fd int, b []byte) int {
	for {
		n, err := readSocket(fd, b)
		if err == unix.EINTR {
			continue
		}
		return max(n, 0)
	}
}

// takeFD duplicates the descriptor of nc and closes nc.
func takeFD(nc *net.TCPConn) (int, error) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return 0, err
	}
	fd, derr := -1, error(nil)
	if err := raw.Control(func(old uintptr) { fd, derr = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) }); err != nil {
		return 0, err
	}
	if derr != nil {
		return 0, derr
	}
	_ = nc.Close()
	return fd, nil
}
