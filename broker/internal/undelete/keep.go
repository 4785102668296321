package undelete

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// maxPieceBytes bounds one part of an entry, and so the record that holds it.
const maxPieceBytes = 64 << 10

// keeps reports whether deletions get entries now.
func (s *Service) keeps() bool { return !s.Journal.Forked() }

// awaitDispatch waits until the messages that are appended have reached their queues.
func (s *Service) awaitDispatch(term *journal.Term) error {
	if term == nil {
		return brokerapi.ErrNotMaster
	}
	if s.CommitLog.Appended() == s.Store.Dispatched() {
		return nil
	}
	return term.Confirm()
}

// Keep implements meta.Listener.Deleting. The entries precede the deletions in the log.
func (s *Service) Keep(term *journal.Term, list []meta.Deletion) ([]state.Change, error) {
	if !s.keeps() {
		return nil, nil
	}
	s.AwaitDeliveries()
	if err := s.awaitDispatch(term); err != nil {
		return nil, err
	}
	var changes [][]state.Change
	for _, d := range list {
		e := &entry{subject: adminext.TopicSubject + d.Name}
		e.TimeMs = cmp.Or(d.AdoptedMs, s.Clock.NowMs())
		var c content
		for _, name := range d.Topics {
			if rows := s.Tables.RowsOfTopic(name); rows != nil {
				c.topics = append(c.topics, s.describeTopic(e, name))
				c.rows = append(c.rows, rows...)
			}
		}
		if d.IsGroup {
			e.subject = adminext.GroupSubject + d.Name
			c.rows = append(c.rows, s.Tables.RowsOfGroup(d.Name)...)
		}
		c.rows = s.Offsets.WithPositions(c.rows)
		e.Exact = true
		e.PartOf = s.repeatedBy(e)
		s.notePopped(&c)
		c.rows = append(c.rows, s.saveLeases(e, c.rows)...)
		var replaced []state.Change
		if d.IsGroup && !s.Meta.Exists(d.Entry) {
			var earlier []state.Change
			earlier, replaced = s.takeOverFirstStep(e, d.Name)
			c.rows = append(c.rows, earlier...)
		}
		if len(c.rows) == 0 { // A light message queue has no rows, and cannot be restored.
			continue
		}
		changes = append(changes, append(s.finish(e, c), replaced...))
	}
	return nil, s.write(term, changes...)
}

// takeOverFirstStep returns the rows for a consumer group whose configuration is deleted already.
//
// A group is often deleted in two steps: its configuration when the order of another broker group
// arrives, and its offsets when the tool gets here. Each step makes an entry. The second one, e,
// takes over the rows of the first, because only those have the positions of popped messages. It
// also takes the time of the first, by which the tools find the parts of that deletion on other
// broker groups. replaced has the changes that remove the first entry.
func (s *Service) takeOverFirstStep(e *entry, group string) (rows, replaced []state.Change) {
	if earlier := entriesOf(s.Tables.Kept(adminext.GroupSubject + group)); len(earlier) > 0 {
		last := earlier[len(earlier)-1]
		if c, err := last.decode(); err == nil && len(c.topics) == 0 && !last.Restored && last.Topic == "" {
			e.TimeMs = last.TimeMs
			e.LacksLeases = last.LacksLeases || e.Exact != last.Exact
			outdated := func(row state.Change) bool { return isProgress(row) && !s.isCurrent(row.Topic, last) }
			return slices.DeleteFunc(c.rows, outdated), last.removal(0)
		}
	}
	return []state.Change{state.GroupPut(new(meta.DefaultGroup(group)))}, nil
}

// isProgress reports whether a row is an offset, a subscription, a note or the leases of a consumer group.
func isProgress(row state.Change) bool {
	return row.Kind == state.KindOffsetPut || row.Kind == state.KindSubscriptionPut || note.Is(row) ||
		row.Kind == state.KindPopOp || row.Kind == state.KindFilteredPut
}

