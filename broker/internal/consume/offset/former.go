package offset

import (
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/state"
)

// This file tells positions of a deleted topic and of a new master, after which their offsets may be outdated.

// MayBeOutdated reports whether a group has read a deleted topic or a lost log, and is not yet known to
// be in the present queue. It does not allocate.
func (s *Service) MayBeOutdated(k Key) bool {
	if formerRanges.Has(s.Tables, k) {
		return true
	}
	return s.inheritsDoubt(k) && !s.memoryOf(k).IsInPresentQueue()
}

// NoteReaders implements meta.Listener.Deleting. Its notes outlast the deletion.
func (s *Service) NoteReaders(_ *journal.Term, list []meta.Deletion) (notes []state.Change, _ error) {
	readers := map[Key]bool{}
	stillMarked := map[string]bool{}
	for _, d := range list {
		for _, topic := range d.Topics {
			if s.Meta.IsStored(topic) {
				s.eachPuller(topic, func(k Key) { readers[k] = true })
			}
			for _, row := range s.Tables.RowsOfTopic(topic) {
				switch {
				case row.Kind == state.KindOffsetPut && !strings.HasSuffix(row.Group, broadcastSuffix):
					readers[Key{Group: row.Group, Topic: topic, QueueID: row.QueueID}] = true
				case formerRanges.IsPutBy(row): // The group has not pulled since an earlier deletion.
					notes = append(notes, row)
					stillMarked[topic] = stillMarked[topic] || note.GroupOf(row) == note.AnyGroup
				case sentBackNotes.IsPutBy(row):
					notes = append(notes, row)
				}
			}
		}
	}
	running, areKnown := s.runningGroups()
	for _, d := range list { // The new rows must follow the earlier ones.
		for _, topic := range d.Topics {
			marks := s.markDeletion(topic)
			notes = append(notes, marks...)
			if isMarked := len(marks) > 0 || stillMarked[topic]; isMarked && areKnown {
				notes = append(notes, s.nameSuspects(topic, running, stillMarked[topic])...)
			}
		}
	}
	for k := range readers {
		m := s.snapshot(k)
		effects := m.Delete()
		notes = append(notes, s.rowsOf(k, &effects)...)
	}
	return notes, nil
}

// eachPuller calls f for each queue of a topic that a group of users has pulled. Its own doubt does not expire as
// the mark does, and covers a broadcast too.
func (s *Service) eachPuller(topic string, f func(Key)) {
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	for _, r := range s.readings.ofTopic(topic) {
		if r.Next != position.None && !rocketmq.IsSystemGroup(r.key.Group) {
			f(r.key)
		}
	}
}

// lead tells the positions that this broker has become master. Its first record has the doubts of a loss.
func (s *Service) lead(t *journal.Term) {
	s.memoriesMu.Lock()
	clear(s.memories)
	s.memoriesMu.Unlock()
	s.readingsMu.Lock()
	s.terms++
	s.readingsMu.Unlock()
	s.adoptResets()
	followsLoss := s.FollowsLoss != nil && !s.Journal.Forked() && s.FollowsLoss()
	affected := map[Key]bool{}
	for k := range formerRanges.Keys(s.Tables) {
		affected[k] = true
	}
	if followsLoss {
		s.eachReadQueue(func(k Key) { affected[k] = true })
	}
	var records journal.Records
	for k := range affected {
		mayBeAhead := followsLoss && s.isKeptByConsumers(k)
		effects := s.step(k, func(m *position.Machine) position.Effects { return m.Lead(mayBeAhead) })
		for _, row := range s.rowsOf(k, &effects) {
			records.Add(row)
		}
	}
	if !followsLoss {
		return
	}
	s.markLoss(&records)
	if err := records.Propose(t.ProposeBody, nil); err != nil {
		s.Log.Warn("running consumers may skip new messages after the loss; restart them", zap.Error(err))
	}
}

// eachReadQueue calls f, perhaps several times, for each queue that a group may read. That includes those in which it
// has no offset yet, because it may have read the first messages of a queue in the lost log.
func (s *Service) eachReadQueue(f func(Key)) {
	topics := map[Key]bool{} // The keys have no queue.
	for o := range s.Tables.Offsets() {
		f(Key{Group: o.Group, Topic: o.Topic, QueueID: o.QueueID})
		topics[Key{Group: o.Group, Topic: o.Topic}] = true
	}
	for _, group := range s.Tables.Groups() {
		if s.Members != nil && s.Members.Broadcasts(group.GroupName) { // Its members share no position.
			continue
		}
		for _, topic := range s.Tables.SubscribedTopics(group.GroupName) {
			topics[Key{Group: group.GroupName, Topic: topic}] = true
		}
	}
	for k := range topics {
		if topic := s.Meta.Topic(k.Topic); topic != nil && s.Meta.IsStored(k.Topic) {
			for k.QueueID = range topic.ReadQueueNums {
				f(k)
			}
		}
	}
}

// awaitsLostHosts reports whether the hosts that a loss has left behind are still away. They may only be cut off.
func (s *Service) awaitsLostHosts() bool {
	lacksReplica := s.LacksReplica != nil && s.LacksReplica()
	return lacksReplica || s.Config().SoleZoneReplicas > 0
}

// isKeptByConsumers reports whether the members of a group share a position that they hold in memory. The broker has
// the position of a group that pops.
func (s *Service) isKeptByConsumers(k Key) bool {
	cursor := int64(position.None)
	if s.Leased != nil {
		_, cursor = s.Leased(k)
	}
	return cursor < 0 && !strings.HasSuffix(k.Group, broadcastSuffix)
}

// enterPresentQueue is for a consumer that chooses its first offset, which it does in the present queue.
func (s *Service) enterPresentQueue(k Key) {
	term := s.Journal.Active()
	if term != nil && s.MayBeOutdated(k) && s.step(k, (*position.Machine).Enter).EndDoubt {
		s.endDoubt(term, k)
	}
}

// endDoubt carries out the effect EndDoubt.
func (s *Service) endDoubt(term *journal.Term, k Key) {
	k = k.Clone()
	applied := func(err error) {
		if err == nil && !s.Journal.Forked() && !s.inheritsDoubt(k) {
			s.updateMemory(k, (*position.Memory).DoubtHasEnded)
		}
	}
	_ = term.Propose(journal.WaiterFunc(applied), formerRanges.Clear(k)) // Memory stands in for it during this term.
}
