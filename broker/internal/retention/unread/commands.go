package unread

import (
	"cmp"
	"slices"
	"sync"

	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// This file has what is logged before an operator's command. One that makes older messages owed is preceded by the
// offsets from which the topic is kept so far, and the next measurement lowers them as far as the share allows.
// One that releases messages is preceded by its grace.

// BeforeUpdate returns what precedes the next configuration of a topic.
func (s *Service) BeforeUpdate(old, next *body.TopicConfig) []state.Change {
	changes := s.Grace.NoteTopic(old, next)
	if keeping := grace.Keeping(next); keeping != "" && keeping != grace.Keeping(old) {
		changes = append(changes, s.bounds(old.TopicName)...)
	}
	return changes
}

// BeforeRewind returns what precedes a reset of offsets in a topic.
func (s *Service) BeforeRewind(topic string) []state.Change {
	if s.recentKeepings(topic) == nil || s.Journal.Forked() {
		return nil
	}
	return s.bounds(topic)
}

func (s *Service) bounds(topic string) (changes []state.Change) {
	firstKept := s.FirstKeptOfAll()
	for _, q := range queuesOf(s.Queues, topic) {
		first, isKept := firstKept[q]
		if !isKept {
			first = q.Max()
		}
		changes = append(changes, state.KeepFromPut(topic, q.ID, first))
	}
	return changes
}

// BeforeSkip returns what precedes a command by which a consumer group passes messages of a topic.
func (s *Service) BeforeSkip(topic string) (changes []state.Change) {
	if s.recentKeepings(topic) == nil && !rocketmq.IsGroupTopic(topic) {
		return nil
	}
	for _, h := range s.keptOffsets(func(b *backlog) bool { return b.Topic == topic }) {
		changes = append(changes, s.Grace.NoteKeptOffsets(h)...)
	}
	return changes
}

// BeforeRemoval returns what precedes a command that deletes or empties topics, or ends subscriptions to them.
// It covers their retries and dead letters too. It may block.
func (s *Service) BeforeRemoval(topics map[string]bool) (changes []state.Change) {
	firstKept := sync.OnceValue(s.FirstKeptOfAll)
	isConcerned := func(b *backlog) bool {
		losesOwner := topics[b.owner] && b.byAttributes < b.Max()
		return topics[b.Topic] || losesOwner
	}
	for _, h := range s.keptOffsets(isConcerned) {
		h.Bytes = s.KeptBytes(h.Topic)
		h.Start = h.At
		for _, q := range queuesOf(s.Queues, h.Topic) {
			if from := max(firstKept()[q], q.Min()); from < q.Max() {
				u, _ := q.At(from) // Without the unit, the whole log is searched.
				h.Start = min(h.Start, u.Phy)
			}
		}
		for _, r := range s.Tables.Incarnation(h.Topic) {
			h.Ranges = append(h.Ranges, state.LogRange{From: r.From, To: min(r.To, h.At)})
		}
		changes = append(changes, s.Grace.NoteKeptOffsets(h)...)
	}
	return changes
}

// keptOffsets returns the offsets that each topic of the chosen backlogs keeps. It does not renew those of
// earlier commands.
func (s *Service) keptOffsets(isChosen func(*backlog) bool) (list []grace.KeptOffsets) {
	index := map[string]int{}
	for _, b := range s.backlogs() {
		if !isChosen(b) {
			continue
		}
		if _, ok := index[b.Topic]; !ok {
			index[b.Topic] = len(list)
			list = append(list, grace.KeptOffsets{
				Topic: b.Topic, Owner: b.owner, From: map[int32]int64{}, At: s.Store.Dispatched(),
			})
		}
		list[index[b.Topic]].From[b.ID] = s.keptFrom(b.Queue, b.byAttributes)
	}
	return list
}

// Deleted lists the kept messages of deleted topics that have their grace. Topics of one name share the place of
// their copies, so it takes the largest.
func (s *Service) Deleted() (list []waiting.Deleted) {
	seen := map[string]bool{}
	kept := lastOfEach(grace.KeptOffsetsIn(s.Grace.Waiting()))
	slices.SortStableFunc(kept, func(a, b grace.KeptOffsets) int { return cmp.Compare(b.Bytes, a.Bytes) })
	for _, h := range kept {
		exists := s.isCurrent(h)
		if seen[h.Topic] && !exists {
			continue
		}
		seen[h.Topic] = seen[h.Topic] || !exists
		restored, _ := s.Tables.Restored(h.Topic)
		list = append(list, waiting.Deleted{
			Topic: h.Topic, From: h.From, Ranges: h.Ranges, Start: h.Start, Bytes: h.Bytes,
			Restoring: restored.Contains(h.At - 1), Exists: exists,
		})
	}
	return list
}

// lastOfEach returns the last kept offsets with ranges of each topic, lowered to the earlier ones.
func lastOfEach(kept []grace.KeptOffsets) (list []grace.KeptOffsets) {
	for _, h := range slices.Backward(kept) {
		isSame := func(later grace.KeptOffsets) bool { return later.Topic == h.Topic && later.Ranges.Contains(h.At-1) }
		if i := slices.IndexFunc(list, isSame); i >= 0 {
			for id, from := range h.From {
				list[i].From[id] = min(list[i].From[id], from)
			}
		} else if h.Ranges != nil {
			list = append(list, h)
		}
	}
	return list
}

func (s *Service) isCurrent(h grace.KeptOffsets) bool {
	return s.Meta.IsStored(h.Topic) && s.Tables.Belongs(h.Topic, h.At-1)
}
