package remoting

import (
	"context"
	"math/bits"
	"sync"
	"time"
	"unsafe"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// smallBytes is the size up to which a frame or a reply needs no room. Heartbeats and the
	// requests of an election therefore never wait for it.
	smallBytes = 4 << 10
	// keepInput is the largest buffer of input that a connection keeps while it does not need it.
	keepInput = 64 << 10
	// Reads are small while the input without a reservation exceeds the room divided by aheadDivisor.
	aheadDivisor = 4
	// See turnSize.
	roundBytes, minTurn = 128 << 10, 16 << 10

	// While the room is short, a connection that holds some of it must move minProgress bytes within
	// stallChecks checks, or it is closed.
	minProgress   = 16 << 10
	stallChecks   = 8
	stallInterval = 250 * time.Millisecond
)

// inputs holds the first bytes of free buffers above keepInput, in four sizes for each power of two.
var inputs [4 * bits.UintSize]sync.Pool

// inputClass returns the pool and the capacity of a buffer for n bytes.
func inputClass(n int) (_ *sync.Pool, capacity int) {
	shift := bits.Len(uint(n-1)) - 3
	steps := (n - 1) >> shift
	return &inputs[4*shift+steps%4], (steps + 1) << shift
}

// store appends to c.in. p may be a later part of its buffer. A large frame gets its whole buffer at
// once if it has the room, and otherwise the buffer grows with what arrives.
func (c *Conn) store(p []byte) {
	switch n := len(c.in) + len(p); {
	case n <= cap(c.in) || n <= keepInput/2:
		c.in = append(c.in, p...)
	case n <= int(c.frameRoom):
		c.moveInput(int(c.frameRoom), p)
	default:
		c.moveInput(max(n, len(c.in)/2*3), p)
	}
}

// moveInput puts c.in and p into a new buffer for n bytes.
func (c *Conn) moveInput(n int, p []byte) {
	old := c.in
	c.in = append(append(newInput(n), old...), p...)
	if cap(old) > keepInput {
		if pool, capacity := inputClass(cap(old)); capacity == cap(old) {
			pool.Put(unsafe.SliceData(old))
		}
	}
}

func newInput(n int) []byte {
	if n <= keepInput {
		return make([]byte, 0, n)
	}
	pool, capacity := inputClass(n)
	if first, ok := pool.Get().(*byte); ok {
		return unsafe.Slice(first, capacity)[:0]
	}
	return make([]byte, 0, capacity)
}

// settleInput ends each use of c.in. It returns the bytes that are not needed any more, and decides
// whether the reader goes on. The caller holds reading.
func (c *Conn) settleInput() {
	if needed := max(len(c.in), int(c.frameRoom)); cap(c.in) > max(keepInput, 2*needed) {
		c.moveInput(needed, nil)
	}
	if c.room == nil {
		return
	}
	c.window.Release(&c.inWindow, take(&c.credit))
	c.room.Release(&c.inRoom, take(&c.replyRoom))
	if len(c.in) == 0 {
		c.room.Release(&c.inRoom, take(&c.frameRoom))
	}
	ahead := max(0, int64(len(c.in))-max(c.frameRoom, smallBytes))
	if ahead != c.ownAhead {
		c.ahead.Add(ahead - c.ownAhead)
		c.ownAhead = ahead
	}
	if c.frameRoom != c.reserved.Load() || c.frameRoom > 0 {
		c.reserved.Store(c.frameRoom)
		c.missing.Store(max(0, c.frameRoom-int64(len(c.in))))
	}
	if len(c.in) > 0 || c.frozen != nil || c.stopped.Load() {
		c.decideReading()
	}
}

// decideReading stops the reader while further requests could only be kept.
func (c *Conn) decideReading() {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasEnough := c.held && c.ownAhead > 0
	stop := hasEnough || c.queued != nil
	if c.frozen != nil {
		stop = len(c.frozen.pending) >= readChunk
	}
	stop = stop && !c.ending
	if c.stopped.Swap(stop) && !stop {
		c.readable.Broadcast()
	}
}

