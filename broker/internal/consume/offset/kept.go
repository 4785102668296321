package offset

import (
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/store/state"
)

// WithPositions returns rows of the state, in which each offset is where its group must resume. A
// deletion ends the leases of popped messages, so that is the first message which is not acknowledged.
func (s *Service) WithPositions(rows []state.Change) (kept []state.Change) {
	for _, row := range rows {
		if note.GroupOf(row) == note.AnyGroup { // Nothing would end it in a restored topic.
			continue
		}
		if row.Kind == state.KindOffsetPut {
			row.Offset = max(s.resumeAt(Key{Group: row.Group, Topic: row.Topic, QueueID: row.QueueID}), 0)
		}
		if startNotes.IsPutBy(row) {
			kept = append(kept, s.firstPops(note.GroupOf(row), row.Topic)...)
		}
		kept = append(kept, row)
	}
	return kept
}

// firstPops returns the offsets for the queues that a group has popped, and in which it has no offset yet.
func (s *Service) firstPops(group, topic string) (offsets []state.Change) {
	queues := s.Queues.Topic(topic)
	if queues == nil || s.Leased == nil {
		return nil
	}
	for _, q := range queues.Queues() {
		k := Key{Group: group, Topic: topic, QueueID: q.ID}
		_, cursor := s.Leased(k)
		if _, stored := s.Stored(k); !stored && cursor >= 0 {
			offsets = append(offsets, state.OffsetPut(group, topic, q.ID, s.resumeAt(k)))
		}
	}
	return offsets
}

// MoveBack resets the groups that have moved beyond the offsets among rows. It blocks until that is confirmed.
func (s *Service) MoveBack(term *journal.Term, rows []state.Change) error {
	return s.Account.Commit(term, func(e *account.Entry) {
		for _, row := range rows {
			k := Key{Group: row.Group, Topic: row.Topic, QueueID: row.QueueID}
			if row.Kind != state.KindOffsetPut || s.Meta.Group(k.Group) == nil {
				continue
			}
			if max(s.resumeAt(k), s.readingOf(k).Next) > row.Offset {
				s.move(e, k, row.Offset, row.Offset)
			}
		}
	})
}
