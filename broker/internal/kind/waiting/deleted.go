package waiting

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// A deleted topic has no queues, but its kept messages have a grace in which it can be restored. So they are
// found by a search of each segment that is due, and the mark lifts their pin.

// Deleted lists the kept messages of a deleted topic.
type Deleted struct {
	Topic string
	// From has the first kept offset of each queue. The first records lie in Ranges, from the log offset Start on.
	From         map[int32]int64
	Ranges       state.LogRanges
	Start, Bytes int64
	// Restoring means that a restoration has brought the copies back. Exists means that the deletion is not
	// applied yet, or was undone.
	Restoring, Exists bool
}

func (d Deleted) key(queueID int32) queueKey {
	if !d.Restoring {
		queueID |= deletedBit
	}
	return queueKey{d.Topic, queueID | copies.UnreadBit}
}

// within returns the parts of Ranges between two log offsets.
func (d Deleted) within(from, to int64) (parts state.LogRanges) {
	for _, r := range d.Ranges {
		if part := (state.LogRange{From: max(r.From, d.Start, from), To: min(r.To, to)}); part.From < part.To {
			parts = append(parts, part)
		}
	}
	return parts
}

// eachCopy is Table.each for a deleted topic.
func (s *Service) eachCopy(d Deleted, f func(queueID int32, c run, r Range)) {
	floor := s.copyFloor()
	for _, id := range slices.Sorted(maps.Keys(d.From)) {
		s.Table.eachOf(d.key(id), []Range{{d.From[id], math.MaxInt64}}, floor, func(c run, r Range) { f(id, c, r) })
	}
}

// deletedPin returns the pin of the deleted topics. No first record below floor is needed. A deletion reaches
// the queues, the state and the table one after the other, so the pin depends on none of them.
func (s *Service) deletedPin(floor int64) int64 {
	pin := int64(math.MaxInt64)
	for _, d := range s.Unread.Deleted() {
		if parts := d.within(floor, pin); len(parts) > 0 {
			pin = parts[0].From
		}
		for _, d.Restoring = range []bool{true, false, true} { // The copies can change their key either way.
			s.eachCopy(d, func(_ int32, c run, _ Range) { pin = min(pin, c.begin) })
		}
	}
	return pin
}

// moveDeleted is moveQueue for a deleted topic. It copies one queue after the other, which makes few runs.
func (m *mover) moveDeleted(ctx context.Context, d Deleted) error {
	if d.Exists {
		return nil
	}
	type place struct{ offset, phy int64 }
	due := map[int32][]place{}
	m.eachCopy(d, func(id int32, c run, r Range) {
		for offset := max(c.From, r.From); offset < c.To && c.begin < m.below; offset++ {
			due[id] = append(due[id], place{offset, Gone})
		}
	})
	parts := d.within(max(m.Table.releasedBelow(), m.CommitLog.Min()), m.below)
	err := m.Store.SearchLog(ctx, d.Topic, parts, func(phy int64) (err error) {
		var v message.View
		m.record, err = m.Journal.ReadOriginal(phy, m.record, &v)
		if err != nil {
			return err
		}
		if from, isKept := d.From[v.QueueID()]; isKept && from <= v.QueueOffset() {
			due[v.QueueID()] = append(due[v.QueueID()], place{v.QueueOffset(), phy})
		}
		return nil
	})
	for _, id := range slices.Sorted(maps.Keys(due)) {
		for i := 0; i < len(due[id]) && err == nil && ctx.Err() == nil; i++ {
			err = m.move(ctx, d.key(id), due[id][i].offset, queue.Unit{Phy: due[id][i].phy}, false)
		}
	}
	return cmp.Or(err, m.flush())
}
