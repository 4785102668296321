package remoting

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A sender that gives up on a request cannot take it back: the request may wait in the network, or in
// the buffer of a paused server. So the sender states a deadline on the server's own monotonic clock,
// which it has read before, and the server does not begin the request after that. The reading reached
// the sender later than it was taken, so the deadline passes on the server first. No two clocks are
// compared, and only their rates must be alike.

const (
	// readClockCode asks for the server's clock. The connection answers it, so every server does.
	readClockCode code.Request = 1923
	// clockField holds the answer. Earlier releases and Apache's servers refuse the request.
	clockField = "clock"
	// relayedField is in the answer of a server to which a port keeper has relayed the connection.
	relayedField = "relayed"
	// maxClockAge is how long a reading is used.
	maxClockAge = 30 * time.Second
	// Two clocks are assumed to differ by no more than one part in clockDrift.
	clockDrift = 1000
	// maxLifetime bounds the time to a deadline. A later one is of another process's clock.
	maxLifetime = time.Hour
)

// clockOrigin sets the clocks of any two processes far apart.
var clockOrigin = rand.Int64N(1<<61) + 1<<61

// processClock returns the time in which others state deadlines, in milliseconds. It is positive.
func processClock() int64 { return clockOrigin + nowMs() }

// clockReading is a peer's answer to readClockCode.
type clockReading struct {
	peerMs    int64 // It is 0 if the peer does not observe deadlines.
	received  time.Time
	roundTrip time.Duration
	isRelayed bool
}

// isUsable reports whether the reading is recent. The answer that a peer does not observe
// deadlines holds for as long as the connection.
func (r clockReading) isUsable() bool { return r.peerMs == 0 || time.Since(r.received) < maxClockAge }

// AppendFields implements header.Appender.
func (r clockReading) AppendFields(w *header.Writer) {
	w.Int(clockField, r.peerMs)
	if r.isRelayed {
		w.Bool(relayedField, true)
	}
}

// Deadline is a part of a header, which keeps a server from beginning the request late. The zero
// Deadline adds nothing.
type Deadline struct {
	// At is the local time by which the deadline has passed on the server.
	At     time.Time
	peerMs int64
}

// AppendFields implements header.Appender.
func (d Deadline) AppendFields(w *header.Writer) {
	if d.peerMs != 0 {
		w.Int(rocketmq.DeadlineField, d.peerMs)
	}
}

// Deadline returns a deadline that leaves a request about lifetime to reach the peer, but is no later
// than that of ctx. It is zero if the peer does not observe deadlines. It may ask for the peer's clock.
func (c *Conn) Deadline(ctx context.Context, lifetime time.Duration) (Deadline, error) {
	reading, err := c.readClock(ctx)
	if err != nil || reading.peerMs == 0 {
		return Deadline{}, err
	}
	at := time.Now().Add(lifetime + reading.roundTrip)
	if limit, ok := ctx.Deadline(); ok && limit.Before(at) {
		at = limit
	}
	elapsed := at.Sub(reading.received)
	return Deadline{At: at, peerMs: reading.peerMs + (elapsed - elapsed/clockDrift).Milliseconds()}, nil
}

// PeerFacts are what the server of a dialed connection tells together with its clock.
type PeerFacts struct {
	ObservesDeadlines bool
	// IsRelayed is set if a port keeper has led the connection to another replica than the dialed one.
	IsRelayed bool
}

// DescribePeer may ask for the peer's clock.
func (c *Conn) DescribePeer(ctx context.Context) (PeerFacts, error) {
	reading, err := c.readClock(ctx)
	if err != nil {
		return PeerFacts{}, err
	}
	return PeerFacts{ObservesDeadlines: reading.peerMs != 0, IsRelayed: reading.isRelayed}, nil
}

func (c *Conn) readClock(ctx context.Context) (*clockReading, error) {
	if last := c.peerClock.Load(); last != nil && last.isUsable() {
		return last, nil
	}
	asked := time.Now()
	reply, err := c.Call(ctx, readClockCode, nil, nil)
	if err != nil {
		return nil, err
	}
	reading := &clockReading{received: time.Now(), roundTrip: time.Since(asked)}
	if text, ok := reply.Ext(clockField); ok {
		reading.peerMs, _ = strconv.ParseInt(text, 10, 64) // Text that is no number yields 0.
	}
	_, reading.isRelayed = reply.Ext(relayedField)
	c.peerClock.Store(reading)
	return reading, nil
}

// Remaining returns the time until the request's Deadline, and whether it has one. The time is not
// positive if the deadline has passed, is malformed, or was meant for another process. A one-way
// request has none, because its sender does not repeat it.
func (r *Request) Remaining() (time.Duration, bool) {
	text, ok := r.extBytes(rocketmq.DeadlineField)
	if !ok || r.IsOneway() {
		return 0, false
	}
	deadline, err := strconv.ParseInt(string(text), 10, 64)
	now := processClock()
	if err != nil || deadline <= now || deadline-now > maxLifetime.Milliseconds() {
		return 0, true
	}
	// The present millisecond is partly over.
	return time.Duration(deadline-now-1) * time.Millisecond, true
}
