package history

import (
	"context"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	retryPause = time.Second
	// confirmWait is the time for which a postponed record waits to be confirmed, before it is sent again.
	confirmWait = time.Second
)

// Record is an entry with the caller in whose share it is stored.
type Record struct {
	Caller string `json:"caller"`
	Entry  *Entry `json:"entry"`
}

// Write stores the entries of one request, and waits at most for timeout until they are applied. What
// this replica cannot append to the log now is left to Run.
func (sv *Service) Write(caller string, entries []*Entry, timeout time.Duration) {
	sv.Finish(&Intent{caller: caller}, entries, timeout)
}

// Accept stores a postponed record, and returns nil once that is confirmed. It may be repeated.
func (sv *Service) Accept(r Record) error {
	if r.Entry == nil {
		return nil
	}
	outcome, err := sv.append(r, true)
	if err != nil {
		return err
	}
	sv.Journal.Flush()
	if !sv.await(outcome, confirmWait) {
		return errNotConfirmed
	}
	return nil
}

var errNotConfirmed = code.New(code.ServiceNotAvailable, "the entry of the history is not confirmed yet")

// await reports whether an outcome is a success within a time. outcome may be nil.
func (sv *Service) await(outcome <-chan error, timeout time.Duration) bool {
	if outcome == nil || timeout <= 0 {
		return false
	}
	timer := sv.Clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-outcome:
		return err == nil
	case <-timer.C:
		return false
	}
}

// termLocked returns the term in which entries can be appended, or nil.
func (sv *Service) termLocked() *journal.Term {
	term := sv.Journal.Active()
	if term != sv.term || sv.running == nil {
		sv.term = term
		sv.index = nil
		sv.running = new(sync.Map)
	}
	if term == nil || sv.Journal.Forked() {
		return nil
	}
	if sv.index == nil { // A term starts once all earlier records are applied.
		sv.index = newIndex(sv.Tables.History(), MaxBytes)
	}
	return term
}

// appendAll appends entries, and postpones those that the log does not take. It returns the outcome of the last one, or
// nil. The caller must flush the journal.
func (sv *Service) appendAll(caller string, entries []*Entry) (outcome <-chan error) {
	for i, e := range entries {
		var err error
		if outcome, err = sv.append(Record{caller, e}, false); err != nil {
			sv.postpone(nil, newWaiting(caller, entries[i:], false), 0)
			return nil
		}
	}
	return outcome
}

// append adds a record to the log, unless that has it from an earlier attempt. It returns a channel that is told the
// outcome. The caller must flush the journal.
func (sv *Service) append(r Record, mayBeRepeated bool) (<-chan error, error) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	term := sv.termLocked()
	if term == nil {
		return nil, brokerapi.ErrNotMaster
	}
	var changes []state.Change
	if text := r.Entry.encode(); !mayBeRepeated || !sv.index.has(r.Caller, text) {
		changes = sv.index.plan(r.Caller, text)
	}
	outcome := make(chan error, 1)
	done := journal.WaiterFunc(func(err error) { outcome <- err })
	if err := term.AppendBody(state.Append(nil, changes...), done); err != nil {
		return nil, err
	}
	sv.index.apply(changes)
	if len(changes) > 1 {
		sv.Removals.Record("history", removal.Space,
			"the history of administrative changes is full, so its oldest entries are deleted")
	}
	return outcome, nil
}

// postpone leaves records to Run, in place of others. A master waits at most for timeout until they are stored.
func (sv *Service) postpone(old, next []*waiting, timeout time.Duration) {
	sv.spool(old, next)
	if len(next) == 0 {
		return
	}
	sv.Wake.Send()
	if sv.Journal.Active() != nil && !sv.Journal.Forked() {
		sv.await(next[len(next)-1].stored, timeout)
	}
}

// spool is Spool.replace, and counts what that may lose.
func (sv *Service) spool(old, next []*waiting) {
	if len(old)+len(next) == 0 {
		return
	}
	dropped, err := sv.Spool.replace(old, next)
	sv.Failed.Add(int64(dropped))
	if err != nil {
		sv.Failed.Add(1)
	}
}

// Run stores the postponed records until ctx ends: in this replica's log once that takes them, or else
// through the master.
func (sv *Service) Run(ctx context.Context) error {
	for {
		for !sv.storePostponed(ctx) && clock.Sleep(ctx, clock.Real{}, retryPause) {
		}
		select {
		case <-ctx.Done():
			return nil
		case <-sv.Wake:
		}
	}
}

// storePostponed reports whether no record is left.
func (sv *Service) storePostponed(ctx context.Context) bool {
	due := sv.Spool.due()
	stored := 0
	for _, w := range due {
		if ctx.Err() != nil {
			break
		}
		if sv.Accept(w.Record) != nil && sv.ToMaster(ctx, w.Record) != nil {
			break
		}
		w.stored <- nil
		stored++
	}
	sv.spool(due[:stored], nil)
	return stored == len(due)
}
