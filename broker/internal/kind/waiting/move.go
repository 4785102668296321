package waiting

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
)

// maxUnconfirmedBytes bounds the copies that wait for confirmation.
const maxUnconfirmedBytes = 4 << 20

// maxBatchBytes bounds the bodies of several copies that are appended together.
const maxBatchBytes = 256 << 10

// mover is one call of Vacate or CopyUnread.
type mover struct {
	*Service
	term  *journal.Term
	below int64
	// topics has the kept topics. If one is deleted or restored, its copies would get the wrong key.
	topics map[string]bool
	// leasedBytes is the size of the copies of leased messages that lie at or after below.
	leasedBytes int64
	// uncopied counts the messages that can be read, but are left to be deleted with their segment.
	uncopied int
	record   []byte
	// batch holds the copies that are appended together. Sends between them would give each its own run.
	batch  []commitlog.Entry
	bodies []byte
}

// Vacate implements kind.Mover.
func (s *Service) Vacate(ctx context.Context, t *journal.Term, below int64) (err error) {
	if s.Pinned() >= below {
		return nil
	}
	m := s.beginMove(ctx, t, below)
	defer m.end()
	deleted := s.Unread.Deleted() // It is read first, so that a topic which is restored meanwhile is in either list.
	list := s.waiting()
	for _, d := range s.Unread.Deleted() {
		m.topics[d.Topic] = true
	}
	var owed []Queue // The mark would drop their copies too.
	if s.Table.hasUnread.Load() {
		owed = s.Unread.Owed()
	}
	m.watch(slices.Concat(list, owed))
	for _, d := range deleted {
		err = cmp.Or(err, m.moveDeleted(ctx, d))
	}
	m.leasedBytes = s.leasedCopies(list, m.below)
	for _, w := range list {
		err = cmp.Or(err, m.moveQueue(ctx, w))
	}
	if len(owed) > 0 {
		s.Journal.AwaitApplied(ctx, s.CommitLog.Appended()) // A message can be in both lists.
	}
	for _, w := range owed {
		w.floor = s.copyFloor()
		err = cmp.Or(err, m.moveCopies(ctx, w))
	}
	err = cmp.Or(ctx.Err(), err)
	if err != nil {
		return err
	}
	if m.uncopied > 0 {
		s.Removals.Record("waiting messages", removal.Space, "popped messages exceed their share of the disk, "+
			"or messages are too large to be copied; they are deleted with their segment",
			zap.Int("messages", m.uncopied), zap.Int64("below", m.below))
	}
	return cmp.Or(m.append(&entry{offset: m.below}), m.flush())
}

// CopyUnread copies the unread messages of a list whose newest records lie below a log offset, and waits
// until the copies are applied. It lifts no pin.
func (s *Service) CopyUnread(ctx context.Context, t *journal.Term, list []Queue, below int64) (err error) {
	m := s.beginMove(ctx, t, below)
	defer m.end()
	m.watch(list)
	for _, w := range list {
		w.floor = s.copyFloor()
		if s.Queues.Get(w.Topic, w.ID) == w.Queue { // Its topic may have been deleted since the listing.
			err = cmp.Or(err, m.moveQueue(ctx, w))
		}
	}
	if floor := s.copyFloor(); floor > s.Table.releasedBelow() { // The table forgets deleted copies only at a mark.
		err = cmp.Or(err, m.append(&entry{offset: floor}), m.flush())
	}
	s.Journal.AwaitApplied(ctx, s.CommitLog.Appended())
	if m.uncopied > 0 {
		s.Removals.Record("unread messages", removal.Space, "messages are too large to be copied; "+
			"they are deleted with their segment", zap.Int("messages", m.uncopied), zap.Int64("below", m.below))
	}
	return cmp.Or(ctx.Err(), err)
}

// beginMove waits for any other mover. The caller must call end.
func (s *Service) beginMove(ctx context.Context, t *journal.Term, below int64) *mover {
	s.moving.Lock()
	// Everything that was appended must be applied first. A mark could otherwise release a
	// message that its service does not list yet, and copies that are under way would be made
	// again.
	s.Journal.AwaitApplied(ctx, s.CommitLog.Appended())
	s.Table.setToggled(map[string]bool{})
	return &mover{Service: s, term: t, below: min(below, s.Store.Dispatched()), topics: map[string]bool{}}
}

func (m *mover) end() {
	m.Table.setToggled(nil)
	m.moving.Unlock()
}

// watch adds the topics of the unread messages in a list to m.topics.
func (m *mover) watch(list []Queue) {
	for _, w := range list {
		if w.Unread {
			m.topics[rocketmq.GoverningTopic(w.Topic)] = true
		}
	}
}

