package delivery

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/code"
)

// ErrOutdated is returned by Admit for a pop that only its consumer may repeat. It is answered with
// PULL_NOT_FOUND, because followers and proxies repeat a pop after POLLING_TIMEOUT.
var ErrOutdated = errors.New("the consumer has changed its filter")

// Source is the part of a pop that knows where its messages and leases are. S is the implementing
// type. It embeds a Pop, from which it gets the methods of Request and a default for Abandoned.
type Source[S any] interface {
	Request
	// Admit checks the request and sets its Key. It runs again before each attempt, because rights
	// and configurations can change during a wait.
	Admit() error
	// Take reads messages and claims them. If it has found some, they are valid despite an error.
	Take() (found bool, err error)
	// Propose has the batcher call Pop.Done when the leases of the claims are applied.
	Propose()
	// Settle adds the messages whose leases were granted to the Result. For an abandoned pop it
	// proposes to end those leases instead. It runs under the rules of store.Waiter.
	Settle(abandoned bool)
	// Delivered records that the messages of the Result, which have this size, are being sent.
	Delivered(bytes int)
	// Release gives up the claims and the buffers, if there are any.
	Release()
	// OfferAndUnlock wakes a parked pop of the same key, or this very pop, if there are messages for
	// it. It is called under the table's lock, and must not use that pop after it has released the lock.
	OfferAndUnlock(parked S)
	// Abandoned reports whether the consumer would not process a message.
	Abandoned() bool
}

// Pop takes one request through the cycle that all sources share:
//
//	admit -> take -> propose -> settle -> answer
//	  ^       |                   |
//	  +- park + nothing found     |
//	  +---------------------------+ nothing granted
//
// A message must not reach a consumer before every future master knows its lease, or two consumers
// could hold it at once. So a take only claims messages in the master's memory, and the answer waits
// until the leases are confirmed and applied. A record that came first, such as a reset of the offset,
// can make them void. The pop then starts again.
//
// A message wakes only one pop of a key, because the others would find nothing. That pop may leave
// messages behind, because it is full, refused or abandoned. So a resumed pop that has not found its
// source empty offers the rest to the oldest pop of its key.
//
// At any time a Pop belongs to one goroutine, to the table, or to the batch whose confirmation it
// awaits. A goroutine that has passed it on must no longer use it, except to call Cancel.
type Pop[K comparable, S Source[S]] struct {
	Poll[K, S]
	Call brokerapi.Call
	// ReadOnly marks a notification or a peek, which claims nothing and is answered after its take.
	ReadOnly bool
	// Result is the answer so far. Its Held is set once the pop has been in the table.
	Result brokerapi.PopResult

	pops      *Pops[K, S]
	done      brokerapi.Completion[brokerapi.PopResult]
	cancelled atomic.Bool
}

// Start makes the first attempt of a pop whose Request and Call are set, and that may wait for pollTime.
// Unless it returns an error, done is called exactly once.
func (p *Pop[K, S]) Start(
	pops *Pops[K, S], pollTime time.Duration, done brokerapi.Completion[brokerapi.PopResult],
) error {
	p.pops = pops
	p.done = done
	p.Owner = p.Call.Owner()
	p.Session = p.Call.Session
	p.Deadline = pops.clock.Now().Add(pollTime)
	return p.attempt()
}

// attempt looks for messages once. Unless it returns an error, it passes the pop on.
func (p *Pop[K, S]) attempt() error {
	wokenUnder := p.Key
	found := false
	err := p.Request.Admit()
	if err == nil {
		found, err = p.Request.Take()
	}
	mayLeaveMessages := found || err != nil || p.Key != wokenUnder
	if p.Result.Held && mayLeaveMessages {
		p.offerToNext(wokenUnder)
	}
	if p.pops.workers.Readers > 0 && errors.Is(err, brokerapi.ErrColdRead) {
		err = p.readLater()
		if err == nil {
			return nil
		}
	}
	switch {
	case errors.Is(err, ErrOutdated):
		p.answer(code.PullNotFound)
	case !found:
		p.Request.Release()
		if err != nil {
			return err
		}
		p.park()
	case p.ReadOnly:
		p.answer(code.Success)
	default:
		p.Request.Propose()
	}
	return nil
}

