package delivery

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

var deadline = time.Unix(100, 0)

// request is a pull, and also its connection.
type request struct {
	Pull
	brokerapi.Session
	from             int64
	gone, cold       bool
	resumed, aborted int
}

var tagSeven = store.Filter{Tags: func(code int64) bool { return code == 7 }}

func (r *request) Wants() (int64, *store.Filter) { return r.from, &tagSeven }
func (r *request) Alive() bool                   { return !r.gone }
func (r *request) Abort()                        { r.aborted++ }

func (r *request) Resume(mayBlock bool) bool {
	if r.cold && !mayBlock {
		return false
	}
	r.resumed++
	return true
}

// newRequest waits for a message with tag code 7.
func newRequest(q *queue.Queue, from int64) *request {
	r := &request{from: from}
	r.Pull = Pull{Request: r, Session: r, Key: q, Deadline: deadline}
	return r
}

func TestPollCompletesOnce(t *testing.T) {
	var s *Pulls
	var r *request
	q := new(queue.Queue)
	for _, tt := range []struct {
		name             string
		event            func()
		resumed, aborted int
	}{
		{"two arrivals", func() { s.Arrived(q, 5, 7, nil); s.Arrived(q, 6, 7, nil) }, 1, 0},
		{"another tag", func() { s.Arrived(q, 6, 8, nil) }, 0, 1},
		{"an earlier offset", func() { s.Arrived(q, 4, 7, nil) }, 0, 1},
		{"before the deadline", func() { s.expire(deadline.Add(-1)) }, 0, 1},
		{"the deadline", func() { s.expire(deadline) }, 1, 0},
		{"a disconnect", func() { r.gone = true; s.expire(time.Unix(1, 0)) }, 1, 0},
		{"some time after another tag", func() { s.Arrived(q, 6, 8, nil); s.expire(time.Unix(5, 0)) }, 1, 0},
		{"some time after an earlier offset", func() { s.Arrived(q, 4, 8, nil); s.expire(time.Unix(5, 0)) }, 0, 1},
		{"its queue is woken", func() { s.WakeQueue(nil); s.WakeQueue(q) }, 1, 0},
		{"an earlier time", func() { s.WakeWithinLocked(&r.Pull, 1000); s.expire(time.Unix(1, 0)) }, 1, 0},
		{"a later time", func() { s.WakeWithinLocked(&r.Pull, math.MaxInt64); s.expire(time.Unix(1, 0)) }, 0, 1},
		{"two wakeups", func() { s.Wake(&r.Pull); s.Wake(&r.Pull) }, 1, 0},
		{"a cold read stays ready", func() { r.cold = true; s.Wake(&r.Pull) }, 0, 1},
	} {
		s, r = NewPulls(clock.NewManual(time.Unix(0, 0)), nil, nil), newRequest(q, 5)
		if !s.Park(&r.Pull) || !q.Watched.Load() {
			t.Fatalf("%s: not parked", tt.name)
		}
		tt.event()
		s.BatchEnd()
		s.Close()
		if r.resumed != tt.resumed || r.aborted != tt.aborted {
			t.Errorf("%s: resumed %d times and aborted %d times", tt.name, r.resumed, r.aborted)
		}
		if weight, _ := s.weights.Held(limits.Owner{}); s.Len() != 0 || weight != 0 ||
			q.Watched.Load() || s.Park(&r.Pull) {
			t.Errorf("%s: the closed service holds a poll", tt.name)
		}
	}
}

// faulty is a pull that panics when it is resumed.
type faulty struct{ *request }

func (faulty) Resume(bool) bool { panic("in a held pull") }

func TestAPanicInAHeldPullEndsOnlyThatPull(t *testing.T) {
	defer panics.Expect()()
	s, q := NewPulls(clock.NewManual(time.Unix(0, 0)), nil, nil), new(queue.Queue)
	bad, good := newRequest(q, 5), newRequest(q, 5)
	bad.Request = faulty{bad}
	s.Park(&bad.Pull)
	s.Park(&good.Pull)
	s.Arrived(q, 5, 7, nil)
	s.BatchEnd()
	check.Equal(t, "the faulty pull is aborted", bad.aborted, 1)
	check.Equal(t, "the other is resumed", good.resumed, 1)
}

// connection counts how often the table asks for its state.
type connection struct {
	brokerapi.Session
	gone  bool
	asked int
}

func (c *connection) Alive() bool {
	c.asked++
	return !c.gone
}

