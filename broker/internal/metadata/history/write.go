package history

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/storage/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxPostponed bounds the records that wait in memory. Further ones are given up.
	maxPostponed = 1024
	retryPause   = time.Second
)

// Record is an entry with the caller in whose share it is stored.
type Record struct {
	Caller string `json:"caller"`
	Entry  *Entry `json:"entry"`
}

// Write stores the entries of one request, and waits at most for timeout until they are applied. What
// this replica cannot append to the log now is left to Run. It does nothing below format level 4.
func (b *Service) Write(caller string, entries []*Entry, timeout time.Duration) {
	if len(entries) == 0 || b.Level() < format.Level4 {
		return
	}
	var applied <-chan struct{}
	for _, e := range entries {
		var err error
		if applied, err = b.append(Record{caller, e}); err != nil {
			b.postpone(Record{caller, e})
		}
	}
	b.Journal.Flush()
	if applied != nil && timeout > 0 {
		timer := b.Clock.NewTimer(timeout)
		defer timer.Stop()
		select {
		case <-applied:
		case <-timer.C:
		}
	}
}

// append adds a record to the log, and returns a channel that is closed once its outcome is known. The
// caller must flush the journal.
func (b *Service) append(r Record) (<-chan struct{}, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	term := b.Journal.Active()
	if term == nil || b.Journal.Forked() {
		return nil, brokerapi.ErrNotMaster
	}
	if b.term != term { // A term starts once all earlier records are applied.
		b.term = term
		b.index = newIndex(b.Tables.History(), MaxBytes)
	}
	changes := b.index.plan(r.Caller, r.Entry.encode())
	done := make(chan struct{})
	if err := term.AppendBody(state.Append(nil, changes...), journal.WaiterFunc(func(err error) {
		if err != nil { // The next master may have it, so a second attempt could double it.
			b.Failed.Add(1)
		}
		close(done)
	})); err != nil {
		return nil, err
	}
	b.index.apply(changes)
	if len(changes) > 1 {
		b.Removals.Record("history", removal.Space,
			"the history of administrative changes is full, so its oldest entries are deleted")
	}
	return done, nil
}

func (b *Service) postpone(r Record) {
	b.postponedMu.Lock()
	defer b.postponedMu.Unlock()
	if len(b.postponed) == maxPostponed {
		b.Failed.Add(1)
		return
	}
	r.Entry = r.Entry.clone() // Its texts may be parts of the request.
	b.postponed = append(b.postponed, r)
	b.Wake.Send()
}

// Run stores the postponed records until ctx ends: in this replica's log once that takes them, or else
// through the master.
func (b *Service) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-b.Wake:
		}
		for !b.storePostponed(ctx) && clock.Sleep(ctx, clock.Real{}, retryPause) {
		}
	}
}

// storePostponed reports whether no record is left.
func (b *Service) storePostponed(ctx context.Context) bool {
	b.postponedMu.Lock()
	waiting := b.postponed
	b.postponedMu.Unlock()
	for _, r := range waiting {
		if _, err := b.append(r); err == nil {
			b.Journal.Flush()
		} else if b.ToMaster(ctx, r) != nil {
			return false
		}
		b.postponedMu.Lock()
		b.postponed = b.postponed[1:]
		b.postponedMu.Unlock()
	}
	return true
}
