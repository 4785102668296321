package waiting

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sort"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Gone stands for the log offset of a message whose unit is deleted.
const Gone = -1

// Queue lists the waiting messages of a consume queue.
type Queue struct {
	*queue.Queue
	// Invariant: Ranges is sorted and not empty, and its elements are disjoint and not empty.
	Ranges []Range
	// Leased means that consumers have received the messages. Otherwise Ranges has one element,
	// which reaches to the end of the queue.
	Leased bool
	// Unread means that consumers read the copies.
	Unread bool
	// Copies below this log offset are deleted.
	floor int64
}

// From appends to list the messages of q from an offset on, if there are any.
func From(list []Queue, q *queue.Queue, offset int64) []Queue {
	if end := q.Max(); offset < end {
		return append(list, Queue{Queue: q, Ranges: []Range{{offset, end}}})
	}
	return list
}

func (w Queue) key() queueKey {
	if w.Unread {
		return unreadKey(w.Queue)
	}
	return keyOf(w.Queue)
}

func keyOf(q *queue.Queue) queueKey { return queueKey{q.Topic, q.ID} }

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	MinPhyOffset() int64
	MinOffset(q *queue.Queue) (int64, error)
	SearchLog(ctx context.Context, topic string, in state.LogRanges, found func(phy int64) error) error
}

// Unread is what this package asks package unread, which decides what topics with keep.unread keep.
type Unread interface {
	// Deleted lists the deleted topics whose messages are still kept.
	Deleted() []Deleted
	// FirstOwed returns, by queue id, the lowest offset that a reader of a topic is owed.
	FirstOwed(topic string) map[int32]int64
	// Owed lists the messages that a lack of space spares. They pin nothing, but can have copies. Only a
	// master asks.
	Owed() []Queue
}

// nothingUnread stands in for a missing Deps.Unread.
type nothingUnread struct{}

func (nothingUnread) Owed() []Queue                    { return nil }
func (nothingUnread) Deleted() []Deleted               { return nil }
func (nothingUnread) FirstOwed(string) map[int32]int64 { return nil }

// Deps holds the dependencies of a Service.
type Deps struct {
	// Table must be a projection of Store.
	Table     *Table
	Store     Store
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Pins      *pins.Board
	Journal   *journal.Journal
	Refusals  *limits.Refusals
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	// Unread may be nil.
	Unread Unread
	// Exclusively calls a function while no topic can change. It may be nil.
	Exclusively func(func() error) error
}

// Service implements journal.MasterService and kind.Mover. It is safe for concurrent use.
type Service struct {
	Deps

	// owed has the results of FirstOwed for the queues with copies, as of the last list.
	owed     atomic.Pointer[map[queueKey]int64]
	list     func() []Queue
	logStart func() int64
	use      usage
	moving   longlock.Mutex // It is held while copies are made.
	created  time.Time
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	if d.Unread == nil {
		d.Unread = nothingUnread{}
	}
	if d.Exclusively == nil {
		d.Exclusively = func(f func() error) error { return f() }
	}
	return &Service{
		Deps: d, list: func() []Queue { return nil }, use: usage{stale: lifecycle.NewSignal()}, created: d.Clock.Now(),
		logStart: d.Store.MinPhyOffset,
	}
}

// Attach begins to pin the messages that list returns. It must be called before retention runs and
// before the first term starts.
func (s *Service) Attach(list func() []Queue) {
	s.list = list
	s.Table.service.Store(s)
	s.Pins.Floor.Store(min(s.Pins.Floor.Load(), s.Pinned())) // The store has opened without this pin.
	s.Pins.Retention.Send()
}

// waiting lists the messages to keep. There are none unless the master can copy them.
func (s *Service) waiting() []Queue {
	if s.Pins.FollowsJava.Load() {
		return nil
	}
	list := s.trimUnread(s.list())
	s.noteOwed(list)
	return list
}