// KeepEmptied writes the entry for topics that are about to be emptied by a command that names one of them.
func (s *Service) KeepEmptied(term *journal.Term, name string, topics []string) error {
	if !s.keeps() {
		return nil
	}
	e := &entry{subject: adminext.TopicSubject + name, summary: summary{TimeMs: s.Clock.NowMs(), Emptied: true}}
	var c content
	for _, topic := range topics {
		t := s.describeTopic(e, topic)
		c.topics = append(c.topics, keptTopic{Name: topic})
		for _, q := range t.Queues {
			_, emptied := s.Tables.Hidden(topic, q.ID)
			c.rows = append(c.rows, state.EmptiedPut(topic, q.ID, emptied))
		}
		for _, row := range s.Tables.RowsOfTopic(topic) {
			if isProgress(row) {
				c.rows = append(c.rows, row)
			}
		}
	}
	if e.Messages == 0 {
		return nil
	}
	c.rows = s.Offsets.WithPositions(c.rows)
	return s.write(term, s.finish(e, c))
}

// describeTopic says where the messages of a topic are, and counts them in e. finish closes the last range.
func (s *Service) describeTopic(e *entry, name string) keptTopic {
	t := keptTopic{Name: name, Ranges: s.Tables.Incarnation(name)}
	var queues []*queue.Queue
	if all := s.Queues.Topic(name); all != nil {
		queues = all.Queues()
	}
	var oldest *queue.Queue
	for _, q := range queues {
		kept := store.DeletedQueue{ID: q.ID, End: q.Max()}
		if kept.End == 0 {
			continue
		}
		s.Store.SettleMin(q)
		low, incomplete := s.Store.MinOffset(q)
		e.Messages += kept.End - low
		first, err := q.At(q.Min())
		switch {
		case incomplete != nil: // Earlier messages can be anywhere.
		case q.Min() == kept.End:
			kept.From = s.Store.Dispatched()
		case err == nil && !first.Filler() && first.Phy >= s.CommitLog.Min():
			kept.From = first.Phy
		}
		noneFoundYet := e.OldestMs == 0 && oldest == nil
		isOldest := noneFoundYet || first.Phy < e.OldestAt
		if err == nil && low < kept.End && isOldest {
			oldest = q
			e.OldestAt = first.Phy
		}
		t.Queues = append(t.Queues, kept)
	}
	if oldest != nil {
		e.OldestMs = max(s.Store.EstimateTimeAt(oldest, oldest.Min()), 0)
	}
	return t
}

// finish completes an entry, and returns the changes that store it.
func (s *Service) finish(e *entry, c content) []state.Change {
	var holds []state.Change
	if s.BeforeRemoval != nil {
		holds = s.BeforeRemoval(meta.TopicsOf(c.rows))
	}
	if len(holds) > 0 {
		e.GraceUntilMs = clock.ExpiryMs(s.Clock) + grace.Time.Milliseconds()
	}
	e.At = s.Store.Dispatched() // It is read last, so the ranges hold every message below the ends of the queues.
	e.id = idAt(e.At)
	for _, t := range c.topics {
		if n := len(t.Ranges); n > 0 {
			t.Ranges[n-1].To = e.At
		}
	}
	offsets := map[brokerapi.GroupQueue]bool{} // The rows of a group repeat those of its retry topics.
	for _, row := range c.rows {
		if row.Kind == state.KindOffsetPut {
			offsets[queueOf(row)] = true
		}
	}
	e.Offsets = int64(len(offsets))
	return append(e.encode(c, s.pieceBytes()), holds...)
}

func (s *Service) pieceBytes() int { return int(min(maxPieceBytes, s.CommitLog.SegmentSize()/8)) }

// write appends the changes of entries. Small ones share a record. It does not wait for their confirmation.
func (s *Service) write(term *journal.Term, entries ...[]state.Change) error {
	if len(entries) == 0 {
		return nil
	}
	defer s.changed.Store(true)
	var record []byte
	for _, changes := range entries {
		for pair := range slices.Chunk(changes, 2) {
			earlier := len(record)
			record = state.Append(record, pair...)
			if earlier > 0 && len(record) > s.pieceBytes() {
				if err := term.ProposeBody(record[:earlier], nil); err != nil {
					return err
				}
				record = state.Append(nil, pair...)
			}
		}
	}
	return term.ProposeBody(record, nil)
}
