package history

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxTurnWait is how long a request waits for another one with the same subject. It is short, because
	// a deletion by list takes minutes, and two groups can send each other the reset of a static topic.
	maxTurnWait = 500 * time.Millisecond
	// maxReplyBytes bounds the events of one response, well below the size of a frame.
	maxReplyBytes = 4 << 20
)

// Service keeps the history of a broker group. It is safe for concurrent use.
type Service struct {
	Tables  *state.Tables
	Journal *journal.Journal
	Clock   clock.Clock

	// Spool holds the records that the log does not have yet.
	Spool *Spool

	// ToMaster sends a record to the master, which passes it to Accept.
	ToMaster func(context.Context, Record) error
	// Removals is told when old entries give way.
	Removals journal.SampledRemovals
	// Wake tells Run of a postponed record.
	Wake lifecycle.Signal

	// Failed counts the entries that were given up, and the failures of the spool's file.
	Failed atomic.Int64

	turnsMu sync.Mutex
	turns   map[string]chan struct{} // By subject. A channel is closed when its request ends.

	mu    sync.Mutex // It keeps the entries in order in the log.
	term  *journal.Term
	index *index // It belongs to term.
	// running holds the ids of the intents of term whose requests still run. They are not shown. The store changes it
	// without mu, which is held across appends.
	running *sync.Map
}

// Observe runs a request, and returns its error and the entries for what it has changed. base has
// the fields that describe the request.
func (sv *Service) Observe(base adminext.Event, subjects []Subject, request func() error) ([]*Entry, error) {
	subjects = distinct(subjects)
	defer sv.takeTurn(subjects)()
	outcomes := make([]Outcome, len(subjects))
	for i, s := range subjects {
		if s.Watch != nil {
			outcomes[i] = s.Watch()
		}
	}
	err := request()
	base.TimeMs = sv.Clock.NowMs()
	if err != nil {
		base.Error = clip(err.Error())
	}
	var differences []difference
	for i, s := range subjects {
		var d difference
		if outcomes[i] != nil {
			before, after := outcomes[i](err == nil)
			d = compare(s, before, after)
		} else if err == nil {
			d = difference{Subject: s, action: adminext.Requested}
		}
		if d.action == "" && MayTakeEffect(err) {
			d = difference{Subject: s, action: adminext.Unconfirmed}
		}
		if d.action != "" {
			differences = append(differences, d)
		}
	}
	return entriesOf(base, differences), err
}

// MayTakeEffect reports whether a change that has failed with err is in the log all the same.
func MayTakeEffect(err error) bool {
	return errors.Is(err, journal.ErrUnconfirmed) || errors.Is(err, journal.ErrInterrupted)
}

// distinct drops the repetitions of a name.
func distinct(subjects []Subject) (list []Subject) {
	seen := make(map[string]bool, len(subjects))
	for _, s := range subjects {
		if !seen[s.Name] {
			seen[s.Name] = true
			list = append(list, s)
		}
	}
	return list
}

// takeTurn waits for the other requests with one of the subjects, whose changes would otherwise be
// taken for those of this request. It returns the function that ends the turn.
func (sv *Service) takeTurn(subjects []Subject) (end func()) {
	done := make(chan struct{})
	timeout := time.NewTimer(maxTurnWait)
	defer timeout.Stop()
	for waits := true; ; {
		other := sv.claim(subjects, done, waits)
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-timeout.C:
			waits = false
		}
	}
	return func() {
		sv.turnsMu.Lock()
		defer sv.turnsMu.Unlock()
		for _, s := range subjects {
			if sv.turns[s.Name] == done {
				delete(sv.turns, s.Name)
			}
		}
		close(done)
	}
}

// claim gives all subjects to a request and returns nil, unless it waits and another request has one.
func (sv *Service) claim(subjects []Subject, done chan struct{}, waits bool) (other chan struct{}) {
	sv.turnsMu.Lock()
	defer sv.turnsMu.Unlock()
	for _, s := range subjects {
		if other = sv.turns[s.Name]; other != nil && waits {
			return other
		}
	}
	if sv.turns == nil {
		sv.turns = map[string]chan struct{}{}
	}
	for _, s := range subjects {
		sv.turns[s.Name] = done
	}
	return nil
}

// Read returns the events that a query selects, among those for which visible is true.
func (sv *Service) Read(
	q adminext.HistoryQuery, visible func(e *adminext.Event, restricted bool) bool,
) adminext.History {
	var h adminext.History
	size := 0
	if q.Limit <= 0 || q.Limit > adminext.MaxHistoryEvents {
		q.Limit = adminext.MaxHistoryEvents
	}
	for _, row := range slices.Backward(sv.shownRows()) {
		var entry Entry
		if json.Unmarshal([]byte(row.Data), &entry) != nil { // Only Write makes rows, and they have checksums.
			continue
		}
		for _, subject := range slices.Backward(entry.Subjects) {
			e := entry.Event
			e.Subject = subject
			if !q.Selects(&e) || !visible(&e, entry.Restricted) {
				continue
			}
			text, _ := json.Marshal(&e) // It holds only texts and numbers.
			size += len(text)
			if len(h.Events) == q.Limit || size > maxReplyBytes {
				h.More = true
				return h
			}
			h.Events = append(h.Events, e)
		}
	}
	return h
}
