package remoting

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// A server slows a client by not reading its connection. Three things can have to wait for bytes:
//
//   - A frame that has not arrived whole needs its size in the room before more of it is read.
//   - A pull or a pop needs the size of the connection's last large reply, while the room is short.
//   - A send needs its size in the window, and keeps that until it is answered.
//
// A connection waits for one of them at a time, and its later requests wait behind that one.

const (
	// minCharge is the least that a send takes of the window, which so bounds their number too.
	minCharge = 1 << 10
	// One turn takes the sends that were read together, up to the window divided by turnDivisor.
	turnDivisor = 32
	// carriedClients is the number of turns for the connection of a follower or a proxy.
	carriedClients = 16
)

// errWaits means that a frame was not served, and must be kept.
var errWaits = errors.New("the request waits for its turn")

// admission is what a connection has of its server's budgets. The budgets guard the accounts, and
// Conn.reading guards the rest.
type admission struct {
	inRoom, inWindow flow.Account

	frameRoom int64 // It is reserved for the first frame of Conn.in.
	replyRoom int64 // It is reserved for the next reply of this burst.
	credit    int64 // It is taken from the window for the sends of this burst.
	// overdue is when a request has last waited in vain, or zero. Those behind it have waited as long.
	overdue time.Time
	// waitedInVain is set from then until that request is looked at again.
	waitedInVain bool
	// lastWait is when a send has last begun to wait. Since the waits began, no send has arrived sooner
	// after its bornTimestamp than leastLag, which includes the difference of the clocks.
	lastWait time.Time
	leastLag time.Duration
	skip     int // So many bytes of a refused frame are still to come.
}

// decision says what becomes of a request that needs bytes.
type decision byte

const (
	admitted decision = iota
	waits
	refused
)

// need describes the bytes that a request needs.
type need struct {
	budget  *flow.Budget
	account *flow.Account
	bytes   int64
	into    *int64 // The field of admission that gets the bytes.
}

// admit decides on a parsed request of size bytes, which begins the given number of unserved bytes.
func (c *Conn) admit(r *Request, size, unserved int) decision {
	switch rc := widenedCode(r); {
	case c.window != nil && rocketmq.IsSend(rc):
		if hasHadTurn(r, c) {
			break
		}
		charge := int64(max(size, minCharge))
		if c.credit < charge {
			c.window.Release(&c.inWindow, take(&c.credit))
			turn := max(charge, min(int64(unserved), c.window.Limit()/turnDivisor))
			if d := c.obtain(need{c.window, &c.inWindow, turn, &c.credit}, r, r.wantsReply); d != admitted {
				return d
			}
		}
		c.credit -= charge
		r.charge = int32(charge)
	case c.room != nil && isPoll(rc) && c.replyRoom == 0 && c.room.Short():
		return c.obtain(need{c.room, &c.inRoom, max(c.lastReply.Load(), smallBytes), &c.replyRoom}, r, r.wantsReply)
	}
	return admitted
}

// hasHadTurn reports whether a follower's window holds a send. A second wait would outlast the short deadline
// of its copy, and later sends would overtake its repetition. Like any forwarded request, it needs a member.
func hasHadTurn(r *Request, c *Conn) bool {
	if c.dismissal.clientSince.Load() != 0 {
		return false
	}
	_, marked := r.Ext(rocketmq.TurnField)
	_, forwarded := r.Ext(rocketmq.HopField)
	return marked && forwarded
}

// take returns a number and sets it to 0.
func take(n *int64) int64 {
	was := *n
	*n = 0
	return was
}

func (r *Request) wantsReply() bool { return !r.IsOneway() && !r.IsResponse() }

// obtain takes bytes, or has the connection wait for them. Nobody would repeat a request that is not
// refusable, so it waits for as long as its connection lasts, and is then admitted. r is parsed if
// it is refusable.
func (c *Conn) obtain(n need, r *Request, refusable func() bool) decision {
	waitedInVain := c.waitedInVain
	c.waitedInVain = false
	clients := int64(1)
	if c.dismissal.classified && c.dismissal.clientSince.Load() == 0 && !c.represents {
		clients = carriedClients
	}
	if claim := n.budget.Take(n.account, n.bytes, clients); claim != nil {
		mayRefuse := refusable()
		wait := forever
		if mayRefuse && waitedInVain {
			wait = 0
		} else if mayRefuse {
			wait = c.timeoutFor(r, clients == 1)
		}
		switch {
		case wait > 0 && c.startWaiting(n, claim, wait):
			return waits
		case !n.budget.Cancel(claim): // It has just been granted.
		case mayRefuse:
			c.refusals.Add(n.budget.Name, c.entry.Owner())
			return refused
		default:
			n.budget.Force(n.account, n.bytes)
		}
	}
	*n.into += n.bytes
	return admitted
}

// startWaiting holds the requests until a claim is decided. It reports false if the connection ends.
func (c *Conn) startWaiting(n need, claim *flow.Claim, wait time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ending {
		return false
	}
	ended := make(chan struct{})
	c.held = true
	c.queued = ended
	c.senders.Go(func() {
		select {
		case <-claim.Granted:
		case <-time.After(wait):
		case <-ended:
		}
		if c.endWaiting(n, claim) != nil {
			c.abort()
		}
	})
	return true
}

