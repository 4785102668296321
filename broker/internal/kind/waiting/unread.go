package waiting

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/queue"
)

// Unread messages differ from the others in two ways. The store serves their copies to consumers. And
// a reset can make them wait again, so it is their copy that lifts their pin, and not the mark. A message
// that is lost gets a placeholder for a copy.

// placeholder stands for the record of a lost message. No record is that short.
var placeholder = []byte{0}

func (s *Service) spans(q *queue.Queue) []Range { return s.Table.spansOf(unreadKey(q), s.logStart) }

// Span implements copies.Reader.
func (s *Service) Span(topic string, queueID int32, offset int64) (from, to int64) {
	r := spanAt(s.Table.spansOf(queueKey{topic, queueID | copies.UnreadBit}, s.logStart), offset)
	return r.From, r.To
}

// Next implements copies.Reader.
func (s *Service) Next(topic string, queueID int32, offset int64) int64 {
	k := queueKey{topic, queueID | copies.UnreadBit}
	if all := s.owed.Load(); all != nil {
		for _, r := range s.Table.spansOf(k, s.logStart) {
			if owed, isRead := (*all)[k]; isRead && r.To > max(offset, owed) {
				return max(r.From, offset)
			}
		}
	}
	return math.MaxInt64
}

func (s *Service) noteOwed(list []Queue) {
	owed := map[queueKey]int64{}
	for topic := range s.Table.unreadTopics() {
		for id, from := range s.Unread.FirstOwed(topic) {
			owed[queueKey{topic, id | copies.UnreadBit}] = from
		}
	}
	for _, w := range list {
		if from, hasCopies := owed[w.key()]; hasCopies {
			owed[w.key()] = min(from, w.Ranges[0].From)
		}
	}
	s.owed.Store(&owed)
}

// ReadUnread is ReadAt for an unread message.
func (s *Service) ReadUnread(q *queue.Queue, offset int64, buf []byte, v *message.View) ([]byte, error) {
	u, err := unitAt(q, offset)
	if err == nil {
		_, buf, err = s.read(unreadKey(q), offset, u, buf, v)
	}
	return buf, err
}

// ReadCopy implements copies.Reader.
func (s *Service) ReadCopy(topic string, queueID int32, offset int64, buf []byte, v *message.View) ([]byte, error) {
	return s.readOnlyCopy(queueKey{topic, queueID | copies.UnreadBit}, offset, buf, v)
}

func (s *Service) readOnlyCopy(k queueKey, offset int64, buf []byte, v *message.View) ([]byte, error) {
	_, buf, err := s.read(k, offset, queue.Unit{Phy: Gone}, buf, v)
	if errors.Is(err, journal.ErrDamaged) {
		err = copies.ErrLost
	}
	return buf, err
}

// CopiedTopics implements copies.Reader.
func (s *Service) CopiedTopics() map[string]bool {
	topics := s.Table.unreadTopics()
	topics[store.ScheduleTopic] = len(s.Table.delayedCandidates(s.CommitLog.Min())) > 0
	return topics
}

// FindCopy implements copies.Reader. The copies of a queue are in the order of their first records.
func (s *Service) FindCopy(phy int64, buf []byte, v *message.View) (_ []byte, found bool, failure error) {
	// A copy outside the local log would itself be looked for here.
	delayed := s.Table.delayedCandidates(s.CommitLog.Min())
	for _, c := range append(s.Table.candidates(phy, s.logStart()), delayed...) {
		for c.From < c.To {
			middle := c.From + (c.To-c.From)/2
			var err error
			probe := middle
			for ; probe < c.To; probe++ {
				if buf, err = s.readOnlyCopy(c.queueKey, probe, buf[:0], v); err == nil {
					break
				} else if !errors.Is(err, copies.ErrLost) {
					failure = cmp.Or(failure, err)
				}
			}
			switch {
			case err != nil || v.PhyOffset() > phy:
				c.To = middle
			case v.PhyOffset() < phy:
				c.From = probe + 1
			default:
				return buf, true, nil
			}
		}
	}
	return buf, false, failure
}