// Pinned implements kind.Mover. It may read consume queues from the disk.
func (s *Service) Pinned() int64 {
	// A message before the start of the local log is in cold storage or on another replica, so it
	// pins nothing here. The exception is a replica that has deleted pinned records
	// (Pins.Incomplete). It must keep its pin, and so stay out of elections, until their copies
	// have arrived.
	released := s.Table.releasedBelow()
	incomplete := s.Pins.Incomplete.Load()
	var logMin int64
	if !incomplete {
		logMin = s.CommitLog.Min()
	}
	pin := int64(math.MaxInt64)
	for _, w := range s.waiting() {
		if incomplete && s.lacksUnit(w) {
			pin = min(pin, released)
		}
		pin = min(pin, s.oldest(w, released, logMin))
	}
	return min(pin, s.deletedPin(max(released, logMin)))
}

// oldest returns the lowest log offset that the messages of w need. If their queue cannot be read, that is
// the lowest one that they could need.
func (s *Service) oldest(w Queue, released, logMin int64) int64 {
	originals, floor := s.originals(w, released, logMin)
	_, u, err := originals.firstFrom(floor)
	if err != nil {
		return floor
	}
	s.Table.each(w, func(c run, _ Range) { u.Phy = min(u.Phy, c.begin) })
	return u.Phy
}

// lacksUnit reports whether a waiting message has neither a unit nor a copy.
func (s *Service) lacksUnit(w Queue) bool {
	for _, r := range w.Ranges {
		if s.Table.firstUncopied(w.key(), r.From) < min(r.To, w.Min()) {
			return true
		}
	}
	return false
}

// firstFrom returns the first waiting message that was stored at or after a log offset. If there is
// none, both the offset and the Phy of the unit are math.MaxInt64.
func (w Queue) firstFrom(phy int64) (offset int64, u queue.Unit, err error) {
	for offset = w.next(w.Min()); offset < w.Max(); {
		u, err = w.At(offset)
		switch {
		case errors.Is(err, queue.ErrRange): // The unit was deleted meanwhile.
			offset = max(offset+1, w.Min())
			err = nil
		case err != nil:
		case u.Filler():
			offset++
		case u.Phy >= phy:
			return offset, u, nil
		default:
			before := offset
			offset, err = w.Search(func(u queue.Unit) (bool, error) { return u.Phy >= phy, nil })
			offset = max(offset, before+1)
		}
		if err != nil {
			return 0, u, fmt.Errorf("find the next pending message in queue %d of %s: %w", w.ID, w.Topic, err)
		}
		offset = w.next(offset)
	}
	return math.MaxInt64, queue.Unit{Phy: math.MaxInt64}, nil
}

// next returns the lowest waiting offset from a given one on, or math.MaxInt64.
func (w Queue) next(offset int64) int64 {
	i := sort.Search(len(w.Ranges), func(i int) bool { return w.Ranges[i].To > offset })
	if i == len(w.Ranges) {
		return math.MaxInt64
	}
	return max(offset, w.Ranges[i].From)
}

// First returns the lowest offset from a given one on whose message is in q or has a copy.
func (s *Service) First(q *queue.Queue, offset int64) (int64, error) {
	low, err := s.Store.MinOffset(q) // It is read first, because a message is copied before it is deleted.
	c, copied := s.Table.next(keyOf(q), offset)
	switch {
	case offset >= low, copied && c.From <= offset:
		return offset, nil
	case copied:
		return min(low, c.From), err
	}
	return low, err
}

// Unit returns the unit that a deleted message had in q, from its copy. It may block, and has the
// errors of journal.ReadOriginal.
func (s *Service) Unit(q *queue.Queue, offset int64) (queue.Unit, error) {
	var v message.View
	e, _, err := s.read(keyOf(q), offset, queue.Unit{Phy: Gone}, nil, &v)
	if err != nil {
		return queue.Unit{}, err
	}
	return queue.Unit{Phy: v.PhyOffset(), Size: int32(v.Size()), Tags: e.tags}, nil
}

