package waiting

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
)

// maxUnconfirmedBytes bounds the copies that wait for confirmation.
const maxUnconfirmedBytes = 4 << 20

// maxBatchBytes bounds the bodies of several copies that are appended together.
const maxBatchBytes = 256 << 10

// mover is one call of Vacate.
type mover struct {
	*Service
	term  *journal.Term
	below int64
	// topics has the kept topics. If one is deleted or restored, its copies would get the wrong key.
	topics []string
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
	// Everything that was appended must be applied first. The mark could otherwise release a
	// message that its service does not list yet, and copies that are under way would be made
	// again.
	s.Journal.AwaitApplied(ctx, s.CommitLog.Appended())
	m := mover{Service: s, term: t, below: min(below, s.Store.Dispatched())}
	s.Table.setToggled(map[string]bool{})
	defer s.Table.setToggled(nil)
	deleted := s.Unread.Deleted() // It is read first, so that a topic which is restored meanwhile is in either list.
	list := s.waiting()
	for _, d := range s.Unread.Deleted() {
		m.topics = append(m.topics, d.Topic)
	}
	for _, w := range list {
		if w.Unread {
			m.topics = append(m.topics, w.Topic)
		}
	}
	m.topics = slices.Compact(m.topics)
	for _, d := range deleted {
		err = cmp.Or(err, m.moveDeleted(ctx, d))
	}
	m.leasedBytes = s.leasedCopies(list, m.below)
	for _, w := range list {
		err = cmp.Or(err, m.moveQueue(ctx, w))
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

// moveQueue copies the messages of w whose newest record lies below m.below.
func (m *mover) moveQueue(ctx context.Context, w Queue) error {
	// A message that was copied before needs a new copy if that one lies below m.below too.
	var due []Range
	m.Table.each(w, func(c run, r Range) {
		if c.begin < m.below {
			due = append(due, Range{max(c.From, r.From), min(c.To, r.To)})
		}
	})
	recopied := Queue{Queue: w.Queue, Ranges: due, Leased: w.Leased, Unread: w.Unread}
	failure := m.moveRange(ctx, recopied, Range{0, math.MaxInt64})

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
			if slices.ContainsFunc(m.topics, m.Table.wasToggled) {
				return errors.New("a kept topic was deleted or restored meanwhile")
			}
			return m.term.AppendCopies(m.batch)
		})
	}
	m.batch = m.batch[:0]
	m.bodies = m.bodies[:0]
	return err
}
