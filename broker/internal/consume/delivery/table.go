package delivery

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/heap"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
)

// Request is a pull or a pop in a Table. Each wait ends in exactly one call of Abort, or one call of Resume
// that returns true. A Resume that panics is followed by Abort. Neither is called under the table's lock.
type Request interface {
	// Resume completes the request or passes it on. A pull that may not block can instead return
	// false, and is then resumed where it may.
	Resume(mayBlock bool) (done bool)
	// Abort completes the request without messages, so that its client asks again.
	Abort()
}

// Poll is the entry of a request in a Table. It is meant to be embedded in the request, and must not
// be modified while it is in the table.
type Poll[K comparable, R Request] struct {
	Request R
	Key     K
	Owner   limits.Owner
	// Session may be nil.
	Session brokerapi.Session
	// TextBytes is the length of the client's texts of which the request has its own copy, such as
	// its filter.
	TextBytes int
	Deadline  time.Time

	// The table's lock guards the remaining fields.
	parked     bool
	wakeAt     time.Time // Invariant: if parked, wakeAt <= Deadline.
	index      int       // Invariant: if parked, Table.timers.Items[index] is this poll.
	place      int       // Invariant: if parked with a session, its entry of Table.sessions has it here.
	passed     bool      // A message that its filter rejects has arrived since it was parked.
	prev, next *Poll[K, R]
}

// ExcessOfNames returns what the names of a request add to Poll.TextBytes. Those of LMQs can be long,
// and each request has its own copy of them.
func ExcessOfNames(k brokerapi.GroupQueue) int {
	const usualBytes = 256
	return int(limits.Excess(len(k.Group)+len(k.Topic), usualBytes))
}

// Disconnected reports whether the client's connection has closed.
func (p *Poll[K, R]) Disconnected() bool { return p.Session != nil && !p.Session.Alive() }

// Next returns the next younger poll that is parked under the same key, or nil.
func (p *Poll[K, R]) Next() *Poll[K, R] { return p.next }

// policy holds the limits and intervals in which the tables of pulls and of pops differ.
type policy struct {
	// A poll weighs one, and one more for each bytesPerWeight of its texts. Tables may share weights.
	weights        *limits.Holdings
	bytesPerWeight int
	// fits reports whether another poll may wait, given the weight of all polls, that of its owner's,
	// and the number under its key. If not, that is recorded in refusals under the name limit.
	fits     func(total, own, listed int64) bool
	refusals *limits.Refusals
	limit    limits.Name
	// tick is the precision of deadlines.
	tick time.Duration
}

// livenessInterval is the least time between two checks of the connections.
const livenessInterval = time.Second

// Table holds the requests that wait for a message, or for a goroutine to resume them.
//
// A request reads without the table's lock, finds nothing, and parks. A message that arrives between
// the read and the parking finds no request to wake. Both sides therefore publish before they look: a
// message is readable before it is announced to the table, and a request is listed before it checks
// once more for messages. At least one side sees the other, so no wake-up is lost. A needless one is
// harmless, because a woken request reads again.
//
// A poll is parked, or in one run queue, or outside the table. It changes its place only under the
// lock, so it is resumed once, however many arrivals, deadlines and cancellations coincide. The lock
// is that of the table's owner, which can thus wake requests while it changes its own state.
type Table[K comparable, R Request] struct {
	// Active ends the pause of the ticker, which stands still while nothing can become due.
	Active lifecycle.Signal
	// OnKey, which may be nil, is called under the lock with the poll that has become the only one of
	// its key, and with the last one when that leaves.
	OnKey func(p *Poll[K, R], listed bool)

	policy
	clock   clock.Clock
	checked time.Time    // when the ticker, which alone uses this, last checked the connections
	count   atomic.Int64 // Invariant: count == timers.Len(). It is read without the lock.

	mu *sync.Mutex
	// Invariant: lists, timers and weights each account for exactly the parked polls. No list is empty.
	lists  map[K]list[K, R]
	timers heap.Heap[*Poll[K, R]]
	// sessions has the parked polls of each connection. An entry without any stays until the next check.
	sessions map[brokerapi.Session]*[]*Poll[K, R]
	// ready holds the woken polls, and cold those that have to read the disk on a goroutine for that.
	ready, cold runQueue[K, R]
	closed      bool // Invariant: no poll enters a closed table.
}

