package remoting

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/healthcheck"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/remoting/code"
)

// TLSMode says which connections a server takes (tls.server.mode).
type TLSMode string

// The three modes of TlsSystemConfig.
const (
	TLSDisabled   TLSMode = "disabled"
	TLSPermissive TLSMode = "permissive"
	TLSEnforcing  TLSMode = "enforcing"
)

// ServerConfig is what a Server needs.
type ServerConfig struct {
	// Addr is host:port; port 0 takes a free one.
	Addr string
	// Mode and TLS: with a nil TLS, or one that returns nil, no TLS connection is taken. TLS is called per handshake, so
	// certificates can change.
	Mode TLSMode
	TLS  func() *tls.Config
	// IdleTimeout closes a connection without a byte in either direction, and one that sends a single frame for that long
	// (serverChannelMaxIdleTimeSeconds). 0 means 120 s.
	IdleTimeout time.Duration
	// MaxConns, unless it is 0, closes the connections beyond this number as they arrive.
	MaxConns int
	// Count holds the number of connections of all servers that share one MaxConns; nil: this one shares it with none.
	Count *atomic.Int64
	// Connections divides the descriptors of the process among clients, and can be shared by servers.
	// If neither it nor the two fields above are set, the server has its own, for DefaultMaxConns.
	Connections *limits.Conns
	// HandlerIdentifies says that the handler calls Conn.Identify for the requests that it authenticates.
	// Otherwise the first request identifies a connection by its address.
	HandlerIdentifies bool
	// MaxFrame returns the size of the largest request, which counts from the constant MaxFrame to LargestFrame.
	// With it, replies may be as large as LargestFrame. If it is nil, the constant bounds both.
	MaxFrame func() int
	// CheckSend, which may be nil, returns the refusal of a send with a body of that size, or nil. It is
	// asked before a frame gets room, so that a send which would be refused takes none. It is not asked
	// about a frame that arrives at once, so the handler must make the same check.
	CheckSend func(send *Command, bodyBytes int) error
	// Room bounds the frames that are being read and the replies that are not written, and can be
	// shared by servers. If it is nil, the server has its own.
	Room *flow.Budget
	// Window, unless it is nil, bounds the bytes of the sends that the handler has not answered. The
	// handler must then use the ticket of each send that it parks, also of a one-way send.
	Window *flow.Budget
	// IsOnlyGroup, which may be nil, reports whether clients have no other broker group for a refused send.
	IsOnlyGroup func() bool
	// SendBuffer and ReceiveBuffer are sizes of the kernel's buffers in bytes; 0 leaves them to the kernel.
	SendBuffer, ReceiveBuffer int
	// ShareBursts ends the bursts of many connections that take turns together, once those that are ready have been
	// read. It is for a handler whose BurstEnd costs much. It also bounds how many clients are served at once.
	ShareBursts bool
	// Loop reads plain connections with goroutines ("std") or netpoll ("netpoll", the default).
	Loop string
	// Ports opens the listener; nil binds Addr directly.
	Ports Ports
	// Cluster recognizes members of the cluster and trusted proxies. If it is nil, there are no
	// members and every PROXY header is trusted.
	Cluster *TLS
	// Public selects the requests that non-members may send while Cluster enforces membership. If it
	// is nil, they may send none.
	Public func(code.Request) bool
	// Ready, if it is not nil, decides the answer to an HTTP request for /readyz on this port. That
	// request needs no TLS in any Mode.
	Ready func() bool
	// ReleasePolls, if it is not nil, answers the long polls that the handler holds. The server calls
	// it when a TLS connection must end because a broker or a port keeper does.
	ReleasePolls func()
}

// Ports opens the listeners of servers.
type Ports interface {
	// Listen returns a TCP listener for host:port.
	Listen(addr string) (net.Listener, error)
}

// Server accepts connections and serves them with one handler.
type Server struct {
	owner
	cfg  ServerConfig
	ln   net.Listener
	live sync.WaitGroup // connections

	mu      sync.Mutex
	conns   map[*Conn]struct{}
	relayed int                       // of conns
	opening map[net.Conn]*limits.Conn // accepted, and not yet in conns
	shaking map[net.Conn]struct{}     // those of opening that have begun a TLS handshake
	stopped bool

	handingOff  atomic.Bool // HandOff has closed the listener
	acceptEnded atomic.Bool

	pollsReleased atomic.Int64 // nowMs of the last call of ReleasePolls

	handshakes *handshakeGate // may be nil

	roomShort     <-chan struct{}
	stallInterval time.Duration
}