// copyFloor returns the log offset below which copies have expired. A replica that has deleted pinned records
// cannot tell that.
func (s *Service) copyFloor() int64 {
	if s.Pins.Incomplete.Load() {
		return 0
	}
	return s.logStart()
}

// trimUnread leaves out the unread messages that have expired, and the leases that unread ones cover.
func (s *Service) trimUnread(list []Queue) []Queue {
	covered := map[*queue.Queue]int64{}
	for i, w := range list {
		if w.Unread {
			list[i].floor = s.copyFloor()
			covered[w.Queue] = w.Ranges[0].From
		}
	}
	for i, w := range list { // A lease that has outlived the attribute may have no other record.
		from := w.Ranges[0].From
		if _, ok := covered[w.Queue]; !ok && w.Leased && spanAt(s.spans(w.Queue), from) != (Range{}) {
			list[i] = Queue{Queue: w.Queue, Ranges: []Range{{from, w.Max()}}, Unread: true, floor: s.copyFloor()}
		}
	}
	return slices.DeleteFunc(list, func(w Queue) bool {
		from, ok := covered[w.Queue]
		// A lease that is older than the attribute can have a copy of its own.
		low, _ := s.Store.MinOffset(w.Queue)
		return w.Leased && ok && max(from, low) <= w.Ranges[0].From
	})
}

// originals returns the messages of w that may need their first records, and the log offset from which they do.
func (s *Service) originals(w Queue, released, logMin int64) (_ Queue, floor int64) {
	if !w.Unread {
		return w, max(released, logMin)
	}
	w.Ranges = w.Ranges[0].without(s.spans(w.Queue))
	return w, logMin
}

// Oldest returns the lowest log offset that some unread messages need, or math.MaxInt64.
func (s *Service) Oldest(w Queue) int64 {
	w.floor = s.copyFloor()
	return s.oldest(w, 0, s.CommitLog.Min())
}

// FirstKeepable returns the lowest offset from a given one on whose message, like all later ones, has a
// copy, has expired, or lies in the logs of the replicas that suffice.
func (s *Service) FirstKeepable(q *queue.Queue, offset int64) (int64, error) {
	end := q.Max()
	floor := max(s.CommitLog.Min(), s.Pins.Start())
	local, _, err := Queue{Queue: q, Ranges: []Range{{offset, end}}}.firstFrom(floor)
	local = min(local, end)
	if from, to := s.Span(q.Topic, q.ID, local-1); from < to {
		local = from
	}
	if local <= q.Min() {
		local = min(local, s.Next(q.Topic, q.ID, offset))
	}
	return max(local, offset), err
}

// Measure returns the space that the waiting messages of w take as copies. m belongs to that queue.
func (s *Service) Measure(ctx context.Context, w Queue, m *Meter) (int64, error) {
	r := w.Ranges[0]
	uncopied := Range{min(s.Table.firstUncopied(w.key(), max(r.From, w.Min())), r.To), r.To}
	err := m.update(ctx, w.Queue, uncopied, min(s.CommitLog.SegmentSize()/64, maxChunkBytes))
	return s.Table.copiedBytes(w.key(), Range{r.From, uncopied.From}, w.floor) + m.bytes, err
}

// CopiedBytes estimates, from memory, the size of the unread messages from an offset on that exist only as copies.
// It leaves out the copies that this replica has deleted, even if others may still have them.
func (s *Service) CopiedBytes(q *queue.Queue, from int64) int64 {
	return s.Table.copiedBytes(unreadKey(q), Range{from, q.Min()}, s.logStart())
}

// HasOnlyCopies reports whether a store has a copy, at or after an offset of q, whose first record is deleted.
func (t *Table) HasOnlyCopies(q *queue.Queue, offset int64, logStart func() int64) bool {
	return slices.ContainsFunc(t.spansOf(unreadKey(q), logStart), func(r Range) bool {
		return max(r.From, offset) < min(r.To, q.Min())
	})
}