// Read is journal.ReadOriginal for the message at an offset of q. phy is the log offset in its
// unit, or Gone. The view shows the record as it was first stored, even if it comes from a copy.
func (s *Service) Read(q *queue.Queue, offset, phy int64, buf []byte, v *message.View) ([]byte, error) {
	_, buf, err := s.read(keyOf(q), offset, queue.Unit{Phy: phy}, buf, v)
	return buf, err
}

// ReadAt is Read for a caller that has not looked up the unit.
func (s *Service) ReadAt(q *queue.Queue, offset int64, buf []byte, v *message.View) ([]byte, error) {
	u, err := unitAt(q, offset)
	if err != nil {
		return buf, err
	}
	return s.Read(q, offset, u.Phy, buf, v)
}

// unitAt returns a unit whose Phy is Gone if q has no message at the offset.
func unitAt(q *queue.Queue, offset int64) (queue.Unit, error) {
	u, err := q.At(offset)
	isFiller := err == nil && u.Filler()
	if isFiller || errors.Is(err, queue.ErrRange) {
		return queue.Unit{Phy: Gone}, nil
	}
	return u, err
}

// newest returns the run with the copy of a message. A copy that is older than the unit is that of
// an earlier topic with the same name.
func (s *Service) newest(k queueKey, offset int64, u queue.Unit) (_ run, copied bool) {
	if c, found := s.Table.find(k, offset); found && c.begin > u.Phy {
		return c, true
	}
	return run{}, false
}

// read reads the newest record of a message, and follows a move that takes place meanwhile.
func (s *Service) read(
	k queueKey, offset int64, u queue.Unit, buf []byte, v *message.View,
) (e entry, _ []byte, err error) {
	for {
		c, copied := s.newest(k, offset, u)
		switch {
		case copied:
			e, buf, err = s.readCopy(k, offset, c, buf, v)
		case u.Phy == Gone:
			err = journal.ErrExpired
		default:
			buf, err = s.Journal.ReadOriginal(u.Phy, buf, v)
			e = entry{k, offset, u.Tags, v.Bytes()}
		}
		if err == nil {
			return e, buf, nil
		}
		if now, _ := s.newest(k, offset, u); now.begin == c.begin {
			return e, buf, err
		}
	}
}

func (s *Service) readCopy(k queueKey, offset int64, c run, buf []byte, v *message.View) (entry, []byte, error) {
	slot := c.slot + offset - c.From
	u, err := unitAt(s.Queues.GetOrCreate(Topic, 0), slot)
	switch {
	case err != nil:
		return entry{}, buf, err
	case u.Phy == Gone:
		return entry{}, buf, journal.ErrExpired
	}
	buf, err = s.Journal.ReadOriginal(u.Phy, buf, v)
	if err != nil {
		return entry{}, buf, err
	}
	e, err := parseEntry(v.Body())
	e.id = e.id&^deletedBit | k.id&deletedBit // The topic may have been deleted or restored since the copying.
	if err != nil || e.queueKey != k || e.offset != offset {
		return e, buf, fmt.Errorf("ConsumeQueue entry %d of %s does not hold offset %d in queue %d of %s",
			slot, Topic, offset, k.id&^copies.UnreadBit, k.topic)
	}
	if len(e.record) == len(placeholder) {
		return e, buf, journal.ErrDamaged
	}
	return e, buf, v.Parse(e.record)
}

// Stuck reports whether the message at an offset of q keeps a full disk from being freed, and will
// not be copied. Only its delivery can free the disk then.
func (s *Service) Stuck(q *queue.Queue, offset int64) bool {
	end := s.CommitLog.Appended()
	if !s.Pins.Stuck(0, end) {
		return false
	}
	u, err := unitAt(q, offset)
	c, _ := s.newest(keyOf(q), offset, u)
	return err == nil && s.Pins.Stuck(max(u.Phy, c.begin), end)
}