// runQueue holds the polls that wait for a goroutine.
type runQueue[K comparable, R Request] struct {
	list[K, R]
	filled lifecycle.Signal
}

func newTable[K comparable, R Request](mu *sync.Mutex, clk clock.Clock, rules policy) *Table[K, R] {
	t := &Table[K, R]{Active: lifecycle.NewSignal(), policy: rules, clock: clk, mu: mu, lists: map[K]list[K, R]{}}
	t.sessions = map[brokerapi.Session]*[]*Poll[K, R]{}
	t.ready.filled, t.cold.filled = lifecycle.NewSignal(), lifecycle.NewSignal()
	t.timers = heap.New(
		func(a, b *Poll[K, R]) bool { return a.wakeAt.Before(b.wakeAt) },
		func(p *Poll[K, R], i int) { p.index = i })
	return t
}

// Len returns the number of parked polls.
func (t *Table[K, R]) Len() int { return int(t.count.Load()) }

// CountLocked returns the number of polls that are parked under a key.
func (t *Table[K, R]) CountLocked(k K) int { return t.lists[k].len }

// OldestLocked returns the first poll that is parked under a key, or nil.
func (t *Table[K, R]) OldestLocked(k K) *Poll[K, R] { return t.lists[k].first }

// parkLocked adds p to an open table, unless a limit is reached. The caller must then check once more
// for messages.
func (t *Table[K, R]) parkLocked(p *Poll[K, R]) bool {
	l := t.lists[p.Key]
	total, own := t.weights.Held(p.Owner)
	if !t.fits(total, own, int64(l.len)) {
		t.refusals.Add(t.limit, p.Owner)
		return false
	}
	p.parked = true
	p.wakeAt = p.Deadline
	p.passed = false
	t.addToSession(p)
	l.push(p)
	t.lists[p.Key] = l
	t.timers.Push(p)
	t.account(p, 1, l.len == 1)
	t.Active.Send()
	return true
}

// unparkLocked moves a parked poll to the ready queue, without waking a goroutine for it.
func (t *Table[K, R]) unparkLocked(p *Poll[K, R]) {
	p.parked = false
	l := t.lists[p.Key]
	l.remove(p)
	if l.len == 0 {
		delete(t.lists, p.Key)
	} else {
		t.lists[p.Key] = l
	}
	t.timers.Remove(p.index)
	t.removeFromSession(p)
	t.account(p, -1, l.len == 0)
	t.ready.push(p)
}

func (t *Table[K, R]) addToSession(p *Poll[K, R]) {
	if p.Session == nil {
		return
	}
	polls := t.sessions[p.Session]
	if polls == nil {
		polls = new([]*Poll[K, R])
		t.sessions[p.Session] = polls
	}
	p.place = len(*polls)
	*polls = append(*polls, p)
}

func (t *Table[K, R]) removeFromSession(p *Poll[K, R]) {
	if p.Session == nil {
		return
	}
	entry := t.sessions[p.Session]
	polls := *entry
	last := len(polls) - 1
	polls[last].place = p.place
	polls[p.place] = polls[last]
	polls[last] = nil
	*entry = polls[:last]
}

// account counts a poll in or out, for a sign of 1 or -1. alone means that its key has no other.
func (t *Table[K, R]) account(p *Poll[K, R], sign int64, alone bool) {
	t.count.Add(sign)
	t.weights.Add(p.Owner, sign*int64(1+p.TextBytes/t.bytesPerWeight))
	if alone && t.OnKey != nil {
		t.OnKey(p, p.parked)
	}
}

// Wake has p resumed. It does nothing if p is nil or not parked.
func (t *Table[K, R]) Wake(p *Poll[K, R]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.WakeLocked(p)
}

// WakeLocked is Wake for a caller that holds the lock.
func (t *Table[K, R]) WakeLocked(p *Poll[K, R]) {
	if p != nil && p.parked {
		t.unparkLocked(p)
		t.ready.filled.Send()
	}
}

