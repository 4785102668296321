package bench

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// slot tracks one request in flight.
type slot struct {
	opaque int32 // of the request in flight; 0 if there is none
	queue  int32
	floor  int64     // the queue's highest acknowledged offset at the time of the send
	due    time.Time // the scheduled send time
}

// sendConn is one connection of a send load.
type sendConn struct {
	load   *sendLoad
	index  int
	nc     net.Conn
	in     *frameReader
	frames *frameEncoder
	parsed remoting.Command // scratch space for signing
	parser replyParser
	times  *timetable
	out    []byte // buffered requests, owned by the sending goroutine

	mu sync.Mutex
	// guarded by mu, because an open loop sends and receives on two goroutines
	slots  []slot
	free   []int32
	acked  []int64     // by queue: the highest offset acknowledged, -1 for none
	seen   []offsetSet // by queue
	left   int64       // messages still to be sent
	queue  int32       // of the next message
	serial int64
	ended  bool // nothing more is sent
	tally

	freed lifecycle.Signal // tells the open loop's writer that a slot has become free
}

func newSendConn(l *sendLoad, index int, nc net.Conn, f *frameEncoder) *sendConn {
	c := &sendConn{
		load: l, index: index, nc: nc, in: newFrameReader(nc), frames: f, tally: newTally(),
		slots: make([]slot, l.InFlight), acked: make([]int64, l.Queues), seen: make([]offsetSet, l.Queues),
		left: 1<<63 - 1, queue: int32(index) % l.Queues, freed: lifecycle.NewSignal(),
		serial: int64(index) << 34, // connections do not share unique keys
	}
	c.parser.batch, c.parser.bare = l.Batch, l.Bare
	if l.Messages > 0 {
		c.left = sharePerConn(l.Messages, index, l.Conns)
	}
	for i := range c.slots {
		c.free = append(c.free, int32(i))
	}
	for q := range c.acked {
		c.acked[q] = -1
	}
	return c
}

// run sends until the load ends, and waits for the outstanding replies.
func (c *sendConn) run(ctx context.Context, times *timetable) error {
	c.times = times
	if err := c.nc.SetReadDeadline(times.end.Add(drainTime)); err != nil {
		return err
	}
	unblock := context.AfterFunc(ctx, func() { _ = c.nc.Close() })
	defer unblock()
	err := error(nil)
	if c.load.Rate > 0 {
		err = c.openLoop(ctx)
	} else {
		err = c.closedLoop()
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (c *sendConn) closedLoop() error {
	for {
		if err := c.fillSlots(); err != nil {
			return err
		}
		if more, err := c.receive(); !more {
			return err
		}
	}
}

// fillSlots fills every free slot and sends.
func (c *sendConn) fillSlots() error {
	now := time.Now()
	for c.prepare(now, now) {
		if c.load.Coalesce {
			continue
		}
		if err := c.write(); err != nil {
			return err
		}
		now = time.Now()
	}
	return c.write()
}

// prepare assigns a slot to the next message and buffers its request. It returns false if no slot
// is free or the load has ended.
func (c *sendConn) prepare(due, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left <= 0 || c.times.over(now) {
		c.ended = true
		return false
	}
	if len(c.free) == 0 {
		return false
	}
	i := c.free[len(c.free)-1]
	c.free = c.free[:len(c.free)-1]
	s := &c.slots[i]
	turn := int32(c.serial % ((opaqueMax-opaqueBase)/int64(len(c.slots)) - 1))
	*s = slot{opaque: opaqueBase + turn*int32(len(c.slots)) + i, queue: c.queue, floor: c.acked[c.queue], due: due}
	start := len(c.out)
	c.out = c.frames.append(c.out, &outgoing{
		opaque: s.opaque, queue: s.queue, bornMs: now.UnixMilli(), serial: c.serial,
		stamp: int64(due.Sub(c.times.start)),
	})
	c.frames.sign(c.out[start:], &c.parsed)
	c.serial += c.load.perRequest()
	c.left -= c.load.perRequest()
	if c.queue++; c.queue == int32(len(c.acked)) {
		c.queue = 0
	}
	return true
}

func (c *sendConn) write() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.nc.Write(c.out)
	c.out = c.out[:0]
	return err
}

// receive reads once and handles the replies. more is false after the last reply or a timeout.
func (c *sendConn) receive() (more bool, err error) {
	if c.idle() {
		return false, nil
	}
	if err := c.in.fill(); isTimeout(err) {
		c.countLost()
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("read the replies to sends on connection %d: %w", c.index, err)
	}
	now := time.Now()
	measured := c.times.measures(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		frame, err := c.in.next()
		if err != nil {
			return false, err
		}
		if frame == nil {
			return true, nil
		}
		r, err := c.parser.parse(frame)
		if err != nil {
			return false, err
		}
		c.handleReply(&r, now, measured)
	}
}

// handleReply validates a reply and frees its slot.
func (c *sendConn) handleReply(r *sendReply, now time.Time, measured bool) {
	i := int(r.opaque-opaqueBase) % len(c.slots)
	if r.opaque < opaqueBase || c.slots[i].opaque != r.opaque {
		c.violate("a reply with opaque %d, which is not in flight", r.opaque)
		return
	}
	s := c.slots[i]
	c.slots[i].opaque = 0
	c.free = append(c.free, int32(i))
	if r.code != code.Success {
		c.fail(r.code)
		return
	}
	if c.load.OnAck != nil {
		c.load.OnAck(s.due, now)
	}
	if measured {
		c.countMany(c.load.perRequest(), now.Sub(s.due), now)
	}
	if !c.load.Bare {
		c.checkPlace(&s, r)
	}
}

// checkPlace validates the queue and the offsets that a reply gives to the messages of a request.
func (c *sendConn) checkPlace(s *slot, r *sendReply) {
	if r.queue != s.queue {
		c.violate("a message for queue %d was stored in queue %d", s.queue, r.queue)
		return
	}
	if r.offset <= s.floor {
		c.violate("queue %d: offset %d was given out after offset %d had been acknowledged",
			s.queue, r.offset, s.floor)
	}
	last := r.offset + c.load.perRequest() - 1
	for offset := r.offset; offset <= last; offset++ {
		if !c.seen[s.queue].add(offset) {
			c.violate("queue %d: offset %d was given out twice", s.queue, offset)
		}
	}
	c.acked[s.queue] = max(c.acked[s.queue], last)
}

// idle reports whether sending has ended and all replies have arrived.
func (c *sendConn) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended && len(c.free) == len(c.slots)
}

// countLost counts the requests in flight as lost.
func (c *sendConn) countLost() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.slots) - len(c.free); n > 0 {
		c.errors[lost] += int64(n)
	}
}