func TestTickVisitsConnectionsAndNoPolls(t *testing.T) {
	s, open, closing := NewPulls(clock.NewManual(time.Unix(0, 0)), nil, nil), new(connection), new(connection)
	var requests []*request
	for i := range 200 {
		r := newRequest(new(queue.Queue), 0)
		r.Pull.Session = []*connection{open, closing}[i%2]
		requests = append(requests, r)
		s.Park(&r.Pull)
	}
	for i := range 20 {
		s.expire(time.Unix(1, 0).Add(time.Duration(i) * s.tick))
	}
	check.Equal(t, "questions in a second", open.asked, 1)

	s.Wake(&requests[1].Pull)
	s.Wake(&requests[101].Pull)
	closing.gone = true
	s.expire(time.Unix(3, 0))
	for i, r := range requests {
		check.Equal(t, "parked", r.parked, i%2 == 0)
	}
	s.AbortAll()
	s.expire(time.Unix(5, 0))
	check.Equal(t, "connections that are remembered", len(s.sessions), 0)
}

func TestMessageBeforeParkIsNotMissed(t *testing.T) {
	s, r := NewPulls(clock.Real{}, nil, nil), newRequest(new(queue.Queue), -1)
	s.Park(&r.Pull)
	s.BatchEnd()
	if r.resumed != 1 {
		t.Errorf("resumed %d times", r.resumed)
	}
}

func TestLimits(t *testing.T) {
	s, busy, other := NewPulls(clock.Real{}, nil, nil), new(queue.Queue), new(queue.Queue)
	for range maxPerQueue + 1 {
		s.Park(&newRequest(busy, 0).Pull)
	}
	if s.Len() != maxPerQueue {
		t.Errorf("%d polls on one queue", s.Len())
	}
	second := newRequest(busy, 0)
	second.Owner.User = "second"
	if !s.Park(&second.Pull) {
		t.Error("one owner has used up the queue's limit")
	}
	heavy := newRequest(other, 0)
	heavy.TextBytes = maxPullWeight * s.bytesPerWeight
	if !s.Park(&heavy.Pull) || s.Park(&newRequest(other, 0).Pull) {
		t.Error("the weight limit does not apply")
	}
}

func TestWaitDoesNotAllocate(t *testing.T) {
	s, r := NewPulls(clock.Real{}, nil, nil), newRequest(new(queue.Queue), 0)
	check.Equal(t, "allocations", testing.AllocsPerRun(99, func() {
		s.Park(&r.Pull)
		s.Arrived(r.Key, 0, 7, nil)
		s.BatchEnd()
	}), 0)
	check.Equal(t, "resumed", r.resumed, 100)
}

func TestRunResumesWhatBatchEndLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, q := NewPulls(clock.Real{}, nil, nil), new(queue.Queue)
		go func() { check.NoError(t, s.Run(t.Context())) }()
		synctest.Wait()
		var requests []*request
		for i := range int64(50) {
			r := newRequest(q, i%2)
			r.cold, r.Deadline = i == 2, time.Now().Add(time.Second)
			requests = append(requests, r)
			s.Park(&r.Pull)
		}
		s.Arrived(q, 0, 7, nil)
		s.BatchEnd()
		synctest.Wait()
		for i, r := range requests {
			check.Equal(t, "resumed by the message", r.resumed, 1-i%2)
		}
		check.Equal(t, "parked", s.Len(), 25)
		s.WakeQueue(nil) // The lock orders the reads above before the next calls of Resume.
		time.Sleep(time.Second + s.tick/2)
		synctest.Wait()
		for _, r := range requests {
			check.Equal(t, "resumed by the deadline", r.resumed, 1)
		}
	})
}

func TestAWorkerRestsOnlyAfterManyPullsThatGotSeveralMessages(t *testing.T) {
	q := new(queue.Queue) // Its end is 0.
	for _, tt := range []struct {
		pulls    int
		messages int64
		rest     time.Duration
	}{{20, 2, 20 * restPerPull}, {200, 2, maxRest}, {20, 1, 0}, {minCrowd - 1, 2, 0}} {
		synctest.Test(t, func(t *testing.T) {
			s := NewPulls(clock.Real{}, nil, nil)
			s.workers = 1
			var restingAtFlush []bool
			s.flush = func() { restingAtFlush = append(restingAtFlush, s.Resting()) }
			var pulls []*Pull
			for range tt.pulls {
				pulls = append(pulls, &newRequest(q, -tt.messages).Pull)
			}
			began := time.Now()
			s.flushAndRest(pulls)
			check.Equal(t, "the rest", time.Since(began), tt.rest)
			check.Equal(t, "one flush", len(restingAtFlush) == 1 && restingAtFlush[0] == (tt.rest > 0), true)
			check.Equal(t, "it rests afterwards", s.Resting(), false)
		})
	}
}
