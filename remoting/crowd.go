package remoting

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// After a failover, thousands of clients connect and rebalance at once. Go runs goroutines in the order in
// which they became ready, and a poller serves all its ready connections before it looks for more. A
// heartbeat or a replica's acknowledgement would then wait behind the whole crowd. The master would lose
// its role, and the next master would get the same crowd.
//
// So a server with ServerConfig.ShareBursts bounds the work for clients that can be ahead of other work:
//
//   - Only a few goroutines serve clients or shake hands at once. The others wait at a gate, outside the
//     scheduler's queues.
//   - A poller whose round has become long leaves the further connections to a few workers.
//
// Members of the cluster pass no gate. But Go gives no goroutine priority, so they can still be late by a
// second. While Server.Crowded holds, the broker therefore asks the controllers for a longer
// heartbeat timeout.

const (
	// maxServing is the number of goroutines that may serve the connections of clients at once.
	maxServing = 64
	// stallTime is how long a gate may stand still before it lets its waiters pass. Its holders then wait
	// for something other than a processor, such as a hanging disk, and tools must still get answers.
	stallTime = time.Second
	// A server is crowded for crowdedFor after a client has waited crowdedWait at a gate.
	crowdedWait, crowdedFor = 200 * time.Millisecond, 10 * time.Second
	// A round of a poller is long when it has had both longRoundTurns bursts and longRoundMs.
	longRoundTurns, longRoundMs = 64, 20
)

// gate bounds the number of goroutines that do a kind of work. A nil gate bounds nothing.
type gate struct {
	places chan struct{}
	exits  atomic.Int64
	waits  waitMeter
}

// waitMeter remembers whether a client has recently waited long at a gate.
type waitMeter struct {
	crowdedUntil atomic.Pointer[time.Time]
}

// note records that a client has waited since a time.
func (m *waitMeter) note(since time.Time) {
	if now := time.Now(); now.Sub(since) >= crowdedWait {
		m.crowdedUntil.Store(new(now.Add(crowdedFor)))
	}
}

func (m *waitMeter) crowded() bool {
	until := m.crowdedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// Crowded reports whether clients have recently come faster than the server could serve them.
// Waits at a gate that nobody leaves do not count: their cause is something like a hanging disk,
// for which the master should be replaced without delay.
func (s *Server) Crowded() bool {
	if s.serving == nil {
		return false
	}
	return s.serving.waits.crowded() || s.handshakes.waits.crowded()
}

func newGate(places int) *gate { return &gate{places: make(chan struct{}, places)} }

// limitCrowds creates the gates of a server.
func (s *Server) limitCrowds() {
	s.serving = newGate(maxServing)
	// Go looks for network events only every 10 ms while no processor is idle, and then takes 128 of them.
	// If handshakes kept all processors busy, the events of members would wait behind those of the crowd.
	s.handshakes = newHandshakeGate(max(1, runtime.GOMAXPROCS(0)/2))
}

// enterWithin reports whether it has taken a place, which the caller must then give up with leave.
func (g *gate) enterWithin(waitLimit time.Duration) bool {
	select {
	case g.places <- struct{}{}:
		return true
	default:
	}
	began := time.Now()
	timer := time.NewTimer(waitLimit)
	defer timer.Stop()
	select {
	case g.places <- struct{}{}:
		g.waits.note(began)
		return true
	case <-timer.C:
		return false
	}
}

// enter waits for a place, unless the gate stands still. It reports whether the caller must call leave.
func (g *gate) enter() bool {
	if g == nil {
		return false
	}
	for {
		exits := g.exits.Load()
		if g.enterWithin(stallTime) {
			return true
		}
		if g.exits.Load() == exits {
			return false
		}
		g.waits.note(time.Now().Add(-stallTime))
	}
}

func (g *gate) leave() {
	g.exits.Add(1)
	<-g.places
}

// onStreamData is onData for the goroutine that reads a connection.
func (c *Conn) onStreamData(p []byte) error {
	if !c.member.Load() && c.serving.enter() {
		defer c.serving.leave()
	}
	return c.onData(p)
}

// asideQueue holds the connections whose requests a poller has left. Its workers start on demand.
type asideQueue struct {
	mu sync.Mutex
	// Invariant: if conns is not empty, there is a worker. There are at most GOMAXPROCS.
	conns   []*Conn
	workers int
}

// startAsideLocked has the held requests served by a worker. The caller holds c.mu.
func (c *Conn) startAsideLocked() {
	if c.aside {
		return
	}
	c.aside = true
	q := &c.asides
	q.mu.Lock()
	defer q.mu.Unlock()
	q.conns = append(q.conns, c)
	if q.workers < runtime.GOMAXPROCS(0) {
		q.workers++
		c.senders.Go(q.work)
	}
}

// work serves one burst of each connection in turn, until the queue is empty.
func (q *asideQueue) work() {
	for c := q.next(nil); c != nil; {
		runtime.Gosched() // A poller that waits for a processor would otherwise get this one only after 10 ms.
		if c.serveAside() {
			c = q.next(c)
		} else {
			c = q.next(nil)
		}
	}
}

// next appends unfinished, which may be nil, and takes the first connection. If there is none, it returns
// nil and the calling worker must end.
func (q *asideQueue) next(unfinished *Conn) *Conn {
	q.mu.Lock()
	defer q.mu.Unlock()
	if unfinished != nil {
		q.conns = append(q.conns, unfinished)
	}
	if len(q.conns) == 0 {
		q.workers--
		return nil
	}
	c := q.conns[0]
	q.conns[0] = nil
	q.conns = q.conns[1:]
	return c
}

// inLongRound reports whether a poller reads the connection, and has not looked for new events for long.
// The bell shows that, because a poller answers it in the round after the one in which it was rung.
func (c *Conn) inLongRound() bool {
	b := c.bell()
	if b == nil || !b.rung.Load() {
		return false
	}
	manyTurns := b.turns.Load()-b.rungTurn.Load() >= longRoundTurns
	longAgo := c.active.Load()-b.rungMs.Load() >= longRoundMs
	return manyTurns && longAgo
}