// readSize returns how many bytes the next read may take. A large frame is read only to its end, so
// that its buffer suffices if it has to wait.
func (c *Conn) readSize() int {
	missing := int(min(c.missing.Load(), readChunk))
	if missing > 0 && c.reserved.Load() > readChunk {
		return missing
	}
	if ahead := c.ahead.Load(); ahead > 0 && ahead > c.room.Limit()/aheadDivisor {
		return max(missing, smallBytes)
	}
	return readChunk
}

// turnSize returns how many bytes a poller reads of the connection in one round, or 0 for no bound.
//
// A consumer gets one batch of each queue in a round, however much the producers have sent in it.
// So while consumers take large batches, the connections of a round share roundBytes. A large
// frame gets more, so that it needs at most frameTurns rounds.
func (c *Conn) turnSize() int {
	if c.active.Load() >= c.pulledUntil.Load() {
		return 0
	}
	const frameTurns = 16
	return int(max(minTurn, roundBytes/max(1, c.round.Load()), c.reserved.Load()/frameTurns))
}

// keepOut accounts for delta bytes of output above highWater.
func (c *Conn) keepOut(delta int) {
	if delta == 0 || c.room == nil {
		return
	}
	c.keptOut.Add(int64(delta))
	if delta > 0 {
		c.room.Force(&c.inRoom, int64(delta))
	} else {
		c.room.Release(&c.inRoom, int64(-delta))
	}
}

// over is the part of n bytes of output that counts.
func over(n int) int { return max(0, n-highWater) }

// admitReply reports whether a reply with a body of size bytes may follow the pending output. The
// replies to held requests could not wait for room, and one message can wake thousands of them.
func (c *Conn) admitReply(pending, size int) bool {
	if size <= smallBytes || c.room == nil {
		return true
	}
	c.lastReply.Store(int64(size))
	if size >= minTurn {
		c.pulledUntil.Store(nowMs() + sharedMs)
	}
	return over(pending+size) == 0 || !c.room.Overdrawn(&c.inRoom)
}

// progress is how far a peer had come when it last moved, and how many checks ago that was.
type progress struct {
	bytes  int64
	checks int
}

// next returns the state after a check that finds the peer at a position.
func (p progress) next(bytes int64) progress {
	if max(bytes-p.bytes, p.bytes-bytes) >= minProgress {
		return progress{bytes: bytes}
	}
	return progress{p.bytes, p.checks + 1}
}

// position reports whether the connection holds room that only its peer can free, and returns a
// number that changes by the bytes that the peer moves to that end.
func (c *Conn) position() (bytes int64, owes bool) {
	c.mu.Lock()
	slow := c.slow
	c.mu.Unlock()
	switch {
	case slow && c.keptOut.Load()+c.reserved.Load() > 0:
		bytes = c.drained.Load()
		withSocket(c.tr, func(fd int) { bytes -= unsentBytes(fd) })
		return bytes, true
	case c.missing.Load() > 0 && c.reading.TryLock(): // While a frame is served, missing is out of date.
		owes = c.missing.Load() > 0
		c.reading.Unlock()
		withSocket(c.tr, func(fd int) { owes = owes && !hasUnread(fd) })
	}
	return c.received.Load(), owes
}

// closeStalled closes the connections that make no progress while others need their room.
func (s *Server) closeStalled(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.roomShort:
		}
		seen := s.checkProgress(nil)
		for clock.Pause(ctx, s.stallInterval) && s.room.Short() {
			seen = s.checkProgress(seen)
		}
	}
}

// checkProgress makes one check, and returns what the next one needs.
func (s *Server) checkProgress(before map[*Conn]progress) map[*Conn]progress {
	seen := map[*Conn]progress{}
	closed := 0
	for _, c := range s.Conns() {
		bytes, owes := c.position()
		if !owes {
			continue
		}
		seen[c] = before[c].next(bytes)
		if seen[c].checks == stallChecks {
			s.refusals.Add(s.room.Name, c.entry.Owner())
			c.abort()
			closed++
		}
	}
	if closed > 0 {
		s.log.Warn("incomplete requests and unread replies use too much memory; closed the stalled connections",
			zap.Int("connections", closed), zap.Int64("limit", s.room.Limit()))
	}
	return seen
}
