package journal

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

const (
	// CommitTimeout bounds Commit. It leaves time to answer a client that waits three seconds.
	CommitTimeout = 2500 * time.Millisecond
	// MaxChanges bounds one state record. It is even, so that pairs of changes stay together.
	MaxChanges = 4096
)

// Term is the right to write during one master epoch. Writing through a nil or ended Term returns
// brokerapi.ErrNotMaster.
type Term struct {
	journal  *Journal
	epoch    int32
	fence    *commitlog.Fence
	ctx      context.Context
	cancel   context.CancelFunc
	ended    atomic.Bool
	draining atomic.Bool
	prefaces prefaces

	mastership int64
	continues  bool
	sinceMs    int64 // When the mastership began.
	clock      clock.Steady
}

// NewTerm returns a term that is bound to the store's latest promotion. It does not block.
func (j *Journal) NewTerm(epoch int32) *Term {
	t := &Term{journal: j, epoch: epoch, fence: j.store.Log.NewFence(), mastership: j.mastership.Load()}
	previous := j.current.Load()
	t.continues = previous != nil && previous.mastership == t.mastership
	t.clock = clock.NewSteady(j.clock, j.clock.NowMs())
	t.sinceMs = j.clock.NowMs()
	if t.continues {
		t.clock = previous.clock
		t.sinceMs = previous.sinceMs
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Start ends the previous term, waits for its services, starts them for t and admits requests. It
// may be called once, and does nothing if t has already ended.
func (t *Term) Start() { t.journal.start(t) }

// SetDraining stops or resumes the admission of requests, and returns the previous setting.
func (t *Term) SetDraining(on bool) (was bool) { return t.draining.Swap(on) }

// Drain makes every master service append its buffered changes, and flushes them.
func (t *Term) Drain() {
	for _, s := range t.journal.services {
		if d, ok := s.MasterService.(Drainer); ok {
			d.Drain(t)
		}
	}
	t.journal.Flush()
}

// End refuses further appends and cancels the master services. It does not block. t may be nil.
func (t *Term) End() {
	if t != nil {
		t.ended.Store(true)
		t.fence.Revoke()
		t.cancel()
	}
}

// Stop ends the term that was started last, and waits for its services.
func (t *Term) Stop() {
	t.End()
	t.journal.mu.Lock()
	defer t.journal.mu.Unlock()
	t.journal.stopServicesLocked()
}

// Epoch returns the master epoch, which is 0 outside controller mode.
func (t *Term) Epoch() int32 { return t.epoch }

// MasterSinceMs returns the time at which the broker became the master.
func (t *Term) MasterSinceMs() int64 { return t.sinceMs }

// Continues reports whether this broker has been master ever since the previous term, so that what
// its services have learned about the clock still holds.
func (t *Term) Continues() bool { return t.continues }

// Clock returns the clock on which the term's services measure delays, leases and ages. It started
// at the wall time at which this broker became master, and a term that continues another shares it.
func (t *Term) Clock() clock.Steady { return t.clock }

// Append appends the entries contiguously, or none of them. Unless it returns an error, w, which
// may be nil, is told the outcome. The caller must call Journal.Flush afterwards.
func (t *Term) Append(entries []commitlog.Entry, w store.Waiter) error {
	if t == nil {
		return brokerapi.ErrNotMaster
	}
	if len(entries) > 0 {
		entries[0].Fence = t.fence
	}
	t.appendPrefaces()
	return translateRefusal(t.journal.write(t.journal.redirectors, entries, w, false))
}

// AppendCopies is Append through store.AppendCopies. There must be at least one entry.
func (t *Term) AppendCopies(entries []commitlog.Entry) error {
	entries[0].Fence = t.fence
	return translateRefusal(t.journal.write(t.journal.redirectors, entries, nil, true))
}

// Propose appends state changes as one record and flushes it. Unless it returns an error, w, which
// may be nil, is told when the changes are confirmed and applied.
func (t *Term) Propose(w store.Waiter, changes ...state.Change) error {
	return t.ProposeBody(state.Append(nil, changes...), w)
}

// ProposeBody is Propose for changes that are already encoded. It does not retain them.
func (t *Term) ProposeBody(encoded []byte, w store.Waiter) error {
	if t == nil {
		return brokerapi.ErrNotMaster
	}
	t.appendPrefaces()
	return translateRefusal(t.journal.store.ProposeFenced(t.fence, encoded, w))
}

// AppendBody is ProposeBody for a caller that holds a lock. It must call Journal.Flush after releasing it.
func (t *Term) AppendBody(encoded []byte, w store.Waiter) error {
	t.appendPrefaces()
	return translateRefusal(t.journal.store.AppendChanges(t.fence, encoded, w))
}

// Commit proposes changes, in records of at most MaxChanges, and blocks until they are applied.
// After an error some of them may still take effect.
func (t *Term) Commit(changes ...state.Change) error {
	if len(changes) == 0 {
		return nil
	}
	for ; len(changes) > MaxChanges; changes = changes[MaxChanges:] {
		if err := t.Propose(nil, changes[:MaxChanges]...); err != nil {
			return err
		}
	}
	return t.Await(func(w store.Waiter) error { return t.Propose(w, changes...) })
}

// CommitAll is Commit for changes of any size, which need not stay together.
func (t *Term) CommitAll(changes []state.Change) error {
	if len(changes) == 0 {
		return nil
	}
	var records Records
	for _, c := range changes {
		records.Add(c)
	}
	return t.Await(func(w store.Waiter) error { return records.Propose(t.ProposeBody, w) })
}

// Confirm blocks until all that was appended is confirmed and applied. This also proves that no
// other master has accepted anything since. After an error the records may still take effect.
func (t *Term) Confirm() error {
	return t.Await(func(w store.Waiter) error {
		defer t.journal.Flush()
		return t.AppendBarrier(w)
	})
}

// Await blocks until the record for which start has registered the waiter is confirmed and applied.
func (t *Term) Await(start func(store.Waiter) error) error {
	outcome := make(chan error, 1)
	if err := start(WaiterFunc(func(err error) { outcome <- err })); err != nil {
		return err
	}
	timer := t.journal.clock.NewTimer(CommitTimeout)
	defer timer.Stop()
	select {
	case err := <-outcome:
		if errors.Is(err, store.ErrNotMaster) {
			return fmt.Errorf("%w: %w", ErrInterrupted, err)
		}
		return err
	case <-timer.C:
		return ErrUnconfirmed
	}
}

// ErrUnconfirmed is the error of a change that is in the log, and was not confirmed in time.
var ErrUnconfirmed = fmt.Errorf("a change of the broker's state was not confirmed in %v; it may still take effect",
	CommitTimeout)

// ErrInterrupted is the error of a change that was in the log when its term ended. The next master may have it.
var ErrInterrupted = code.New(code.ServiceNotAvailable,
	"the master was replaced before the change was confirmed; it may still take effect")

func translateRefusal(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, commitlog.ErrFenced) || errors.Is(err, store.ErrNotMaster) {
		return brokerapi.ErrNotMaster
	}
	return err
}

// Notify tells the requests that have waited for one change how it has ended. subject names what
// was changed, for the error that clients get.
func Notify(waiters []store.Waiter, subject string, err error) {
	switch {
	case err == nil:
	case errors.Is(err, store.ErrNotMaster), errors.Is(err, brokerapi.ErrNotMaster):
		err = brokerapi.ErrNotMaster
	default:
		err = code.New(code.ServiceNotAvailable, "the change of %s is not confirmed: %v", subject, err)
	}
	for _, w := range waiters {
		w.Done(err)
	}
}

// WaiterFunc adapts a function to a store.Waiter.
type WaiterFunc func(err error)

// Done calls f.
func (f WaiterFunc) Done(err error) { f(err) }

// AppendBarrier appends an empty state record, as Append does. When w learns that it is confirmed,
// so is every earlier record. It delays an answer that rests on another request's append.
func (t *Term) AppendBarrier(w store.Waiter) error {
	entry, err := t.journal.StateEntry()
	if err != nil {
		return err
	}
	return t.Append([]commitlog.Entry{entry}, w)
}