// moveCopies copies the messages of w again whose newest copy lies below m.below.
func (m *mover) moveCopies(ctx context.Context, w Queue) error {
	var due []Range
	m.Table.each(w, func(c run, r Range) {
		if c.begin < m.below {
			due = append(due, Range{max(c.From, r.From), min(c.To, r.To)})
		}
	})
	recopied := Queue{Queue: w.Queue, Ranges: due, Leased: w.Leased, Unread: w.Unread}
	return m.moveRange(ctx, recopied, Range{0, math.MaxInt64})
}

// moveQueue copies the messages of w whose newest record lies below m.below.
func (m *mover) moveQueue(ctx context.Context, w Queue) error {
	failure := m.moveCopies(ctx, w)

	// Then come the messages whose first record lies there.
	w, floor := m.originals(w, m.Table.releasedBelow(), m.CommitLog.Min())
	from, _, err := w.firstFrom(floor)
	if err != nil {
		return err
	}
	to, _, err := w.firstFrom(m.below)
	if err != nil {
		return err
	}
	if !w.Unread {
		m.Journal.AwaitApplied(ctx, m.CommitLog.Appended()) // A message can be in both sets.
	}
	return cmp.Or(failure, m.moveRange(ctx, w, Range{from, to}))
}

func (m *mover) moveRange(ctx context.Context, w Queue, r Range) (err error) {
	for offset := w.next(r.From); offset < r.To && ctx.Err() == nil; offset = w.next(offset + 1) {
		u, failure := unitAt(w.Queue, offset)
		if failure == nil {
			failure = m.move(ctx, w.key(), offset, u, w.Leased)
		}
		err = cmp.Or(err, failure)
	}
	return cmp.Or(err, m.flush())
}

// move copies one message, unless its newest record lies at or after m.below. It skips a message
// that is lost, because the message's own service reports that.
func (m *mover) move(ctx context.Context, k queueKey, offset int64, u queue.Unit, isLeased bool) (err error) {
	if c, _ := m.newest(k, offset, u); max(u.Phy, c.begin) >= m.below {
		return nil
	}
	if end := m.CommitLog.Appended() - maxUnconfirmedBytes; m.Store.Dispatched() < end {
		m.Journal.AwaitApplied(ctx, end)
	}
	var v message.View
	var e entry
	e, m.record, err = m.read(k, offset, u, m.record, &v)
	switch {
	case errors.Is(err, journal.ErrLost):
		return m.skip(k, offset)
	case err != nil:
		return err
	case isLeased:
		size := int64(len(e.record)) + copyOverhead
		leased := m.leasedBytes + size
		if !m.Pins.Fits(max(leased*leaseShare, (leased+m.use.queued.Load())*retryShare)) {
			m.uncopied++
			return nil
		}
		m.leasedBytes += size
	}
	err = m.append(&e)
	if errors.Is(err, commitlog.ErrTooLarge) {
		m.uncopied++
		return m.skip(k, offset)
	}
	return err
}

// skip passes over a message that gets no copy.
func (m *mover) skip(k queueKey, offset int64) error {
	if !k.isUnread() {
		return nil
	}
	return m.append(&entry{queueKey: k, offset: offset, record: placeholder})
}

// append adds a record to the batch. A large one is appended alone and at once, so its error is its own.
func (m *mover) append(e *entry) error {
	limit := int(min(maxBatchBytes, m.CommitLog.SegmentSize()/16))
	if len(m.bodies)+len(m.batch)*copyOverhead+len(e.record) > limit {
		if err := m.flush(); err != nil {
			return err
		}
	}
	start := len(m.bodies)
	m.bodies = e.append(m.bodies)
	entries, err := journal.Prepare(m.Queues, new(journal.OwnDraft(Topic, 0, m.bodies[start:])))
	if err != nil {
		return err
	}
	m.batch = append(m.batch, entries...)
	if len(e.record) > limit {
		return m.flush()
	}
	return nil
}

func (m *mover) flush() (err error) {
	switch {
	case len(m.batch) == 0:
	case len(m.topics) == 0:
		err = m.term.AppendCopies(m.batch)
	default:
		err = m.Exclusively(func() error {
			if m.Table.wasToggled(m.topics) {
				return errors.New("a kept topic was deleted or restored meanwhile")
			}
			return m.term.AppendCopies(m.batch)
		})
	}
	m.batch = m.batch[:0]
	m.bodies = m.bodies[:0]
	return err
}