const (
	// firstByteTimeout bounds the wait for the first byte of a new connection.
	firstByteTimeout = 120 * time.Second
	// handshakeTimeout bounds the PROXY header and the TLS handshake.
	handshakeTimeout = 10 * time.Second
	// aliveTimeout is how long a peer's host may be silent about bytes that were sent to it.
	aliveTimeout = 30 * time.Second
	// lastFlushTimeout bounds the wait of a stopping server for writes that are under way.
	lastFlushTimeout = time.Second
)

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: aliveTimeout / 2, Interval: aliveTimeout / 6, Count: 3}

// NewServer binds the address. Nothing is accepted before Run.
func NewServer(cfg ServerConfig, h Handler, log *zap.Logger) (*Server, error) {
	if cfg.Connections == nil && cfg.MaxConns == 0 && cfg.Count == nil {
		cfg.Connections = limits.NewConns(DefaultMaxConns(), limits.NewRefusals(log))
	}
	if cfg.MaxConns == 0 && cfg.Connections != nil {
		cfg.MaxConns = math.MaxInt
	} else if cfg.MaxConns == 0 {
		cfg.MaxConns = DefaultMaxConns()
	}
	if cfg.Count == nil {
		cfg.Count = new(atomic.Int64)
	}
	if cfg.IdleTimeout == 0 {
		cfg.IdleTimeout = 120 * time.Second
	}
	ln, err := listen(cfg)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", cfg.Addr, err)
	}
	s := &Server{
		owner: newOwner(h), cfg: cfg, ln: ln,
		conns: map[*Conn]struct{}{}, opening: map[net.Conn]*limits.Conn{}, shaking: map[net.Conn]struct{}{},
	}
	s.log = log
	s.handlerIdentifies = cfg.HandlerIdentifies
	s.maxFrame = cfg.MaxFrame
	s.checkSend = cfg.CheckSend
	s.window = cfg.Window
	s.isOnlyGroup = cfg.IsOnlyGroup
	s.room = cmp.Or(cfg.Room, flow.NewRoom(s.maxFrameIn, nil))
	s.roomShort = s.room.Watch()
	s.stallInterval = stallInterval
	if cfg.Connections != nil {
		s.refusals = cfg.Connections.Refusals
	}
	if cfg.Cluster.members() != nil {
		s.screen = s.refuseNonMember
	}
	if cfg.ShareBursts {
		s.limitCrowds()
	}
	s.keeper, _ = ln.(handoff.Listener)
	return s, nil
}

func listen(cfg ServerConfig) (net.Listener, error) {
	if cfg.Ports != nil {
		return cfg.Ports.Listen(cfg.Addr)
	}
	return netw.Listen(cfg.Cluster.network(), cfg.Addr)
}

// DefaultMaxConns returns three quarters of the files that the process may open, but at most 100,000.
// The others are for the store.
func DefaultMaxConns() int {
	files := limits.OpenFiles()
	return min(files-files/4, 100_000)
}

// Addr is the bound address.
func (s *Server) Addr() *net.TCPAddr { return s.ln.Addr().(*net.TCPAddr) }

// SetBurst has replies sent after so many bytes of requests, even if more were read at once: the peer works on them meanwhile. 0: all replies to
// what was read at once are sent together, which is better where the end of a burst costs much (Handler.BurstEnd).
func (s *Server) SetBurst(bytes int64) { s.maxBurst.Store(bytes) }

// Close frees the address of a server that is never run.
func (s *Server) Close() { _ = s.ln.Close() }

// Run accepts until ctx ends, then closes every connection and waits for their readers.
func (s *Server) Run(ctx context.Context) error {
	if !knowsNetpoll && netw.UsesNetpoll() {
		s.log.Warn("this version of netpoll is not supported; each connection is read by a goroutine")
	}
	if s.cfg.ShareBursts && s.cfg.Cluster.network() == nil && usesPollers() { // Pollers read the bells.
		bells, err := newBells(s.handler.BurstEnd)
		if err != nil {
			return errors.Join(err, s.ln.Close())
		}
		s.bells = bells
		defer bells.close()
	}
	g := lifecycle.New(ctx)
	g.Go("accept "+s.cfg.Addr, func(ctx context.Context) error { return s.accept(ctx, g) })
	g.Go("idle", s.closeIdle)
	g.Go("stalled", s.closeStalled)
	<-g.Context().Done()
	_ = s.ln.Close()
	s.mu.Lock()
	s.stopped = true
	for nc := range s.opening {
		_ = nc.Close()
	}
	s.mu.Unlock()
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlushTimeout)
	defer cancel()
	for _, c := range s.Conns() {
		c.closeAfterFlush(flushing)
	}
	err := g.Stop()
	s.live.Wait()
	s.senders.Wait()
	return err
}

// CountConns counts the open connections, and those of them that are Relayed.
func (s *Server) CountConns() (all, relayed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns), s.relayed
}

// Conns returns the open connections.
func (s *Server) Conns() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*Conn, 0, len(s.conns))
	for c := range s.conns {
		all = append(all, c)
	}
	return all
}

