package history

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// Intent holds entries which say that a request may have taken effect. They are stored before the request runs, where
// its change will be, and its outcome replaces them. So the history shows them only if the server has failed between
// the two.
type Intent struct {
	caller string
	// preface, which may be nil, brings the entries with these ids into the log of term.
	preface *journal.Preface
	term    *journal.Term
	ids     []string
	// spooled holds the entries that are in the spool.
	spooled []*waiting
}

// Unconfirmed returns the entries of the intent of a request. base has the fields that describe the request.
func Unconfirmed(base adminext.Event, subjects []Subject) []*Entry {
	var differences []difference
	for _, s := range distinct(subjects) {
		differences = append(differences, difference{Subject: s, action: adminext.Unconfirmed})
	}
	return entriesOf(base, differences)
}

// IntendHere precedes a change of this replica. If its disk takes no file, the change still goes ahead, because it may
// be the remedy.
func (sv *Service) IntendHere(caller string, entries []*Entry) *Intent {
	return sv.intendInPlaceOf(nil, caller, entries)
}

// IntendAgain is IntendHere for a change that an earlier start may have begun. It replaces the records of that caller
// which still wait for a master.
func (sv *Service) IntendAgain(caller string, entries []*Entry) *Intent {
	earlier := slices.DeleteFunc(sv.Spool.due(), func(w *waiting) bool { return w.Caller != caller })
	return sv.intendInPlaceOf(earlier, caller, entries)
}

func (sv *Service) intendInPlaceOf(old []*waiting, caller string, entries []*Entry) *Intent {
	in := &Intent{caller: caller, spooled: newWaiting(caller, entries, true)}
	sv.spool(old, in.spooled)
	return in
}

// IntendInLog precedes a change that goes into the log. Nothing waits for it, because a replica that has the change has
// the earlier records too. An intent pushes out no entry.
func (sv *Service) IntendInLog(caller string, entries []*Entry) *Intent {
	in := &Intent{caller: caller}
	sv.mu.Lock()
	defer sv.mu.Unlock()
	term := sv.termLocked()
	if term == nil || sv.Journal.Accepting() == nil {
		return in // The change is refused too.
	}
	var bodies [][]byte
	for _, e := range entries {
		put := sv.index.put(caller, e.encode())
		sv.index.apply([]state.Change{put})
		sv.running.Store(put.Topic, nil)
		in.ids = append(in.ids, put.Topic)
		bodies = append(bodies, state.Append(nil, put))
	}
	in.term = term
	in.preface = term.AddPreface(bodies)
	return in
}

// Finish replaces an intent with the entries of its request, of which there may be none. It waits as Write does.
func (sv *Service) Finish(in *Intent, entries []*Entry, timeout time.Duration) {
	if len(in.spooled) > 0 {
		sv.postpone(in.spooled, newWaiting(in.caller, entries, false), timeout)
		return
	}
	isInLog := in.preface != nil && in.preface.End()
	if isInLog && in.term != sv.Journal.Active() {
		// The intent stays, and says as much as these.
		entries = slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool {
			return e.Action == adminext.Unconfirmed
		})
	}
	outcome := sv.appendAll(in.caller, entries)
	sv.withdraw(in, isInLog)
	sv.Journal.Flush()
	sv.await(outcome, timeout)
}

// withdraw removes an intent from the index and the log. The caller must flush the journal.
func (sv *Service) withdraw(in *Intent, isInLog bool) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if in.term == nil || in.term != sv.termLocked() {
		return
	}
	var removals []state.Change
	for _, id := range in.ids {
		removals = append(removals, state.HistoryPut(id, in.caller, ""))
	}
	running := sv.running // A later term has its own.
	ended := journal.WaiterFunc(func(error) {
		for _, id := range in.ids {
			running.Delete(id)
		}
	})
	if !isInLog {
		ended(nil)
	} else if err := in.term.AppendBody(state.Append(nil, removals...), ended); err != nil {
		ended(err)
		return
	}
	sv.index.apply(removals)
}

// shownRows returns the stored entries without the intents of running requests.
func (sv *Service) shownRows() []state.Change {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.termLocked()
	running := map[any]bool{} // It is read first, because an id leaves it after its row has gone.
	for id := range sv.running.Range {
		running[id] = true
	}
	return slices.DeleteFunc(sv.Tables.History(), func(row state.Change) bool { return running[row.Topic] })
}
