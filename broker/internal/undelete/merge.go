package undelete

import (
	"context"
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// A namesake is a topic that had the name between a deletion and its restoration. Its offsets collide
// with the restored ones, so its messages are copied behind those. That happens while the name is
// reserved: the copies precede all new sends, and a repeated restoration leaves the earlier ones out.

// maxCopyBytes bounds the copies between two confirmations.
const maxCopyBytes = 1 << 20

// repeatWithinMs bounds the time that a tool takes to send one deletion to all replicas.
const repeatWithinMs = 10_000

// merges reports whether a plan restores a topic that can take the messages of any other.
func (p *plan) merges() bool {
	if !p.Exact || len(p.topics) == 0 || p.subject != adminext.TopicSubject+p.topics[0].Name {
		return false
	}
	config := p.restoration.Topics[0].Config
	isMapping := func(row state.Change) bool { return row.Kind == state.KindQueueMappingPut }
	return !rocketmq.IsGroupTopic(config.TopicName) && !rocketmq.IsCompacted(config.Attributes) &&
		config.Attributes[meta.MessageTypeAttribute] != "LITE" && !slices.ContainsFunc(p.content.rows, isMapping)
}

// NoteConfigured implements meta.Listener.TopicsConfigured. A restoration replaces no topic that it has noted.
func (s *Service) NoteConfigured(topics []string) error {
	var changes []state.Change
	for _, name := range topics {
		for _, e := range slices.Backward(entriesOf(s.Tables.Kept(adminext.TopicSubject + name))) {
			if e.Exact && !e.Restored && s.keeps() {
				e.ConfiguredAt = s.Store.Dispatched()
				changes = append(changes, e.head())
				break
			}
		}
	}
	if term := s.Journal.Active(); term != nil {
		return term.CommitAll(changes)
	}
	return nil
}

// displaces reports whether a plan replaces a namesake that clients alone have created.
func (s *Service) displaces(p *plan) bool {
	isConfigured := func(e *entry) bool {
		return e.ConfiguredAt > 0 && s.Tables.Belongs(p.topics[0].Name, e.ConfiguredAt)
	}
	return s.Meta.MayDisplace(&p.restoration) && !slices.ContainsFunc(entriesOf(s.Tables.Kept(p.subject)), isConfigured)
}

// displace deletes that namesake and returns a new plan. If that has an obstacle, it frees the name again.
func (s *Service) displace(term *journal.Term, p *plan) (*plan, error) {
	r := &p.restoration
	r.Term = term
	if err := s.Meta.Displace(r); err != nil {
		return nil, err
	}
	next, err := s.plan(p.entry)
	if err != nil {
		r.Topics[0].Ranges, _ = s.Tables.Restored(p.topics[0].Name)
		_ = s.Meta.Release(r) // If this fails too, a refused send says how to free the name.
	}
	return next, err
}

// repeatedBy returns the id of the entry whose deletion a new one only repeats, or "". Tools send a deletion
// to each replica, and a running producer creates the topic again in between. A restoration deletes it too.
func (s *Service) repeatedBy(e *entry) string {
	for _, first := range slices.Backward(entriesOf(s.Tables.Kept(e.subject))) {
		isRelated := e.TimeMs-first.TimeMs <= repeatWithinMs || s.running(first) != nil
		if !isRelated || first.Restored || first.PartOf != "" {
			continue
		}
		if p, _ := s.plan(first); p != nil && s.displaces(p) {
			return first.id
		}
	}
	return ""
}

// namesakes returns the deleted namesakes of a plan's topic, oldest first.
func (s *Service) namesakes(p *plan) (list []plan) {
	for _, e := range entriesOf(s.Tables.Kept(p.subject)) {
		if !p.restoration.Merges || e.At <= p.At || e.Emptied || e.Restored {
			continue
		}
		c, err := e.decode()
		if err == nil && len(c.topics) > 0 && c.topics[0].Name == p.topics[0].Name &&
			c.topics[0].Ranges[0].From >= p.At {
			list = append(list, plan{entry: e, content: c})
		}
	}
	return list
}

// Merged returns the parts of the log of the namesakes whose messages the present topic of a name has taken.
func Merged(tables *state.Tables, topic string) (ranges state.LogRanges) {
	if own, restored := tables.Restored(topic); restored {
		for _, e := range entriesOf(tables.Kept(adminext.TopicSubject + topic)) {
			if own.Contains(e.At-1) || ranges.Contains(e.At-1) { // A namesake may have been restored itself.
				ranges = append(ranges, e.Merged...)
			}
		}
	}
	return ranges
}

// merger copies the messages of namesakes into a reserved topic.
type merger struct {
	*Service
	into *plan
	ends map[int32]int64 // by queue, with the copies so far
	// offsets has those of the restored topic. A group that is at the end of a queue passes the copies of
	// what it has consumed.
	offsets map[brokerapi.GroupQueue]int64
	batch   []*message.Draft
	bytes   int
}

// appendNamesakes copies the messages of a plan's namesakes, and returns the changes that close their entries.
func (s *Service) appendNamesakes(ctx context.Context, p *plan) (done []state.Change, _ error) {
	list := s.namesakes(p)
	if len(list) == 0 {
		return nil, nil
	}
	m := merger{Service: s, into: p, ends: map[int32]int64{}, offsets: map[brokerapi.GroupQueue]int64{}}
	for _, q := range p.topics[0].Queues {
		m.ends[q.ID] = q.End
	}
	p.content.rows = slices.DeleteFunc(p.content.rows, func(row state.Change) bool {
		if row.Kind == state.KindOffsetPut {
			m.offsets[queueOf(row)] = row.Offset
		}
		return row.Kind == state.KindOffsetPut
	})
	for _, from := range list {
		m.addNewGroups(&from)
		copies, err := m.copyAll(ctx, &from)
		if err != nil {
			return nil, err
		}
		p.Merged = append(p.Merged, from.topics[0].Ranges...)
		done = append(append(done, from.done(copies)), from.removal(1)...)
	}
	for k, offset := range m.offsets {
		p.content.rows = append(p.content.rows, state.OffsetPut(k.Group, k.Topic, k.QueueID, offset))
	}
	return done, m.flush()
}

// progress returns, by queue, the first offset of a namesake that was not hidden, and the offsets below
// which its groups have consumed everything. That is not known of a group with POP retries, or of one
// that may have committed its offset in the earlier topic. A POP consumer commits none.
func (c *content) progress() (visible map[int32]int64, consumed map[int32][]state.Change) {
	name := c.topics[0].Name
	unsure := map[string]bool{}
	former := map[string]bool{}
	for _, row := range c.rows {
		hasRetries := func(t keptTopic) bool {
			source, _ := receipt.SplitTopic(row.Group, t.Name)
			return source != receipt.Original && len(t.Queues) > 0
		}
		if note.Former.IsPutBy(row) {
			former[note.GroupOf(row)] = true
		}
		if slices.ContainsFunc(c.topics, hasRetries) {
			unsure[note.GroupOf(row)] = true
		}
	}
	visible = map[int32]int64{}
	consumed = map[int32][]state.Change{}
	for _, row := range c.rows {
		switch {
		case row.Topic != name:
		case row.Kind == state.KindEmptiedPut || row.Kind == state.KindExpiredPut:
			visible[row.QueueID] = max(visible[row.QueueID], row.Offset)
		case former[row.Group] && !slices.Contains(c.topics[0].Popped[row.Group], row.QueueID):
		case row.Kind == state.KindOffsetPut && !unsure[row.Group]:
			consumed[row.QueueID] = append(consumed[row.QueueID], row)
		}
	}
	return visible, consumed
}

// queueFor returns the queue that takes the messages of a namesake's queue.
func (m *merger) queueFor(id int32) int32 {
	topic := m.into.restoration.Topics[0].Config
	return id % max(min(topic.ReadQueueNums, topic.WriteQueueNums), 1)
}

// addNewGroups puts the groups that have an offset only in a namesake at the start of the restored queue.
// Without an offset, they could begin at its end and pass what they have not consumed.
func (m *merger) addNewGroups(from *plan) {
	visible, _ := m.into.progress()
	for _, row := range from.content.rows {
		if row.Kind != state.KindOffsetPut || row.Topic != from.topics[0].Name || m.Meta.Group(row.Group) == nil {
			continue
		}
		k := brokerapi.GroupQueue{Group: row.Group, Topic: row.Topic, QueueID: m.queueFor(row.QueueID)}
		if _, known := m.offsets[k]; !known {
			low, _ := m.Store.MinOffset(m.Queues.Get(k.Topic, k.QueueID))
			m.offsets[k] = max(low, visible[k.QueueID])
		}
	}
}

func (m *merger) copyAll(ctx context.Context, from *plan) (copies int64, err error) {
	visible, consumed := from.progress()
	err = m.Store.SearchLog(ctx, from.topics[0].Name, from.topics[0].Ranges, func(phy int64) error {
		var v message.View
		_, err := m.Journal.ReadOriginal(phy, nil, &v)
		if errors.Is(err, journal.ErrLost) {
			m.into.Lost++
			return nil
		}
		if err != nil || v.QueueOffset() < visible[v.QueueID()] {
			return err
		}
		copies++
		return m.add(&v, consumed[v.QueueID()])
	})
	return copies, err
}

func (m *merger) add(v *message.View, consumed []state.Change) error {
	topic := m.into.restoration.Topics[0].Config
	d := rocketmq.Replay.Draft(v, m.Journal.StoreHost(), nil)
	d.Topic = topic.TopicName
	d.QueueID = m.queueFor(v.QueueID())
	if err := rocketmq.Fit(&d, m.Journal.SegmentSize()); err != nil {
		return err
	}
	for _, row := range consumed {
		k := brokerapi.GroupQueue{Group: row.Group, Topic: d.Topic, QueueID: d.QueueID}
		if v.QueueOffset() < row.Offset && m.offsets[k] == m.ends[d.QueueID] {
			m.offsets[k]++
		}
	}
	m.ends[d.QueueID]++
	m.batch = append(m.batch, &d)
	m.bytes += d.Size()
	if m.bytes < maxCopyBytes {
		return nil
	}
	return m.flush()
}

func (m *merger) flush() error {
	r := &m.into.restoration
	if m.Journal.Writable() != r.Term {
		return brokerapi.ErrNotMaster
	}
	return m.Meta.WhileReserved(r, func(*definition.Batch) error {
		for _, d := range m.batch {
			entry, err := m.Journal.Entry(d)
			if err == nil {
				err = r.Term.Append([]commitlog.Entry{entry}, nil)
			}
			if err != nil {
				return err
			}
		}
		m.batch = nil
		m.bytes = 0
		return r.Term.Confirm()
	})
}