func (p *Pop[K, S]) offerToNext(k K) {
	t := p.pops
	t.mu.Lock()
	if next := t.OldestLocked(k); next != nil {
		p.Request.OfferAndUnlock(next.Request)
	} else {
		t.mu.Unlock()
	}
}

// readLater passes the pop, with its claims, to the readers.
func (p *Pop[K, S]) readLater() error {
	t := p.pops
	t.mu.Lock()
	if t.cold.len >= int(t.env.Config().PullThreadPoolQueueCapacity) {
		t.mu.Unlock()
		return code.New(code.SystemBusy, "too many pops of lite topics wait for the disk")
	}
	p.Result.Held = true
	t.scheduleAndUnlock(&t.cold, &p.Poll)
	return nil
}

// park lets a pop that has found nothing wait, or answers it if it may not.
func (p *Pop[K, S]) park() {
	t := p.pops
	t.mu.Lock()
	switch {
	case t.closed || !t.clock.Now().Before(p.Deadline) || p.cancelled.Load():
		t.mu.Unlock()
		t.Active.Send() // A lease that was confirmed late has not started the ticker.
		p.answer(code.PollingTimeout)
	case t.parkLocked(&p.Poll):
		p.Result.Held = true
		p.Request.OfferAndUnlock(p.Request)
	default:
		t.mu.Unlock()
		p.answer(code.PollingFull)
	}
}

// Resume implements Request. If the filter is too costly for a shared goroutine, the answer makes the
// consumer send a new pop, which can use a lane.
func (p *Pop[K, S]) Resume(mayBlock bool) bool {
	if p.Request.Abandoned() || !p.pops.Accepting() {
		p.offerToNext(p.Key)
		p.Abort()
		return true
	}
	p.Call.MayBlock = mayBlock
	p.Call.MayCompute = false
	switch err := p.attempt(); {
	case err == nil:
	case !errors.Is(err, brokerapi.ErrCostlyRead):
		p.done.Done(nil, err)
	case p.ReadOnly:
		p.answer(code.Success)
	default:
		p.Abort()
	}
	return true
}

// Abort implements Request.
func (p *Pop[K, S]) Abort() {
	p.Request.Release()
	p.answer(code.PollingTimeout)
}

// Done implements store.Waiter.
func (p *Pop[K, S]) Done(err error) {
	if err != nil {
		p.Request.Release()
		p.done.Done(nil, err)
		return
	}
	t := p.pops
	p.Request.Settle(p.Request.Abandoned())
	if len(p.Result.Messages) > 0 {
		t.env.Store.Defer(p)
		return
	}
	p.Request.Release()
	p.Result.Held = true
	t.mu.Lock()
	t.scheduleAndUnlock(&t.ready, &p.Poll)
}

// Finish implements store.Task. It answers with the messages that Settle has kept.
func (p *Pop[K, S]) Finish() {
	bytes := 0
	for i := range p.Result.Messages {
		bytes += len(p.Result.Messages[i].Record)
	}
	p.Request.Delivered(bytes)
	p.answer(code.Success)
}

func (p *Pop[K, S]) answer(rc code.Response) {
	p.Result.Code = rc
	if rc != code.Success {
		p.Result.PopTimeMs = p.pops.clock.NowMs()
	}
	p.done.Done(&p.Result, nil)
	p.Request.Release()
}

// Cancel implements brokerapi.Poll.
func (p *Pop[K, S]) Cancel() {
	p.cancelled.Store(true)
	p.pops.Wake(&p.Poll)
}

// Abandoned reports whether the pop was cancelled or its connection has closed.
func (p *Pop[K, S]) Abandoned() bool { return p.cancelled.Load() || p.Disconnected() }