// WakeWithinLocked has a parked poll resumed after some milliseconds at the latest.
func (t *Table[K, R]) WakeWithinLocked(p *Poll[K, R], ms int64) {
	if now := t.clock.Now(); ms < p.wakeAt.Sub(now).Milliseconds() {
		p.wakeAt = now.Add(time.Duration(ms) * time.Millisecond)
		t.timers.Fix(p.index)
	}
}

// EachLocked calls f for the polls of a key, oldest first. f may wake the poll that it is given.
func (t *Table[K, R]) EachLocked(k K, f func(*Poll[K, R])) {
	for p := t.OldestLocked(k); p != nil; {
		next := p.next
		f(p)
		p = next
	}
}

// scheduleAndUnlock adds a poll from outside the table to q. A closed table aborts it.
func (t *Table[K, R]) scheduleAndUnlock(q *runQueue[K, R], p *Poll[K, R]) {
	if t.closed {
		t.mu.Unlock()
		p.Request.Abort()
		return
	}
	q.push(p)
	t.mu.Unlock()
	q.filled.Send()
}

// take fills the capacity of buf with the first polls of q, and wakes a goroutine for the rest.
func (t *Table[K, R]) take(q *runQueue[K, R], buf []*Poll[K, R]) []*Poll[K, R] {
	t.mu.Lock()
	defer t.mu.Unlock()
	for q.len > 0 && len(buf) < cap(buf) {
		buf = append(buf, q.first)
		q.remove(q.first)
	}
	if q.len > 0 {
		q.filled.Send()
	}
	return buf
}

// work resumes the polls of q until ctx ends. It takes up to share at a time, and then calls flush
// with them.
func (t *Table[K, R]) work(
	ctx context.Context, q *runQueue[K, R], share int, mayBlock bool, flush func([]*Poll[K, R]),
) {
	buf := make([]*Poll[K, R], 0, share)
	for q.filled.Wait(ctx) {
		for polls := t.take(q, buf); len(polls) > 0; polls = t.take(q, buf) {
			for _, p := range polls {
				resume(p.Request, mayBlock)
			}
			flush(polls)
			clear(polls)
		}
	}
}

// resume is Request.Resume. A request that panics is aborted, and the others go on.
func resume[R Request](r R, mayBlock bool) (done bool) {
	if panics.Contain(nil, func() { done = r.Resume(mayBlock) }) != nil {
		r.Abort()
		return true
	}
	return done
}

// runTicker wakes the polls that are due and calls step, at each tick until ctx ends. It pauses while
// no poll is parked and step has nothing pending. It is no journal.Job, because deadlines also hold on
// a replica and during a planned switch.
func (t *Table[K, R]) runTicker(ctx context.Context, step func() (pending bool)) {
	ticker := t.clock.NewTicker(t.tick)
	defer ticker.Stop()
	for {
		pending := step()
		t.expire(t.clock.Now())
		if !pending && t.Len() == 0 && !t.Active.Wait(ctx) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// expire wakes the polls whose connection has closed or whose time has come. It visits no other poll.
func (t *Table[K, R]) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.Len() > 0 && !now.Before(t.timers.Items[0].wakeAt) {
		t.WakeLocked(t.timers.Items[0])
	}
	// The ticker pauses while the table is empty, and no connection may be kept that long.
	if t.Len() == 0 || now.Sub(t.checked) >= livenessInterval {
		t.checked = now
		t.checkSessionsLocked()
	}
}

// checkSessionsLocked wakes the polls of closed connections, and forgets the connections without polls.
func (t *Table[K, R]) checkSessionsLocked() {
	for session, polls := range t.sessions {
		if len(*polls) > 0 && session.Alive() {
			continue
		}
		for len(*polls) > 0 {
			t.WakeLocked((*polls)[0])
		}
		delete(t.sessions, session)
	}
}

// Close aborts all polls and refuses new ones.
func (t *Table[K, R]) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.AbortAll()
}

// AbortAll aborts the polls that are in the table now.
func (t *Table[K, R]) AbortAll() {
	var requests []R
	t.mu.Lock()
	for k := range t.lists {
		t.EachLocked(k, t.unparkLocked)
	}
	for _, q := range []*runQueue[K, R]{&t.ready, &t.cold} {
		for q.len > 0 {
			requests = append(requests, q.first.Request)
			q.remove(q.first)
		}
	}
	t.mu.Unlock()
	for _, r := range requests {
		r.Abort()
	}
}
