package journal

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// maxRecordBytes is the size from which Records begins another record.
const maxRecordBytes = 32 << 10

// Records encodes any number of state changes as records of a bounded size. The zero value stands
// for one empty record.
type Records struct {
	full [][]byte
	last []byte
}

// Add encodes a change. It keeps none of its strings.
func (r *Records) Add(c state.Change) {
	if len(r.last) > maxRecordBytes {
		r.full = append(r.full, r.last)
		r.last = nil
	}
	if r.last == nil {
		r.last = make([]byte, 0, 512)
	}
	r.last = state.Append(r.last, c)
}

// Propose passes the records to a function such as Term.ProposeBody, and w with the last of them.
// After an error the earlier records may still take effect.
func (r *Records) Propose(propose func([]byte, store.Waiter) error, w store.Waiter) error {
	for _, record := range r.full {
		if err := propose(record, nil); err != nil {
			return err
		}
	}
	return propose(state.Append(r.last), w)
}

// Batcher collects the state changes of many requests, and appends them together.
//
// A service decides on a change under its lock, and the log must have the changes in that order. But
// it cannot append under that lock: an append may apply records and complete requests on the same
// goroutine, and those take the lock, add further changes and flush again. So changes go into the open
// batch under the service's lock, and at most one goroutine at a time appends, without the lock. A
// Flush that meets another returns at once, and the other goes on until no batch is open.
//
// A batch without changes still yields a record. Its confirmation proves that the broker was master
// when it read its state, so that even "there is no such lease" is a reliable answer.
type Batcher struct {
	Term *Term
	// Subject names what is changed, for the error that clients get.
	Subject string
	// Buffer is nil if the service encodes each change at once.
	Buffer Buffer
	// Mu is the service's lock. It guards the remaining fields.
	Mu *sync.Mutex

	open      *batch      // nil if empty
	unflushed atomic.Bool // Invariant: unflushed == (open != nil). It is read without the lock.
	flushing  bool
	closed    bool
}

// Buffer holds changes of the open batch that are not encoded yet, so that a service can merge them.
// The calls for one batch end before those for the next begin.
type Buffer interface {
	// SealLocked sets the changes aside. Later ones belong to the next batch.
	SealLocked()
	// Encode adds the sealed changes to r.
	Encode(r *Records)
	// Abandon is called if they could not all be appended, before any waiter is told.
	Abandon()
}

type batch struct {
	Records
	subject string
	waiters []store.Waiter
}

// Done implements store.Waiter.
func (b *batch) Done(err error) { Notify(b.waiters, b.subject, err) }

// OpenLocked makes the next Flush append a batch, and returns the records of that batch.
func (b *Batcher) OpenLocked() *Records {
	if b.open == nil {
		b.open = &batch{subject: b.Subject}
		b.unflushed.Store(true)
	}
	return &b.open.Records
}

// AwaitAndUnlock tells w, which may be nil, when all changes so far are applied. Those that the caller
// has made under the lock are in the same batch as w, so w learns if they could not be appended.
func (b *Batcher) AwaitAndUnlock(w store.Waiter) {
	b.OpenLocked()
	if w != nil {
		b.open.waiters = append(b.open.waiters, w)
	}
	closed := b.closed
	b.Mu.Unlock()
	if closed {
		b.Flush()
	}
}

// CommitAndUnlock is like AwaitAndUnlock, but flushes, and blocks until the outcome is known.
func (b *Batcher) CommitAndUnlock(ctx context.Context) error {
	outcome := make(chan error, 1)
	b.AwaitAndUnlock(WaiterFunc(func(err error) { outcome <- err }))
	b.Flush()
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Flush appends the open batch, or leaves that to a call that is appending already.
func (b *Batcher) Flush() {
	if !b.unflushed.Load() {
		return
	}
	b.Mu.Lock()
	defer b.Mu.Unlock()
	if invariant.Enabled {
		invariant.Check(b.unflushed.Load() == (b.open != nil), "a Flush could miss the open batch")
	}
	for b.open != nil && !b.flushing {
		sealed := b.open
		b.open = nil
		b.flushing = true
		b.unflushed.Store(false)
		if b.Buffer != nil {
			b.Buffer.SealLocked()
		}
		b.Mu.Unlock()
		b.propose(sealed)
		b.Mu.Lock()
		b.flushing = false
	}
}

func (b *Batcher) propose(sealed *batch) {
	if b.Buffer != nil {
		b.Buffer.Encode(&sealed.Records)
	}
	if err := sealed.Propose(b.Term.ProposeBody, sealed); err != nil {
		if b.Buffer != nil {
			b.Buffer.Abandon()
		}
		sealed.Done(err)
	}
}

// Close flushes when the service stops. No worker calls Flush after that, so each request that is still
// under way then flushes for itself.
func (b *Batcher) Close() {
	b.Mu.Lock()
	b.closed = true
	b.Mu.Unlock()
	b.Flush()
}
