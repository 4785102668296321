package dedup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/queue"
)

// Deps lists the dependencies of a Service.
type Deps struct {
	Clock   clock.Clock
	Log     *commitlog.Log
	Journal *journal.Journal
	Window  *Window // a projection of Log
	// Index and Queues cover Log up to Dispatched.
	Index      *index.Index
	Queues     *queue.Set
	Dispatched func() int64
	// IsOpenTransaction reports whether the half message at a log offset can still be committed.
	IsOpenTransaction func(offset int64) bool
}

// Service appends the messages that are not stored yet. It is safe for concurrent use.
type Service struct {
	deps       Deps
	repeats    *repeats
	searching  longlock.Mutex // held from the search for a repeated send until its append
	appending  sync.Mutex     // held from the lookup of a key until the window knows of its append
	duplicates atomic.Int64
	inherited  map[key]inherited // guarded by appending
}

// New returns a service, which must be registered with the journal.
func New(deps Deps) *Service {
	deps.Window.start(deps.Clock)
	deps.Window.now(deps.Log.LastStoreTime()) // A window from a checkpoint has seen no time yet.
	return &Service{deps: deps, repeats: newRepeats(deps.Clock), inherited: map[key]inherited{}}
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(*journal.Term) {
	s.appending.Lock()
	defer s.appending.Unlock()
	clear(s.inherited)
	s.deps.Window.beginTerm()
	s.deps.Window.now(s.deps.Log.LastStoreTime()) // It may have been replaced by a snapshot.
}

// RunMaster implements journal.MasterService. The service has no background work.
func (s *Service) RunMaster(ctx context.Context, _ *journal.Term) error {
	<-ctx.Done()
	s.appending.Lock()
	defer s.appending.Unlock()
	// The next master may reuse the offsets of this term's unconfirmed records, so they are
	// forgotten now.
	s.deps.Window.beginTerm()
	return nil
}

// Send is a message or a batch. Each message is looked up separately, because a crash can keep a
// prefix of a batch.
type Send struct {
	Topic   string
	QueueID int32
	// AnyQueue means that the broker has chosen QueueID, and so may have chosen another for an earlier attempt.
	AnyQueue bool
	// WindowSeconds is 0 if the window does not apply.
	WindowSeconds int64
	// User has keys of its own in the window. It is "" for a sender that shares them with all.
	User string
	// Repeated and OnlyFind are as in brokerapi.SendRequest.
	Repeated, OnlyFind bool
	// Entries are filled in before Done runs. A duplicate gets the position of its original.
	Entries []commitlog.Entry
	// Done runs as a store.Waiter. originals has one element for each entry: the earlier send, or
	// nil if the entry was appended.
	Done func(originals []*Original, err error)

	keys      []key  // zero for a message that the window does not take
	sender    uint32 // as in the marks
	originals []*Original
}

// IsLate reports whether a send without a mark may have been overtaken by its own repetition, and so must be
// treated as one. Otherwise its entries must have unless as their commitlog.Entry.Unless. It does not allocate.
func (s *Service) IsLate(first *message.Draft) (isLate bool, unless *atomic.Bool) {
	return s.repeats.check(first)
}

// Append appends the new messages of a send. Unless it returns an error, Done runs once both they
// and the originals are confirmed.
func (s *Service) Append(term *journal.Term, send *Send, mayBlock bool) error {
	send.keys = make([]key, len(send.Entries))
	send.originals = make([]*Original, len(send.Entries))
	if send.Repeated {
		if !mayBlock {
			return brokerapi.ErrColdRead
		}
		s.searching.Lock()
		defer s.searching.Unlock()
		s.repeats.add(send.Entries[0].Draft)
		if err := s.findOriginals(send); err != nil {
			return s.deps.Journal.ClientError(err)
		}
		if send.OnlyFind && slices.Contains(send.originals, nil) {
			return brokerapi.ErrNotStored
		}
	}
	mark := rocketmq.DedupValue(send.WindowSeconds, send.User)
	_, send.sender = rocketmq.SplitDedupValue(mark)
	for i, e := range send.Entries {
		if unique := uniqueKeyOf(e.Draft); unique != nil && send.WindowSeconds > 0 {
			send.keys[i] = keyOf([]byte(send.Topic), unique).of(send.sender)
			rocketmq.MarkDedup.Set(e.Draft, mark)
		}
	}
	for { // Each pass either appends, or reads at least one more original.
		unread, err := s.tryAppend(term, send)
		if len(unread) == 0 {
			return s.deps.Journal.ClientError(err)
		}
		for i, offset := range unread {
			send.originals[i], err = s.read(send, i, offset, mayBlock)
			if err != nil {
				return err
			}
		}
	}
}

// tryAppend appends nothing if it finds originals whose answers the window lacks. It then returns
// their log offsets by index, so that they are read without the lock.
func (s *Service) tryAppend(term *journal.Term, send *Send) (unread map[int]int64, _ error) {
	nowMs := s.deps.Clock.NowMs()
	s.appending.Lock()
	defer s.appending.Unlock()
	var fresh []commitlog.Entry
	for i, k := range send.keys {
		if send.originals[i] != nil {
			continue
		}
		if shared := k.of(send.sender); shared != k && s.knowsLocked(shared, nowMs) {
			k = shared // The first attempt may be from before format level 8.
		}
		offset, found := s.deps.Window.find(k, nowMs)
		if !found {
			send.originals[i] = s.inheritedOriginal(k, send.QueueID, nowMs)
			if send.originals[i] == nil {
				fresh = append(fresh, send.Entries[i])
			}
			continue
		}
		send.originals[i] = s.deps.Window.original(k, offset)
		if send.originals[i] != nil {
			continue
		}
		if unread == nil {
			unread = map[int]int64{i: offset}
		} else {
			unread[i] = offset
		}
	}
	if unread != nil {
		return unread, nil
	}
	waiter := journal.WaiterFunc(func(err error) { s.complete(send, fresh, err) })
	if len(fresh) == 0 {
		return nil, term.AppendBarrier(waiter)
	}
	if err := term.Append(fresh, waiter); err != nil {
		return nil, err
	}
	rest := fresh // send.Entries may already be in use for another send.
	for i, k := range send.keys {
		if send.originals[i] != nil {
			continue
		}
		if k != (key{}) {
			storedMs := s.deps.Window.now(rest[0].StoreTimestamp)
			s.deps.Window.appended(newEntry(k, rest[0].Phy, storedMs, send.WindowSeconds))
		}
		rest = rest[1:]
	}
	return nil, nil
}

// knowsLocked reports whether a key is within its window, here or at the group that it came from.
func (s *Service) knowsLocked(k key, wallMs int64) bool {
	_, found := s.deps.Window.find(k, wallMs)
	return found || s.inheritedOriginal(k, 0, wallMs) != nil
}

// read takes the answer for an entry from its original's record. That is needed while the record is
// unconfirmed, and for a key from a checkpoint below format level 4.
func (s *Service) read(send *Send, i int, offset int64, mayBlock bool) (*Original, error) {
	if !mayBlock && !s.deps.Log.Hot(offset) {
		return nil, brokerapi.ErrColdRead
	}
	if offset >= s.deps.Log.End() { // The original is still in the append buffer.
		if err := s.deps.Log.Write(); err != nil {
			return nil, s.deps.Journal.ClientError(err)
		}
	}
	var v message.View
	_, err := s.deps.Log.Record(offset, nil, &v)
	switch d := send.Entries[i].Draft; {
	case err == nil:
		return new(originalOf(&v)), nil
	case offset < s.deps.Log.Min(): // An answer without a queue offset is better than a second copy.
		return &Original{Phy: offset, QueueOffset: -1, QueueID: send.QueueID, StoreHost: d.StoreHost}, nil
	}
	return nil, fmt.Errorf("read the original of a repeated send: %w", err)
}

func (s *Service) complete(send *Send, fresh []commitlog.Entry, err error) {
	for i, o := range send.originals {
		e := &send.Entries[i]
		if o == nil {
			*e = fresh[0]
			fresh = fresh[1:]
			continue
		}
		e.Phy = o.Phy
		e.QueueOffset = o.QueueOffset
		s.duplicates.Add(1)
	}
	send.Done(send.originals, err)
}

// Stats describes deduplication.
type Stats struct {
	Keys       int64 // remembered now, including expired ones that are not dropped yet
	Duplicates int64 // messages that were not stored again
	Evictions  int64 // keys that were forgotten before their window ended
}

// Stats returns the present figures.
func (s *Service) Stats() Stats {
	w := s.deps.Window
	w.mu.Lock()
	defer w.mu.Unlock()
	return Stats{Keys: int64(len(w.index)), Duplicates: s.duplicates.Load(), Evictions: w.evicted}
}
