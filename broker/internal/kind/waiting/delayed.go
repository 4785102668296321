package waiting

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// The copies of the messages at a delay level are also read by searches and by an export.

// delayedCandidates returns the rows of copies of delayed messages that lie at or after floor.
// Their runs do not know where the first records were, so any of them may hold a message.
func (t *Table) delayedCandidates(floor int64) (found []candidate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, list := range t.runs {
		if k.topic != store.ScheduleTopic {
			continue
		}
		for _, c := range list {
			switch n := len(found); {
			case c.begin < floor:
			case n > 0 && found[n-1].queueKey == k && found[n-1].To == c.From:
				found[n-1].To = c.To
			default:
				found = append(found, candidate{k, c.Range})
			}
		}
	}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(a.compare(b.queueKey), cmp.Compare(a.From, b.From))
	})
	return found
}

// EachOnlyCopy calls f, in order, for the messages of q from an offset on that are left only as
// copies. v shows the record as it was first stored, and tags is the tag code of its unit. The
// store need not run.
func (t *Table) EachOnlyCopy(
	s *store.Store, q *queue.Queue, from int64, f func(v *message.View, tags int64) error,
) error {
	var v message.View
	var buf []byte
	for offset := from; ; offset++ {
		c, found := t.next(keyOf(q), offset)
		offset = max(offset, c.From)
		if !found || offset >= q.Min() {
			return nil
		}
		u, err := s.Queues.GetOrCreate(Topic, 0).At(c.slot + offset - c.From)
		if err == nil {
			buf, err = s.Record(u.Phy, buf[:0], &v)
		}
		var e entry
		if err == nil {
			e, err = parseEntry(v.Body())
		}
		if err == nil {
			err = errors.Join(v.Verify(u.Phy), v.Parse(e.record))
		}
		if err != nil {
			return fmt.Errorf("read the copy of offset %d in queue %d of %s: %w", offset, q.ID, q.Topic, err)
		}
		if err := f(&v, e.tags); err != nil {
			return err
		}
	}
}
