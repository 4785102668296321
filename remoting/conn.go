package remoting

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Errors of a connection.
var (
	// ErrClosed is returned by calls on a connection that is closed, or that closes while they wait.
	ErrClosed = errors.New("the remoting request fails: connection closed by this side or the peer")
	// ErrTooManyCalls is returned by calls on a connection that already waits for maxCalls replies, and
	// by those of a Client whose server has left too many bytes unread.
	ErrTooManyCalls = errors.New("too many calls wait for a reply")
	// ErrTooLarge is returned by calls whose frame the peer would refuse or read differently. Nothing
	// has been sent, the connection stays open, and a repetition would fail too.
	ErrTooLarge = errors.New("cannot transmit a request or reply that is larger than a frame may be")

	errFlood = errors.New("the peer sends requests and does not read the replies, so its connection is closed")
)

// maxFrameIn returns the size of the largest frame that a peer may send.
func (o *owner) maxFrameIn() int {
	if o.maxFrame == nil {
		return MaxFrame
	}
	return min(max(o.maxFrame(), MaxFrame), LargestFrame)
}

func (o *owner) isOversized(frameBytes int) bool {
	return frameBytes > MaxFrame && frameBytes > o.maxFrameIn()
}

// maxHeld bounds the held requests of a connection whose reader cannot stop.
func (o *owner) maxHeld() int { return o.maxFrameIn() + 1<<20 }

// owner is what the connections of one Server or Client have in common.
type owner struct {
	origin *Origin // See Client.Represent.

	log         *zap.Logger // It is nil for a Client.
	handler     Handler
	keeper      handoff.Listener // nil without a port keeper
	known       forms            // of the headers that peers write
	sendTimeout time.Duration    // in which a slow peer must take sendChunk bytes
	maxPending  int              // bytes that a peer may leave unread
	senders     sync.WaitGroup   // goroutines that send to slow peers
	turns       atomic.Int64     // bursts so far of the connections that have no bell
	bells       bells            // call BurstEnd for several connections; nil if each does for itself
	endingBurst atomic.Bool      // a connection's own goroutine is about to call BurstEnd, also for the others
	maxBurst    atomic.Int64     // bytes of requests after which replies are sent, whatever else was read; 0: no limit

	// room and window are those of ServerConfig. A Client has neither.
	room, window *flow.Budget
	ahead        atomic.Int64 // It counts the bytes that have been read and have no room reserved.
	pulledUntil  atomic.Int64 // It is sharedMs after the last reply of minTurn bytes or more, in nowMs.
	waitLimit    time.Duration
	isOnlyGroup  func() bool // See ServerConfig.IsOnlyGroup.
	refusals     *limits.Refusals
	// dials is set for a Client. It takes replies however many of its requests are unsent.
	dials bool

	// serving bounds the goroutines that serve clients. It may be nil.
	serving *gate
	asides  asideQueue
	// screen sees the requests of non-members and reports whether it has refused one. It may be nil.
	screen func(*Request) bool
	// maxFrame is ServerConfig.MaxFrame.
	maxFrame func() int
	// peerMaxFrame is what Client.LimitFrames has set, or nil.
	peerMaxFrame func(*Conn) int
	// checkSend is ServerConfig.CheckSend.
	checkSend func(send *Command, bodyBytes int) error
	// largest is the size of the largest frame above MaxFrame that was sent. maxPending makes room for it.
	largest atomic.Int64
	// handlerIdentifies is ServerConfig.HandlerIdentifies.
	handlerIdentifies bool
}

func newOwner(h Handler) owner {
	return owner{handler: h, sendTimeout: sendTimeout, maxPending: maxPending, waitLimit: waitLimit}
}

