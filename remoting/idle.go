package remoting

import (
	"sync/atomic"
	"time"

	"github.com/cloudwego/netpoll"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// A consumer without messages still makes a request every few seconds. Waking a processor for such a request costs
// several times as much as serving it. So a broker with many connections gives the idle ones to a poller of their
// own, which serves them together, in rounds.
//
// A connection is idle while it makes only routine requests, and its polls wait in vain. It returns to its usual poller
// as soon as that ends, or when it has requests in successive rounds. Replies never wait. A connection that has sent a
// message to this process is never idle, however seldom it sends.

const (
	// idleAfterMs is how long a connection must not have been busy to count as idle.
	idleAfterMs = 20_000
	// idleFromConns is the number of connections below which their requests are too rare to share a round.
	idleFromConns = 500
	// idleRest is the pause between two rounds of the idle poller.
	idleRest = 50 * time.Millisecond
	// maxIdleRun is the number of successive rounds after which a connection counts as busy.
	maxIdleRun = 3
)

// activity tells the connections of idle consumers from others.
type activity struct {
	hasSent atomic.Bool
	// busyMs is nowMs of the opening, or of the last request or reply that an idle consumer does not have.
	busyMs atomic.Int64
	// run counts the successive rounds of the idle poller that have read the connection, the last of them at roundMs.
	// Only that poller uses them.
	run     int
	roundMs int64
}

// noteRequest records a request that has arrived at a time in nowMs.
func (a *activity) noteRequest(rc code.Request, ms int64) {
	switch {
	case a.hasSent.Load(), isRoutine(rc):
	case rocketmq.IsSend(rc):
		a.hasSent.Store(true)
	default:
		a.busyMs.Store(ms)
	}
}

// noteRound records that the idle poller reads the connection.
func (a *activity) noteRound(ms int64) {
	if ms-a.roundMs > 2*idleRest.Milliseconds() {
		a.run = 0
	}
	a.run++
	a.roundMs = ms
	if a.run >= maxIdleRun {
		a.busyMs.Store(ms)
	}
}

func (a *activity) isIdle(ms int64) bool {
	return !a.hasSent.Load() && ms-a.busyMs.Load() >= idleAfterMs
}

// isRoutine reports whether consumers make a request again and again while they have no messages.
func isRoutine(rc code.Request) bool {
	switch rc {
	case code.HeartBeat, code.UpdateConsumerOffset, code.GetConsumerListByGroup, code.QueryAssignment, code.LockBatchMQ:
		return true
	default:
		return isPoll(rc)
	}
}

// noteReply records the reply to a request. A poll that was not held may be followed by the next one at once, as when
// a filter rejects a backlog.
func (t *Ticket) noteReply(result code.Response, ms int64) {
	c := t.Conn
	if hasWaitedInVain := t.held && result != code.Success; hasWaitedInVain || !isPoll(t.code) {
		return
	}
	c.activity.busyMs.Store(ms)
	if p, onPoller := c.tr.(*polled); onPoller && p.withIdle.Load() {
		p.leave(p.presentStay(), p.rejoin)
	}
}

// isIdle reports whether the connection belongs with the idle poller. One on which a replica forwards the
// requests of its clients never does.
func (p *polled) isIdle() bool {
	c := p.conn
	isIdleClient := c.dismissal.clientSince.Load() != 0 && c.activity.isIdle(c.active.Load())
	return isIdleClient && p.usesIdlePoller()
}

// usesIdlePoller reports whether the connection's server has an idle poller, and enough connections for it.
func (p *polled) usesIdlePoller() bool {
	return p.conn.bells != nil && pollers.idle != nil && p.server.cfg.Count.Load() >= idleFromConns
}

// idlePoller reads the idle connections. Each event rings its bell, which has it rest.
type idlePoller struct {
	poller
	bell *bell
	// hasRested is set from a rest until the next ring. Only the poller's goroutine uses it.
	hasRested bool
}

// newIdlePoller returns nil if poll is one of the others, because the program has started netpoll itself.
func newIdlePoller(poll netpoll.Poll, others []poller, rest func()) (_ *idlePoller, err error) {
	for i := range others {
		if others[i].Poll == poll {
			return nil, nil
		}
	}
	p := &idlePoller{poller: poller{Poll: poll}}
	p.bell, err = newBell(&p.poller, func() {
		// The kernel may report the next ring before the events that came during a rest. So that ring is made
		// here, and has no rest.
		p.hasRested = !p.hasRested
		if p.hasRested {
			rest()
			p.bell.ring(0, 0)
		}
	})
	return p, err
}

// serveIdle serves an event on the idle poller. It reports false if the stream makes no sense.
func (p *polled) serveIdle() bool {
	pollers.idle.bell.ring(0, 0)
	p.conn.activity.noteRound(nowMs())
	return p.onReadable()
}