// endWaiting serves or refuses the requests that have waited for a claim.
func (c *Conn) endWaiting(n need, claim *flow.Claim) error {
	if !c.member.Load() && c.serving.enter() {
		defer c.serving.leave()
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	if n.budget.Cancel(claim) {
		c.overdue = time.Now()
		c.waitedInVain = true
	} else {
		*n.into += n.bytes
	}
	c.touch()
	c.mu.Lock()
	c.queued = nil
	err := c.serveHeldLocked()
	c.waitedInVain = false
	return err
}

// reserveFrame obtains the room for the incomplete frame in c.in. A frame that is refused is
// answered by its header, and the rest of it is dropped as it arrives.
func (c *Conn) reserveFrame(r *Request) error {
	if c.room == nil || len(c.in) <= smallBytes {
		return nil
	}
	size := 4 + int(binary.BigEndian.Uint32(c.in))
	headEnd := prefixBytes + int(binary.BigEndian.Uint32(c.in[4:])&maxHeadBytes)
	switch {
	case len(c.in) < headEnd && headEnd <= keepInput:
		return nil // The header may show that the frame needs no room.
	case c.isOversized(size):
		return c.skipOversized(r, size, headEnd)
	case c.frameRoom > 0:
		return nil
	}
	parsed := r.parse(c.in[4:], &c.known) == nil
	if parsed && !r.IsResponse() && c.checkSend != nil && rocketmq.IsSend(widenedCode(r)) {
		if err := c.checkSend(&r.Command, size-headEnd); err != nil {
			rc, remark := Verdict(err)
			c.skipFrame(r, size, rc, remark)
			return nil
		}
	}
	refusable := func() bool { return parsed && r.wantsReply() }
	if c.obtain(need{c.room, &c.inRoom, int64(size), &c.frameRoom}, r, refusable) == refused {
		c.skipFrame(r, size, code.SystemBusy, errNoRoom.Error())
	}
	return nil
}

// skipOversized is reserveFrame for a frame above the limit. At most its header gets room.
func (c *Conn) skipOversized(r *Request, size, headEnd int) error {
	if len(c.in) < headEnd {
		if c.frameRoom == 0 {
			c.obtain(need{c.room, &c.inRoom, int64(headEnd), &c.frameRoom}, r, func() bool { return false })
		}
		return nil
	}
	if err := r.parse(c.in[4:], &c.known); err != nil {
		return err
	}
	c.skipFrame(r, size, code.MessageIllegal, c.describeOversized(size))
	return nil
}

func (c *Conn) describeOversized(frameBytes int) string {
	return fmt.Sprintf("the request has %d bytes, and the limit is %d (maxMessageSize raises it)",
		frameBytes, c.maxFrameIn())
}

// skipFrame refuses the incomplete frame of size bytes in c.in, whose header is r. The call to which a
// skipped reply belongs ends by its timeout.
func (c *Conn) skipFrame(r *Request, size int, rc code.Response, remark string) {
	if !r.IsResponse() {
		c.refuse(r, rc, remark)
	}
	c.skip = size - len(c.in)
	c.in = c.in[:0]
}

// skipRefused returns what p has beyond a refused frame.
func (c *Conn) skipRefused(p []byte) []byte {
	n := min(c.skip, len(p))
	c.skip -= n
	if n > 0 && c.skip == 0 {
		c.partial.Store(0)
	}
	return p[n:]
}

// refuse answers a parsed request that the handler does not get.
func (c *Conn) refuse(r *Request, rc code.Response, remark string) {
	if !r.IsOneway() {
		c.requests.Add(1)
	} else if rc == code.MessageIllegal { // It is too large, and its client gets no answer that would say so.
		c.log.Warn("a one-way request is dropped", zap.String("peer", c.RemoteAddr()), zap.String("reason", remark))
	}
	r.Conn = c
	r.Code = int32(widenedCode(r))
	r.since = c.active.Load()
	r.Reply(rc, remark, nil, nil)
}

var errNoRoom = errors.New(overload + ", too many bytes are in progress")

// settle returns the request's bytes to the window, unless a ticket or a lane has taken them over.
func (r *Request) settle() {
	if r.state != parked {
		r.uncharge()
	}
	r.charge = 0
}

func (r *Request) uncharge() {
	r.Conn.window.Release(&r.Conn.inWindow, int64(r.charge))
	r.charge = 0
}

// Settle returns the bytes of a send to ServerConfig.Window now. It is for an answer that is
// delayed on purpose. No earlier copy of the ticket may be used afterwards.
func (t *Ticket) Settle() {
	t.Conn.window.Release(&t.Conn.inWindow, int64(t.charge))
	t.charge = 0
}

// awaitReadable blocks the connection's reader while it must not read.
func (c *Conn) awaitReadable() {
	if !c.stopped.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.stopped.Load() {
		c.readable.Wait()
	}
}

// endWaits lets the reader go on to the end of a stream that has been closed.
func (c *Conn) endWaits() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queued != nil && !c.ending {
		close(c.queued)
	}
	c.ending = true
	c.stopped.Store(false)
	c.readable.Broadcast()
}