// Conn is one connection. All methods are safe for concurrent use.
type Conn struct {
	*owner
	tr     transport
	local  string
	remote string
	addr   net.Addr // peer, or what the PROXY protocol says it is
	Secure bool     // TLS

	relayed bool        // by the port keeper of another broker
	member  atomic.Bool // see Request.FromPeer
	adopted bool        // from the port keeper of an earlier run

	lastSend atomic.Int32 // It is what the last request has taken of the window.

	entry *limits.Conn // in ServerConfig.Connections, or nil

	// Data is the handler's own: what it knows of the peer. Set it from a handler or OnOpen.
	Data atomic.Value

	enc      atomic.Uint32 // serialization last seen from the peer
	version  atomic.Int32  // version last seen from the peer
	active   atomic.Int64  // nowMs of the last read or write
	partial  atomic.Int64  // nowMs since which a frame is incomplete, 0 if none is
	full     atomic.Bool   // much output has been collected
	keptOut  atomic.Int64  // bytes of output above highWater
	requests atomic.Int64  // that expect a reply; it changes only under reading

	admission
	ownAhead   int64        // It is this connection's part of owner.ahead, and is guarded by reading.
	reserved   atomic.Int64 // It shows frameRoom to other goroutines.
	missing    atomic.Int64 // So many bytes of that frame are still to come.
	received   atomic.Int64 // It counts the bytes that were read into reserved room.
	drained    atomic.Int64 // It counts the bytes that drain has sent.
	lastReply  atomic.Int64 // It is the size of the last reply above smallBytes.
	round      atomic.Int64 // So many bursts lay between the ends of its last two.
	stopped    atomic.Bool  // The reader must not read. It changes under mu.
	represents bool         // A proxy has opened the connection for one client.
	// mayRepresent is set with represents, and also if a port keeper does not rule that out.
	mayRepresent bool

	activity  activity
	dismissal dismissal
	peerClock atomic.Pointer[clockReading] // See Deadline.

	reading sync.Mutex // serializes onData and resume
	in      []byte     // guarded by reading: an incomplete frame, or the requests that are held
	turn    int64      // guarded by reading: the last of the turns of its bell, or else of its owner, that it had
	turnMs  int64      // guarded by reading: nowMs of that turn
	// sharedUntil is guarded by reading. It is sharedMs after another connection last had a turn, in nowMs.
	sharedUntil int64

	// These fields are guarded by reading, and used only with a port keeper.
	kind      peerKind
	heartbeat []byte       // the last heartbeat frame
	frozen    *frozenInput // set during a handoff
	guarded   bool         // a connection state was requested

	mu        sync.Mutex
	replies   int64              // collected so far
	connState *handoff.ConnState // may be nil
	out       *header.Writer     // frames to send; nil if there are none
	burst     bool               // the reader is serving requests and will flush
	sending   bool               // somebody is in flush
	slow      bool               // the peer did not take everything at once: drain is running
	held      bool               // c.in holds requests that wait until drain has ended, for serveAside, or for a budget
	aside     bool               // the connection is in owner.asides, or with one of its workers
	closed    bool
	onRead    []func() // who waits until the peer has read
	opaque    int32
	calls     map[int32]func(*Reply, error)

	// These fields are guarded by mu too.
	queued   chan struct{} // It is set while the held requests wait for a budget. endWaits closes it.
	ending   bool          // The stream has been closed, so nothing waits any more.
	readable sync.Cond     // It signals the end of stopped.
}

func newConn(o *owner, tr transport, local, remote net.Addr) *Conn {
	c := &Conn{owner: o, tr: tr, addr: remote, local: local.String(), remote: remote.String()}
	c.readable.L = &c.mu
	c.touch()
	c.activity.busyMs.Store(c.active.Load())
	return c
}

// RemoteAddr returns ip:port of the peer.
func (c *Conn) RemoteAddr() string { return c.remote }

// Peer returns the peer's address.
func (c *Conn) Peer() net.Addr { return c.addr }

// LocalAddr returns ip:port of this end.
func (c *Conn) LocalAddr() string { return c.local }

// PeerVersion returns the version that the peer announced last.
func (c *Conn) PeerVersion() code.Version { return code.Version(c.version.Load()) }

// Encoding is the serialization that the peer used last; requests to it use the same.
func (c *Conn) Encoding() header.Encoding { return header.Encoding(c.enc.Load()) }

