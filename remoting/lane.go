package remoting

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

// laneBytes bounds the frames that wait in one lane, whatever its capacity. A larger frame waits alone.
var laneBytes = int(max(2*MaxFrame, limits.Memory(16, 128<<20)))

// Lane runs requests that may block: a bounded number at a time, a bounded number waiting, each for a bounded time. It is what
// Java's executors per processor are, with the same refusals (NettyRemotingAbstract, BrokerFastFailure).
//
// Owners (see Request.User) take turns, and so do the connections of an owner. A full lane refuses
// the last request of the owner and connection that have most in it. If one owner occupies all workers,
// a quarter as many again serve the others. A connection whose peer leaves answers unread has no turn
// until it reads.
type Lane struct {
	name     string
	workers  int
	capacity int
	maxWait  atomic.Int64 // ns; 0 means no limit
	givesWay bool
	ready    chan struct{} // holds one token per waiting request, so that workers can wait for it and for the end

	mu     sync.Mutex
	owners map[limits.Owner]*laneOwner
	lines  map[lineKey]*laneLine // that are not empty
	last   map[*Conn]*turn       // of each connection's newest request, until that is over; nil without turns
	turns  []*laneOwner          // whose turn is next
	count  int                   // of waiting requests
	runs   int                   // requests that run
	bytes  int                   // that they hold
}

// NewLane returns a lane of workers goroutines; Run starts them. A request that has waited longer than maxWait is refused; 0
// means no limit.
func NewLane(name string, workers, capacity int, maxWait time.Duration) *Lane {
	l := &Lane{
		name: name, workers: workers, capacity: capacity, ready: make(chan struct{}, capacity),
		owners: map[limits.Owner]*laneOwner{}, lines: map[lineKey]*laneLine{},
	}
	l.SetMaxWait(maxWait)
	return l
}

// GiveWay has the lane's threads leave the processors to all others of the process and the machine that want them: for long work
// that must not slow short work down, and must not be what others wait for: BurstEnd is not called for it. Call it before Run.
func (l *Lane) GiveWay() { l.givesWay = true }

// InOrder gives each request a turn (Request.AwaitTurn). Call it before Run.
func (l *Lane) InOrder() { l.last = map[*Conn]*turn{} }

// SetMaxWait changes the limit, also for requests that wait already.
func (l *Lane) SetMaxWait(d time.Duration) { l.maxWait.Store(int64(d)) }

// Run starts the workers in g; they end with it. What waits then is not answered.
func (l *Lane) Run(g *lifecycle.Group) {
	for range limits.Ceiling(l.workers) {
		g.Go("lane "+l.name, l.work)
	}
	g.Go("lane "+l.name+" overdue", l.refuseOverdue)
}

// Runs reports whether a request is being served in this lane.
func (l *Lane) Runs(r *Request) bool { return r.lane == l }

// Depth is how many requests wait.
func (l *Lane) Depth() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// Busy is how many requests wait or run.
func (l *Lane) Busy() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count + l.runs
}

// HeadWait is how long the oldest request has waited.
func (l *Lane) HeadWait() (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		wait = max(wait, time.Since(line.tasks[0].since))
	}
	return wait
}

// Capacity is how many may wait.
func (l *Lane) Capacity() int { return l.capacity }

// submit queues a request.
func (l *Lane) submit(rt *Router, route *Route, r *Request) { l.enqueue(rt, route, l.adopt(r)) }

// adopt parks a request and returns a copy, because its frame belongs to the reader.
func (l *Lane) adopt(r *Request) *Request {
	own := &Request{
		Conn: r.Conn, User: r.User, frame: slices.Clone(r.frame), since: r.since, lane: l, checked: r.checked,
	}
	if err := own.parse(own.frame, &r.Conn.known); err != nil {
		panic("remoting: a frame that was parsed does not parse") // the parser depends on the frame alone
	}
	own.Flag = r.Flag // A replayed heartbeat is oneway, unlike its frame.
	own.Code = r.Code
	own.doubt = r.doubt
	own.charge = r.charge
	r.charge = 0
	r.state = parked
	return own
}

func (l *Lane) enqueue(rt *Router, route *Route, own *Request) {
	for _, dropped := range l.push(laneTask{rt, route, own, time.Now()}) {
		l.done(dropped)
		rt.Refusals.Add(limits.Lanes, dropped.owner())
		dropped.Reply(code.SystemBusy, overload+", the "+l.name+" request queue is full", nil, nil)
		dropped.Conn.Flush()
	}
}

const overload = "[OVERLOAD]system busy, start flow control for a while"

func (l *Lane) work(ctx context.Context) error {
	mustGiveWay := l.givesWay
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.ready:
		}
		// A thread of low priority keeps one of Go's processors while the kernel lets it wait, even
		// if it only starts or ends. A worker therefore gets one only with its first request.
		if mustGiveWay {
			mustGiveWay = false
			runtime.LockOSThread() // for good: the thread ends with the goroutine
			LowerPriority()
		}
		if t, owner := l.pop(); owner != nil {
			l.serve(t)
			l.done(t.r)
			l.finish(owner)
		}
	}
}

// serve runs one request, or refuses it if it came too late.
func (l *Lane) serve(t laneTask) {
	if limit := time.Duration(l.maxWait.Load()); limit > 0 && time.Since(t.since) > limit {
		l.refuse(t)
		return
	}
	t.rt.run(t.route, t.r)
	if !l.givesWay {
		t.rt.BurstEnd()
	}
	t.r.Conn.Flush()
}

func (l *Lane) refuse(t laneTask) {
	t.rt.Refusals.Add(limits.Lanes, t.r.owner())
	t.r.Reply(code.SystemBusy, fmt.Sprintf("[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while, period in queue: %dms, size of queue: %d",
		time.Since(t.since).Milliseconds(), l.Depth()), nil, nil)
	t.r.Conn.Flush()
}

// refuseOverdue answers what waits too long while all workers are blocked: a client is told before its own timeout.
func (l *Lane) refuseOverdue(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		pause := 500 * time.Millisecond // until somebody sets a limit
		if limit := time.Duration(l.maxWait.Load()); limit > 0 {
			for _, t := range l.overdue(limit) {
				l.refuse(t)
				l.done(t.r)
			}
			pause = min(pause, max(limit/10, 10*time.Millisecond))
		}
		timer.Reset(pause)
	}
}
