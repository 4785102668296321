// Package account records the messages that consumer groups have passed without consuming them.
//
// Whatever moves a group past such a message first writes its offset and the reason to the Service. That
// record precedes the move in the log, so a master that knows the new offset also knows the loss. A crash
// between the two leaves a report of a message that is delivered after all, and never the reverse.
//
// Messages that have expired before the group returns need no record. They follow from its offset and
// the start of the queue, which are both replicated. Report adds them.
//
//	skipset.go  the skips of one group in one queue
//	service.go    reading and writing skip sets
//	report.go  what groups have missed, and its dismissal
//	lost.go    messages that were given up before they reached a queue
//	unclean.go  the end of the log that a start or an election may have lost
package account

import (
	"cmp"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// Key identifies a skip set. Methods borrow its strings.
type Key = brokerapi.GroupQueue

var skipNotes = note.Table[skipSet]{Subject: note.Skips}

// Service holds the skip sets, as notes of the replicated state. It is safe for concurrent use.
type Service struct {
	Tables  *state.Tables
	Journal *journal.Journal
	Meta    *meta.Catalog
	Clock   clock.Clock
	Log     *zap.Logger
	// UncleanEpoch returns the epoch of the last unclean election, or 0. It may be nil.
	UncleanEpoch func() int32
	// Keeper returns what is logged before an operator moves offsets in a topic. It is package unread, or nil.
	Keeper interface {
		BeforeSkip(topic string) []state.Change
		BeforeRewind(topic string) []state.Change
	}

	writing sync.Mutex // It keeps the versions of a skip set in order in the log, and is taken before mu.

	mu sync.Mutex
	// written holds the skip sets that term has appended and that may not be applied yet.
	written map[Key]*skipSet
	term    *journal.Term
	lost    lostRecords
}

// applied returns a skip set as the replicated state has it.
func (sv *Service) applied(k Key) (l skipSet) {
	l, _ = skipNotes.Get(sv.Tables, k)
	for i, s := range l {
		l[i].Reason = cmp.Or(s.Reason, adminext.StartedLater)
		if s.Reset {
			l[i].Reason = adminext.Reset
		}
	}
	return l
}

// Skipped returns the skip that has passed an offset, or else one that is not Exact and may have.
func (sv *Service) Skipped(k Key, offset int64) (Skip, bool) { return sv.applied(k).at(offset) }

// SkippedBelow counts the messages below an offset that a group has passed without consuming them.
func (sv *Service) SkippedBelow(k Key, offset int64) (n int64) {
	for _, s := range sv.applied(k) {
		n += min(s.Count(), max(offset-s.Begin, 0))
	}
	return n
}

// Skips returns all skips of a group in a queue.
func (sv *Service) Skips(k Key) []Skip { return sv.applied(k) }

// Entry collects the changes of one Write.
type Entry struct {
	service  *Service
	skipSets map[Key]*skipSet
	changes  []state.Change
	// These have the topics in which a command passes messages, or may return to earlier ones.
	skipped, rewound []string
}

// Pass notes that a group passes the messages from begin to before end, if there are any.
func (e *Entry) Pass(k Key, begin, end int64, reason adminext.Reason) {
	if reason == adminext.Retention || reason == adminext.Reset { // What its filter has rejected was not owed.
		begin = e.service.Tables.PastFiltered(k.Group, k.Topic, k.QueueID, begin)
	}
	if begin >= end {
		return
	}
	s := Skip{Begin: begin, End: end, Reason: reason, Reset: reason == adminext.Reset, TimeMs: e.service.Clock.NowMs()}
	s.Open = reason.Missed() && !rocketmq.IsSystemGroup(k.Group)
	e.edit(k, func(l skipSet) skipSet { return l.with(s) })
}

// Count notes that a group passes n messages that are in no queue of a topic, such as those of its lite
// topics. Their skip set has the queue id -1, and its offsets only number the messages.
func (e *Entry) Count(group, parent string, n int64, reason adminext.Reason) {
	e.edit(Key{Group: group, Topic: parent, QueueID: -1}, func(l skipSet) skipSet {
		s := Skip{Reason: reason, Open: true, TimeMs: e.service.Clock.NowMs()}
		for _, old := range l {
			s.Begin = max(s.Begin, old.End)
		}
		s.End = s.Begin + n
		return l.with(s)
	})
}

// Rewind notes that a group reads everything from an offset on.
func (e *Entry) Rewind(k Key, offset int64) {
	e.skipped = append(e.skipped, k.Topic) // Every reset begins here, in either direction.
	e.rewound = append(e.rewound, k.Topic)
	e.edit(k, func(l skipSet) skipSet { return l.before(offset) })
}

// Add appends further changes together with the skip sets.
func (e *Entry) Add(changes ...state.Change) { e.changes = append(e.changes, changes...) }

func (e *Entry) keeperChanges() (changes []state.Change) {
	if keeper := e.service.Keeper; keeper != nil {
		for _, topic := range slices.Compact(e.skipped) {
			changes = append(changes, keeper.BeforeSkip(topic)...)
		}
		for _, topic := range slices.Compact(e.rewound) {
			changes = append(changes, keeper.BeforeRewind(topic)...)
		}
	}
	return changes
}

func (e *Entry) edit(k Key, change func(skipSet) skipSet) {
	b := e.service
	// LMQs and their groups get no skip set. There may be millions of them, and no deletion would
	// remove their notes.
	getsNoSkipSet := func() bool { return !b.Meta.IsStored(k.Topic) || b.Meta.IsImpliedGroup(k.Group) }
	if k != everyGroup && getsNoSkipSet() {
		return
	}
	old := e.skipSets[k]
	if old == nil {
		b.mu.Lock()
		old = b.written[k]
		b.mu.Unlock()
	}
	if old == nil {
		old = new(b.applied(k))
	}
	if next := change(*old); !slices.Equal(*old, next) {
		e.skipSets[k.Clone()] = &next
	}
}

// Write appends what fill puts into an entry. It does not block, so it can return before that is
// confirmed. fill must not write. The caller must hold no lock that the store's dispatcher takes.
func (sv *Service) Write(t *journal.Term, fill func(*Entry)) error { return sv.write(t, fill, nil) }

// Commit is like Write, but blocks until the skip sets are confirmed and applied.
func (sv *Service) Commit(t *journal.Term, fill func(*Entry)) error {
	if t == nil {
		return brokerapi.ErrNotMaster
	}
	return t.Await(func(w store.Waiter) error { return sv.write(t, fill, w) })
}

// write appends nothing if there is neither a change nor a waiter.
func (sv *Service) write(t *journal.Term, fill func(*Entry), w store.Waiter) error {
	if t == nil {
		return brokerapi.ErrNotMaster
	}
	appended, err := sv.append(t, fill, w)
	if appended {
		sv.Journal.Flush()
	}
	return err
}

func (sv *Service) append(t *journal.Term, fill func(*Entry), w store.Waiter) (appended bool, _ error) {
	sv.writing.Lock()
	defer sv.writing.Unlock()
	sv.mu.Lock()
	if sv.term != t {
		sv.term = t
		sv.written = map[Key]*skipSet{}
	}
	sv.mu.Unlock()
	e := &Entry{service: sv, skipSets: map[Key]*skipSet{}}
	fill(e)
	if len(e.skipSets)+len(e.changes) == 0 && w == nil {
		return false, nil
	}
	var records journal.Records
	for k, l := range e.skipSets {
		records.Add(skipNotes.Put(k, *l))
	}
	for _, c := range append(e.keeperChanges(), e.changes...) {
		records.Add(c)
	}
	applied := false // It is guarded by mu.
	err := records.Propose(t.AppendBody, journal.WaiterFunc(func(err error) {
		if w != nil {
			defer w.Done(err)
		}
		sv.mu.Lock()
		defer sv.mu.Unlock()
		applied = err == nil // After a timeout, the record is still in the log.
		for k, l := range e.skipSets {
			if applied && sv.written[k] == l {
				delete(sv.written, k)
			}
		}
	}))
	sv.mu.Lock()
	defer sv.mu.Unlock()
	for k, l := range e.skipSets {
		if err == nil && applied {
			delete(sv.written, k)
		} else if err == nil {
			sv.written[k] = l
		}
	}
	return true, err
}

// Pass is Write for one range.
func (sv *Service) Pass(t *journal.Term, k Key, begin, end int64, reason adminext.Reason) error {
	return sv.Write(t, func(e *Entry) { e.Pass(k, begin, end, reason) })
}