// UseEncoding sets the serialization of requests until the peer shows its own.
func (c *Conn) UseEncoding(e header.Encoding) { c.enc.Store(uint32(e)) }

// Alive tells whether the connection is open.
func (c *Conn) Alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.closed
}

// Close ends the connection. Calls that wait on it fail.
func (c *Conn) Close() {
	c.tr.close()
	c.endWaits()
}

// abort is Close by a reset.
func (c *Conn) abort() {
	c.tr.abort()
	c.endWaits()
}

func (c *Conn) touch() { c.active.Store(nowMs()) }

var started = time.Now()

// nowMs is the time by which connections are judged: ms since about the start of the process, never 0. It does not jump, and costs
// one reading of the clock where the time of day costs two.
func nowMs() int64 { return 1 + time.Since(started).Milliseconds() }

// idleSince returns when something last moved, or when the frame began that is still incomplete, in nowMs.
func (c *Conn) idleSince() int64 {
	if p := c.partial.Load(); p != 0 {
		return min(p, c.active.Load())
	}
	return c.active.Load()
}

// requests are the commands that readers parse into.
var requests = sync.Pool{New: func() any { return new(Request) }}

// onData takes the next bytes of the stream, serves every complete frame in them, in order, and then sends what has been
// answered with one call. It keeps nothing of p. An error means that the stream makes no sense any more.
func (c *Conn) onData(p []byte) error {
	c.reading.Lock()
	defer c.reading.Unlock()
	defer c.settleInput()
	if c.frameRoom > 0 {
		c.received.Add(int64(len(p)))
	}
	p = c.skipRefused(p)
	if c.frozen != nil {
		return c.frozen.add(p, c.maxHeld())
	}
	c.touch()
	c.mu.Lock()
	if !c.held && !c.slow && !c.closed && c.inLongRound() {
		c.held = true
		c.startAsideLocked()
	}
	held := c.held
	c.burst = !held
	c.mu.Unlock()
	if !held {
		return c.serveBurst(p)
	}
	return c.hold(p)
}

// resume serves the requests that were held, unless the peer is slow again.
func (c *Conn) resume() error {
	c.reading.Lock()
	defer c.reading.Unlock()
	return c.resumeLocked()
}

func (c *Conn) resumeLocked() error {
	c.mu.Lock()
	awaitsBudget := c.queued != nil && !c.closed
	if !c.held || c.slow || awaitsBudget {
		c.mu.Unlock()
		return nil
	}
	return c.serveHeldLocked()
}

// serveHeldLocked serves c.in. The caller holds reading and c.mu, which it unlocks.
func (c *Conn) serveHeldLocked() error {
	c.held = false
	c.burst = true
	c.mu.Unlock()
	defer c.settleInput()
	p := c.in
	c.in = p[:0] // What is left again moves to the front.
	c.partial.Store(0)
	err := c.serveBurst(p)
	if len(c.in) == 0 {
		c.moveInput(0, nil)
	}
	return err
}