func (s *Server) accept(ctx context.Context, g *lifecycle.Group) error {
	defer s.acceptEnded.Store(true)
	pause := time.Millisecond
	for {
		nc, err := s.ln.Accept()
		switch {
		case ctx.Err() != nil:
			if nc != nil {
				_ = nc.Close()
			}
			return nil
		case err != nil && s.handingOff.Load():
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil: // out of descriptors: wait for some to be closed
			s.log.Error("accept failed, raise the limit of open files (ulimit -n) if this repeats", zap.Error(err))
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
			pause = min(2*pause, time.Second)
			continue
		}
		pause = time.Millisecond
		var state handoff.State
		if moved, ok := nc.(*handoff.Conn); ok {
			nc, state = moved.TCPConn, moved.State
		}
		if !s.register(nc) {
			_ = nc.Close()
			continue
		}
		g.Go("connection", func(context.Context) error {
			if panics.Contain(s.log, func() { s.begin(nc, &state) }) != nil {
				s.abandonUnlessServed(nc)
			}
			return nil
		})
	}
}

// begin opens a connection that has been accepted, and serves it unless a poller does.
func (s *Server) begin(nc net.Conn, state *handoff.State) {
	switch {
	case state.Started:
		s.adopt(nc.(*net.TCPConn), state)
	case s.cfg.Cluster.network() != nil:
		s.openReplaced(nc)
	default:
		s.open(nc.(*net.TCPConn))
	}
}

// abandonUnlessServed closes a connection whose goroutine has panicked, at whatever step.
func (s *Server) abandonUnlessServed(nc net.Conn) {
	s.mu.Lock()
	_, opening := s.opening[nc]
	s.mu.Unlock()
	if opening {
		s.abandon(nc)
	}
	_ = nc.Close()
}

// register reports whether there is room for one more connection.
func (s *Server) register(nc net.Conn) bool {
	var entry *limits.Conn
	if table := s.cfg.Connections; table != nil {
		entry = table.Open(hostOf(nc.RemoteAddr()), func() { _ = nc.Close() })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Count.Add(1) > int64(s.cfg.MaxConns) || s.stopped {
		s.release(entry)
		return false
	}
	s.opening[nc] = entry
	return true
}

// markBuffered counts an opening connection against the limit of those that no poller serves.
func (s *Server) markBuffered(nc net.Conn) {
	s.mu.Lock()
	entry := s.opening[nc]
	s.mu.Unlock()
	entry.MarkBuffered()
}

// markShaking notes that an opening connection is in its TLS handshake.
func (s *Server) markShaking(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shaking[nc] = struct{}{}
}

// release undoes what register has counted.
func (s *Server) release(entry *limits.Conn) {
	s.cfg.Count.Add(-1)
	entry.Close()
}

// abandon closes a connection that does not come to be served.
func (s *Server) abandon(nc net.Conn) {
	_ = nc.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release(s.opening[nc])
	delete(s.opening, nc)
	delete(s.shaking, nc)
}

// add makes an opening connection one of the served. It reports false if the server stops, or if
// the connection has had to make room for another.
func (s *Server) add(c *Conn, nc net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.entry = s.opening[nc]
	delete(s.opening, nc)
	delete(s.shaking, nc)
	// The end of an encrypted connection may take its time.
	if s.stopped || !c.entry.SetEvict(func() { time.AfterFunc(0, c.abort) }) {
		s.release(c.entry)
		return false
	}
	s.room.Assign(&c.inRoom, c.entry.Owner())
	s.conns[c] = struct{}{}
	if c.relayed {
		s.relayed++
	}
	s.live.Add(1)
	return true
}

// remove is called once for each connection that was added, when its stream has ended.
func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	delete(s.conns, c)
	if c.relayed {
		s.relayed--
	}
	s.mu.Unlock()
	s.release(c.entry)
	_ = panics.Contain(s.log, c.onClosed) // The connection has ended anyway.
	s.live.Done()
}

