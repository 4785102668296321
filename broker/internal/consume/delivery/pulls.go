package delivery

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// maxPullWeight bounds the total weight of parked pulls.
	maxPullWeight = 200_000
	// maxPerQueue bounds the pulls on one queue, because each arrival is tested against them all.
	maxPerQueue = 20_000
	// inlineResumes is the most pulls that BatchEnd resumes itself, and pullShare the number that
	// a goroutine of Run takes at a time. Those of one connection among them are answered with one write.
	inlineResumes, pullShare = minCrowd - 1, 256
	// A goroutine that has resumed minCrowd pulls or more rests for about as long as they cost.
	minCrowd             = 16
	restPerPull, maxRest = 30 * time.Microsecond, 4 * time.Millisecond
	// passDelay is how long after a message that its filter rejects a pull is resumed. This moves a
	// consumer's offset past such messages.
	passDelay = 5 * time.Second
)

// PullRequest is a pull that waits.
type PullRequest interface {
	Request
	// Wants selects the messages that end the wait. It is called under the table's lock.
	Wants() (from int64, filter *store.Filter)
}

// Pull is the entry of a pull. Its key is the queue that it reads.
type Pull = Poll[*queue.Queue, PullRequest]

func hasMessages(p *Pull) bool {
	from, _ := p.Request.Wants()
	return p.Key.Max() > from
}

// Pulls holds the waiting pulls of a broker. It is safe for concurrent use.
//
// A queue is Watched exactly while a pull is parked on it. The store calls Arrived for such a queue
// while it dispatches, and BatchEnd after it has released its lock.
type Pulls struct {
	*Table[*queue.Queue, PullRequest]
	// flush is called after some pulls have been resumed.
	flush func()

	workers int64
	resting atomic.Int64 // So many of the workers rest.
}

// NewPulls returns an empty table. flush writes the replies to the pulls that were resumed together. It and
// refusals may be nil.
func NewPulls(clk clock.Clock, refusals *limits.Refusals, flush func()) *Pulls {
	if flush == nil {
		flush = func() {}
	}
	memory := refusals.Open(limits.HeldPullKind)
	t := newTable[*queue.Queue, PullRequest](new(sync.Mutex), clk, policy{
		weights: &limits.Holdings{Memory: memory}, bytesPerWeight: 256, refusals: refusals, limit: limits.HeldPulls,
		fits: func(total, own, listed int64) bool {
			return limits.Fits(memory.Limit(maxPullWeight), total, own, 1) &&
				limits.Fits(maxPerQueue, listed, min(own, listed), 1)
		},
		tick: 50 * time.Millisecond,
	})
	t.OnKey = func(p *Pull, listed bool) { p.Key.Watched.Store(listed) }
	return &Pulls{Table: t, flush: flush, workers: int64(max(1, runtime.GOMAXPROCS(0)/2))}
}

// Run resumes woken and expired pulls until ctx is cancelled.
func (s *Pulls) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	for range s.workers {
		workers.Go(func() { s.work(ctx, &s.ready, pullShare, true, s.flushAndRest) })
	}
	s.runTicker(ctx, func() bool { return false })
	return nil
}

// flushAndRest follows the resumption of some pulls. A pull costs nearly the same with one message as with
// many. When many consumers keep up with a topic, their pulls would take all the time that its producers
// need, and each would get one message. The rest lets the next messages collect. There is none while
// messages come one by one, because it would only delay them.
func (s *Pulls) flushAndRest(pulls []*Pull) {
	n := len(pulls)
	several := 0
	for _, p := range pulls {
		if from, _ := p.Request.Wants(); p.Key.Max()-1 > from {
			several++
		}
	}
	if n < minCrowd || several < n/2 {
		s.flush()
		return
	}
	s.resting.Add(1)
	defer s.resting.Add(-1)
	s.flush()
	time.Sleep(min(time.Duration(n)*restPerPull, maxRest))
}

// Resting reports whether a pull that has found the last few messages of its queue should be parked. It is
// then resumed within maxRest, together with others.
func (s *Pulls) Resting() bool { return s.resting.Load() == s.workers }

// Park holds p. A message that arrived since the caller's read wakes it at once. Park returns false
// if a limit is reached or the table is closed; the caller must then complete the request.
func (s *Pulls) Park(p *Pull) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	parked := !s.closed && s.parkLocked(p)
	if parked && hasMessages(p) {
		s.WakeLocked(p)
	}
	return parked
}

// WakeQueue resumes the pulls that wait on q, which may be nil.
func (s *Pulls) WakeQueue(q *queue.Queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.EachLocked(q, s.WakeLocked)
}

// Arrived marks the pulls that match a new message as ready. BatchEnd resumes them. A pull whose
// filter would hold up dispatch counts as matching.
func (s *Pulls) Arrived(q *queue.Queue, offset, tags int64, v *message.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	work := brokerapi.FilterAllowance(brokerapi.QuickWork)
	s.EachLocked(q, func(p *Pull) {
		from, f := p.Request.Wants()
		switch {
		case offset < from:
		case matches(f, tags, v, &work):
			s.unparkLocked(p)
		case !p.passed:
			p.passed = true
			s.WakeWithinLocked(p, passDelay.Milliseconds())
		}
	})
}

// matches reports whether a filter takes a message, or would need more work to tell than is left.
func matches(f *store.Filter, tags int64, v *message.View, work *brokerapi.FilterAllowance) bool {
	switch {
	case f.Tags != nil && !f.Tags(tags):
		return false
	case f.Props == nil:
		return true
	case f.Cost != nil && !work.Spend(f.Cost(len(v.Properties()))):
		return true
	}
	return f.Props(v.Properties())
}

// BatchEnd resumes the ready pulls. If they are few, it does so on the caller's goroutine, which saves
// the latency of a wake-up. Otherwise it leaves them to Run. It does not block.
func (s *Pulls) BatchEnd() {
	s.mu.Lock()
	ready := s.ready.len
	s.mu.Unlock()
	if ready == 0 {
		return
	}
	if ready > inlineResumes || s.Resting() {
		s.ready.filled.Send()
		return
	}
	for _, p := range s.take(&s.ready, make([]*Pull, 0, inlineResumes)) {
		if !resume(p.Request, false) {
			s.mu.Lock()
			s.scheduleAndUnlock(&s.ready, p)
		}
	}
	s.flush()
}