// serveAside serves requests that a poller has left. It reports whether it must be called again.
func (c *Conn) serveAside() (more bool) {
	err := c.resume()
	if err != nil {
		c.abort()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aside = c.held && !c.slow && c.queued == nil && !c.closed && err == nil
	return c.aside
}

// hold keeps requests until the peer has read its replies.
func (c *Conn) hold(p []byte) error {
	if len(c.in)+len(p) > c.maxHeld() {
		return errFlood
	}
	c.store(p)
	return nil
}

func (c *Conn) serveBurst(p []byte) error {
	r := requests.Get().(*Request)
	limit, onBacklog := c.maxBurst.Load(), c.backlogHook(len(p))
	if onBacklog != nil {
		limit = 0
	}
	var served bool
	var err error
	// A panic that no request has caught is in the framing, so the rest of the stream cannot be read.
	if broken := panics.Contain(c.log, func() { served, err = c.frames(r, p, limit) }); broken != nil {
		err = broken
	}
	r.release()
	requests.Put(r)
	switch {
	case served && onBacklog != nil:
		onBacklog()
	case served:
		c.endBurst()
	}
	c.mu.Lock()
	c.burst = false
	c.flushLocked()
	return err
}

// backlogHook returns Router.OnBacklog if it applies to a read of n bytes, and otherwise nil.
func (o *owner) backlogHook(n int) func() {
	if router, ok := o.handler.(*Router); ok && n >= readChunk {
		return router.OnBacklog
	}
	return nil
}

// endBurst calls BurstEnd, or has it called for this connection and others.
func (c *Conn) endBurst() {
	last, lastMs := c.turn, c.turnMs
	c.turnMs = c.active.Load()
	bell, turns := c.bell(), &c.turns
	if bell != nil {
		turns = &bell.turns
	}
	if c.turn = turns.Add(1); c.turn-last > 1 {
		c.sharedUntil = c.active.Load() + sharedMs
	}
	c.round.Store(c.turn - last)
	// Sharing costs more than it saves if clients are many and each is idle. A sample of their bursts
	// still rings the bell, so that inLongRound notices when they all come at once.
	idle := c.turnMs-lastMs > sharedMs && (bell == nil || c.turn%idleSample != 0)
	switch {
	case c.bells == nil || c.turn-last <= crowd || idle:
		c.handler.BurstEnd()
	case bell != nil:
		bell.ring(c.turn, c.active.Load())
	case !c.endingBurst.Swap(true):
		runtime.Gosched() // The readers that are ready serve their requests first.
		c.endingBurst.Store(false)
		c.handler.BurstEnd()
	}
}

// crowd is how many bursts of others there must have been since a connection's last one for its next end to be shared with them.
const crowd = 8

// idleSample is the number of bursts of idle connections of which one is shared.
const idleSample = 16

// sharedMs is how long after a burst of another connection a poller expects more of them.
const sharedMs = 100

// frames serves the complete frames of c.in and p and keeps the rest in c.in. It tells whether there was one.
// A burst ends after each limit bytes, unless limit is 0.
func (c *Conn) frames(r *Request, p []byte, limit int64) (served bool, err error) {
	held := false
	if len(c.in) > 0 {
		p, err = c.completeFrame(r, p)
		if held = errors.Is(err, errWaits); err != nil && !held {
			return true, err
		}
		served = len(c.in) == 0
	}
	since := 0
	for len(p) >= 4 && !held {
		if limit > 0 && int64(since) >= limit {
			since = 0
			c.handler.BurstEnd()
			c.mu.Lock()
			c.flushLocked()
		}
		if held = c.full.Load() && !c.dials && c.pause(); held {
			break
		}
		n, err := c.frameLength(p)
		if err != nil {
			return served, err
		}
		if len(p) < 4+n {
			break
		}
		if err := c.serve(r, p[4:4+n], len(p)); err != nil {
			if held = errors.Is(err, errWaits); held {
				break
			}
			return true, err
		}
		served = true
		p = p[4+n:]
		since += 4 + n
	}
	if len(p) > 0 {
		c.store(p)
		if c.partial.Load() == 0 {
			c.partial.Store(c.active.Load())
		}
	}
	if held {
		return served, nil
	}
	return served, c.reserveFrame(r)
}

// frameLength reads and checks the length word: the bytes that follow it. A peer can be wrong about this
// server's limit, and its connection may carry many clients. So a frame above maxFrameIn leaves the connection
// open, and is refused alone.
func (c *Conn) frameLength(p []byte) (int, error) {
	n := int(int32(binary.BigEndian.Uint32(p)))
	if n < 4 || n > LargestFrame-4 {
		return 0, fmt.Errorf("%w: length %d, and the limit is %d (maxMessageSize raises it)",
			ErrFrame, n, c.maxFrameIn())
	}
	return n, nil
}

// completeFrame adds to the incomplete frame what p has of it, serves it once it is whole, and returns the rest of p.
func (c *Conn) completeFrame(r *Request, p []byte) (rest []byte, err error) {
	if need := 4 - len(c.in); need > 0 {
		need = min(need, len(p))
		c.in, p = append(c.in, p[:need]...), p[need:]
		if len(c.in) < 4 {
			return nil, nil
		}
	}
	n, err := c.frameLength(c.in)
	if err != nil {
		return nil, err
	}
	need := min(4+n-len(c.in), len(p))
	c.store(p[:need])
	p = p[need:]
	if len(c.in) < 4+n {
		return nil, nil
	}
	if err = c.serve(r, c.in[4:], len(c.in)+len(p)); !errors.Is(err, errWaits) {
		c.in = c.in[:0]
		c.partial.Store(0)
	}
	return p, err
}

// serve handles one frame without its length word, or returns errWaits. The frame begins the given
// number of bytes that have been read and not served.
func (c *Conn) serve(r *Request, frame []byte, unserved int) error {
	if err := r.parse(frame, &c.known); err != nil {
		return err
	}
	switch {
	case r.IsResponse():
		_ = panics.Contain(c.log, func() { c.onReply(r.Opaque, frame) }) // The call ends by its timeout.
	case c.isOversized(4 + len(frame)):
		c.refuse(r, code.MessageIllegal, c.describeOversized(4+len(frame)))
	default:
		switch c.admit(r, 4+len(frame), unserved) {
		case waits:
			return errWaits
		case refused:
			c.refuse(r, code.SystemBusy, errNoRoom.Error())
		case admitted:
			c.lastSend.Store(r.charge)
			r.contained = c.log != nil
			if err := panics.Contain(c.log, func() { c.dispatch(r, frame) }); err != nil {
				r.failAfterPanic(err)
			}
			r.contained = false
			r.settle()
		}
	}
	if c.frameRoom+c.replyRoom > 0 {
		c.room.Release(&c.inRoom, take(&c.frameRoom)+take(&c.replyRoom))
	}
	return nil
}

// dispatch gives a parsed request to the handler.
func (c *Conn) dispatch(r *Request, frame []byte) {
	if uint32(r.Enc) != c.enc.Load() {
		c.enc.Store(uint32(r.Enc))
	}
	if int32(r.Version) != c.version.Load() {
		c.version.Store(int32(r.Version))
	}
	r.Conn, r.User, r.frame, r.since, r.state, r.checked = c, "", frame, c.active.Load(), fresh, false
	r.doubt = Doubt{}
	if !r.IsOneway() {
		c.requests.Add(1)
	}
	if code.Request(r.Code) == readClockCode {
		r.Reply(code.Success, "", clockReading{peerMs: processClock(), isRelayed: c.relayed}, nil)
		return
	}
	c.activity.noteRequest(widenedCode(r), r.since)
	if c.keeper != nil {
		c.track(r)
	}
	if d := &c.dismissal; !d.classified {
		d.classify(r)
	} else if d.active.Load() && d.turnAway(r) {
		return
	}
	if c.relayed && refuseRelayed(r) {
		return
	}
	if c.screen != nil && !r.FromPeer() && c.screen(r) {
		return
	}
	if !c.handlerIdentifies && !c.Identified("") && refuseUnidentified(r) {
		return
	}
	c.handler.Serve(r)
}

// onClosed is called once by the reader when the stream has ended.
func (c *Conn) onClosed() {
	c.endWaits()
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	c.closed = true
	c.connState.Close()
	c.connState = nil
	calls, out := c.calls, c.out
	c.calls, c.out = nil, nil
	c.mu.Unlock()
	c.putOutput(out)
	c.hasRead()
	c.reading.Lock()
	_ = c.resumeLocked() // The requests that were held for serveAside may be oneway, and nobody repeats those.
	c.in = nil
	c.settleInput()
	if c.frozen != nil {
		c.frozen.closed = true
	}
	if c.kind == clientPeer {
		c.keeper.AddClients(-1)
	}
	c.reading.Unlock()
	for _, done := range calls {
		done(nil, ErrClosed)
	}
	c.handler.Closed(c)
}

// incomplete tells the reader whether a frame has begun and not ended.
func (c *Conn) incomplete() bool { return c.partial.Load() != 0 }