// open looks at the first byte of a connection and gives it to the loop that fits: TLS and proxied ones to a goroutine (this
// one), plain ones to netpoll. No frame starts with the first byte of a TLS record or of a PROXY header: read as a length,
// all are beyond the frame limit.
func (s *Server) open(nc *net.TCPConn) {
	_ = nc.SetReadDeadline(time.Now().Add(firstByteTimeout)) // If this fails, so does the read.
	first, err := peek(nc)
	if err != nil {
		s.abandon(nc)
		return
	}
	s.tune(nc)
	_ = nc.SetReadDeadline(time.Now().Add(handshakeTimeout)) // if this fails the read does
	stream, past := net.Conn(nc), nc
	var proxied proxyproto.Header
	if proxyproto.Starts(first) {
		br := bufio.NewReaderSize(nc, proxyproto.MaxSize)
		if proxied, first, err = readProxied(br); err != nil {
			s.endAfterHeader(nc, proxied, err)
			return
		}
		stream = bufferedConn{nc, br}
	}
	if s.cfg.Ready != nil && healthcheck.Starts(first) {
		_ = nc.SetWriteDeadline(time.Now().Add(handshakeTimeout))
		healthcheck.Answer(stream, nc, s.cfg.Ready())
		s.abandon(nc)
		return
	}
	secure, member := first == tlsHandshakeByte, false
	isPolled := !secure && stream == nc && s.cfg.Loop != "std" && usesPollers()
	if !isPolled {
		s.markBuffered(nc)
	}
	if secure {
		past = nil
		s.markShaking(nc)
		if stream, member, err = s.handshake(stream, nc); err != nil && !errors.Is(err, membership.ErrTLSDisabled) {
			s.log.Warn("TLS handshake failed; the connection is closed",
				zap.Stringer("peer", nc.RemoteAddr()), zap.Error(err))
		}
	}
	member = member && proxied.Tag != handoff.RelayTag
	peer := s.cfg.Cluster.clientAddr(nc, proxied, member)
	if stream == nil || peer == nil || !secure && s.cfg.Mode == TLSEnforcing {
		s.abandon(nc)
		return
	}
	_ = nc.SetReadDeadline(time.Time{})
	if isPolled {
		if s.serving.enter() {
			defer s.serving.leave()
		}
		s.servePolled(nc, nil)
		return
	}
	c := newConn(&s.owner, newTransport(stream, past), nc.LocalAddr(), peer)
	c.Secure, c.relayed = secure, proxied.Tag == handoff.RelayTag
	c.member.Store(member)
	c.represents = proxied.Tag == proxyproto.AdvisoryTag
	c.mayRepresent = c.represents || c.relayed && !proxied.IsDirect
	c.dismissal.byServer = member || c.represents
	s.serveStream(c, stream, nc)
}

// endAfterHeader closes a connection whose PROXY header is invalid or followed by nothing.
func (s *Server) endAfterHeader(nc *net.TCPConn, h proxyproto.Header, err error) {
	s.abandon(nc)
	switch h.Tag {
	case handoff.RelayTag: // A port keeper also relays idle connections.
	case handoff.DismissTag:
		if client := s.cfg.Cluster.clientAddr(nc, h, false); client != nil {
			s.retireRelayed(client.String())
		}
	default:
		s.log.Warn("bad PROXY protocol header; the connection is closed",
			zap.Stringer("peer", nc.RemoteAddr()), zap.Error(err))
	}
}

// tune sets the socket's options.
func (s *Server) tune(nc *net.TCPConn) {
	if s.cfg.SendBuffer > 0 {
		_ = nc.SetWriteBuffer(s.cfg.SendBuffer)
	}
	if s.cfg.ReceiveBuffer > 0 {
		_ = nc.SetReadBuffer(s.cfg.ReceiveBuffer)
	}
	_ = nc.SetKeepAliveConfig(keepAlive)
	limitSilence(nc)
}

// serveStream serves a connection on the calling goroutine until it ends.
func (s *Server) serveStream(c *Conn, stream, nc net.Conn) {
	resetAtClose(nc, true)
	if !s.add(c, nc) {
		_ = nc.Close()
		return
	}
	defer s.remove(c) // It must also follow a panic, because a shutdown waits for it.
	defer c.tr.close()
	s.handler.Opened(c)
	if err := readStream(c, stream); err != nil {
		s.badStream(c, err)
		reset(stream)
	}
}

// closeIdle ends connections on which nothing has moved for the idle timeout.
func (s *Server) closeIdle(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, clock.Real{}, max(s.cfg.IdleTimeout/12, 10*time.Millisecond), nil) {
		limit := nowMs() - s.cfg.IdleTimeout.Milliseconds()
		for _, c := range s.Conns() {
			if c.idleSince() < limit {
				c.Close()
			}
		}
	}
	return nil
}

func (s *Server) badStream(c *Conn, err error) {
	s.log.Warn("connection closed: the peer does not speak the protocol of RocketMQ remoting",
		zap.String("peer", c.remote), zap.Error(err))
}

// peek waits for the first byte of a connection without consuming it.
func peek(nc *net.TCPConn) (byte, error) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return 0, err
	}
	var buf [1]byte
	n := 0
	var perr error
	err = raw.Read(func(fd uintptr) bool {
		n, _, perr = unix.Recvfrom(int(fd), buf[:], unix.MSG_PEEK)
		return perr != unix.EAGAIN && perr != unix.EINTR
	})
	switch {
	case err != nil:
		return 0, err
	case perr != nil:
		return 0, perr
	case n <= 0:
		return 0, net.ErrClosed
	}
	return buf[0], nil
}
