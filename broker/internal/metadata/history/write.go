package history

import (
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/removal"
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
// this replica cannot append to the log now is left to Run.
func (sv *Service) Write(caller string, entries []*Entry, timeout time.Duration) {
	if len(entries) == 0 {
		return
	}
	var applied <-chan struct{}
	for _, e := range entries {
		var err error
		if applied, err = sv.append(Record{caller, e}); err != nil {
			sv.postpone(Record{caller, e})
		}
	}
	sv.Journal.Flush()
	if applied != nil && timeout > 0 {
		timer := sv.Clock.NewTimer(timeout)
		defer timer.Stop()
		select {
		case <-applied:
		case <-timer.C:
		}
	}
}

// append adds a record to the log, and returns a channel that is closed once its outcome is known. The
// caller must flush the journal.
func (sv *Service) append(r Record) (<-chan struct{}, error) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	term := sv.Journal.Active()
	if term == nil || sv.Journal.Forked() {
		return nil, brokerapi.ErrNotMaster
	}
	if sv.term != term { // A term starts once all earlier records are applied.
		sv.term = term
		sv.index = newIndex(sv.Tables.History(), MaxBytes)
	}
	changes := sv.index.plan(r.Caller, r.Entry.encode())
	done := make(chan struct{})
	if err := term.AppendBody(state.Append(nil, changes...), journal.WaiterFunc(func(err error) {
		if err != nil { // The next master may have it, so a second attempt could double it.
			sv.Failed.Add(1)
		}
		close(done)
	})); err != nil {
		return nil, err
	}
	sv.index.apply(changes)
	if len(changes) > 1 {
		sv.Removals.Record("history", removal.Space,
			"the history of administrative changes is full, so its oldest entries are deleted")
	}
	return done, nil
}

func (sv *Service) postpone(r Record) {
	sv.postponedMu.Lock()
	defer sv.postponedMu.Unlock()
	if len(sv.postponed) == maxPostponed {
		sv.Failed.Add(1)
		return
	}
	r.Entry = r.Entry.clone() // Its texts may be parts of the request.
	sv.postponed = append(sv.postponed, r)
	sv.Wake.Send()
}

// Run stores the postponed records until ctx ends: in this replica's log once that takes them, or else
// through the master.
func (sv *Service) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sv.Wake:
		}
		for !sv.storePostponed(ctx) && clock.Sleep(ctx, clock.Real{}, retryPause) {
		}
	}
}

// storePostponed reports whether no record is left.
func (sv *Service) storePostponed(ctx context.Context) bool {
	sv.postponedMu.Lock()
	waiting := sv.postponed
	sv.postponedMu.Unlock()
	for _, r := range waiting {
		if _, err := sv.append(r); err == nil {
			sv.Journal.Flush()
		} else if sv.ToMaster(ctx, r) != nil {
			return false
		}
		sv.postponedMu.Lock()
		sv.postponed = sv.postponed[1:]
		sv.postponedMu.Unlock()
	}
	return true
}
