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
// A connection returns to its usual poller as soon as it gets a message or makes another kind of request. So only
// routine requests and that one other can wait. Replies never do. A connection that has ever sent a message is never
// idle, however seldom it sends.

const (
	// idleAfterMs is how long a connection must not have been busy to count as idle.
	idleAfterMs = 20_000
	// idleFromConns is the number of connections below which their requests are too rare to share a round.
	idleFromConns = 500
	// idleRest is the pause between two rounds of the idle poller.
	idleRest = 50 * time.Millisecond
)

// activity tells the connections of idle consumers from others.
type activity struct {
	hasSent atomic.Bool
	// busyMs is nowMs of the opening, or of the last request or reply that an idle consumer does not have.
	busyMs atomic.Int64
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

func (a *activity) isIdle(ms int64) bool {
	return !a.hasSent.Load() && ms-a.busyMs.Load() >= idleAfterMs
}

// isRoutine reports whether consumers make a request again and again while they have no messages.
func isRoutine(rc code.Request) bool {
	return isPoll(rc) || rc == code.HeartBeat || rc == code.UpdateConsumerOffset ||
		rc == code.GetConsumerListByGroup || rc == code.QueryAssignment || rc == code.LockBatchMQ
}

// noteReply records the reply to a request.
func (c *Conn) noteReply(rc code.Request, result code.Response, ms int64) {
	if hasMessages := result == code.Success && isPoll(rc); !hasMessages {
		return
	}
	c.activity.busyMs.Store(ms)
	if p, onPoller := c.tr.(*polled); onPoller && p.withIdle.Load() {
		p.leave(p.presentStay(), p.rejoin)
	}
}

// isIdle reports whether the connection belongs with the idle poller. That of a server, which carries the requests
// of many clients, never does.
func (p *polled) isIdle() bool {
	c := p.conn
	isClient := c.dismissal.clientSince.Load() != 0
	isCrowd := c.bells != nil && p.server.cfg.Count.Load() >= idleFromConns
	return isCrowd && isClient && c.activity.isIdle(c.active.Load()) && pollers.idle != nil
}

// idlePoller reads the idle connections. Its bell rings behind the events of a round, and has it rest.
type idlePoller struct {
	poller
	bell *bell
}

// newIdlePoller returns nil if poll is one of the others, because the program has started netpoll itself.
func newIdlePoller(poll netpoll.Poll, others []poller) (_ *idlePoller, err error) {
	for i := range others {
		if others[i].Poll == poll {
			return nil, nil
		}
	}
	p := &idlePoller{poller: poller{Poll: poll}}
	p.bell, err = newBell(&p.poller, func() { time.Sleep(idleRest) })
	return p, err
}

// serve calls read for an event of a client's socket.
func (p *idlePoller) serve(read func() bool) bool {
	p.bell.ring(0, 0)
	return read()
}
