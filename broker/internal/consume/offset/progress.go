package offset

import (
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// Progress returns the function that reads the positions of a consumer group. It begins with the
// offsets of FirstUncommitted, and lets each kind add what it knows.
func (s *Service) Progress(kinds *kind.Table) kind.ProgressFunc {
	storedMs := s.Store.KnownTimeAt
	return func(group, topic string) (rows []kind.Position) {
		config := s.Meta.Topic(topic)
		if config == nil {
			return nil
		}
		rows = s.emptyPositions(topic, config.ReadQueueNums)
		s.addOffsets(group, topic, rows)
		s.addReadings(group, topic, rows)
		for i := range rows { // The ends are read last, so that no offset has passed them.
			p := &rows[i]
			p.StoredMs = storedMs
			if p.Queue != nil {
				p.Min, p.Err = s.Store.MinOffset(p.Queue)
				p.End = p.Queue.Max()
			}
		}
		for _, k := range *kinds {
			if k.Progress != nil {
				rows = k.Progress(group, topic, rows)
			}
		}
		if !schema.NamesReader(config.Attributes, group) {
			s.markUnsubscribed(group, topic, rows)
		} else if s.owedFrom(group, topic)(0) == math.MaxInt64 {
			for i := range rows { // It has never run, and has not missed what expired before it was named.
				rows[i].Owed = rows[i].Min
			}
		}
		return rows
	}
}

// emptyPositions returns a position for each read queue of a topic, and for each other queue that exists.
func (s *Service) emptyPositions(topic string, readQueues int32) []kind.Position {
	rows := make([]kind.Position, readQueues)
	for id := range readQueues {
		rows[id].QueueID = id
	}
	if queues := s.Queues.Topic(topic); queues != nil {
		for _, q := range queues.Queues() {
			if q.ID < readQueues {
				rows[q.ID].Queue = q
			} else {
				rows = append(rows, kind.Position{QueueID: q.ID, Queue: q, Unlisted: true})
			}
		}
	}
	if len(rows) > 0 && rocketmq.IsLMQ(topic) { // Its queue is a view, which no topic lists.
		rows[0].Queue = s.Queues.Get(topic, rows[0].QueueID)
	}
	return rows
}

// positionOf returns the position of a queue, or nil.
func positionOf(rows []kind.Position, queueID int32) *kind.Position {
	i := int(queueID)
	if i < 0 || i >= len(rows) || rows[i].QueueID != queueID { // Only a read queue has its id as its index.
		i = slices.IndexFunc(rows, func(p kind.Position) bool { return p.QueueID == queueID })
	}
	if i < 0 {
		return nil
	}
	return &rows[i]
}

// addOffsets sets what the state knows of the positions.
func (s *Service) addOffsets(group, topic string, rows []kind.Position) {
	wasReset := slices.ContainsFunc(rows, func(p kind.Position) bool {
		_, pending := s.Tables.Reset(group, topic, p.QueueID)
		return pending
	})
	s.Tables.EachOffset(group, topic, func(queueID int32, offset int64) {
		if p := positionOf(rows, queueID); p != nil {
			p.Started = true
			p.Owed = offset
		}
	})
	// In a large table, looking each offset up again would miss the processor's caches.
	stored := func(queueID int32) (int64, bool) {
		p := positionOf(rows, queueID)
		return p.Owed, p.Started
	}
	if wasReset { // The reset may end now, and those offsets would then be from before it.
		stored = s.offsetsIn(group, topic)
	}
	uncommitted := s.firstUncommitted(group, topic, stored)
	for i := range rows {
		p := &rows[i]
		p.Owed = uncommitted(p.QueueID)
		if k := (Key{Group: group, Topic: topic, QueueID: p.QueueID}); s.hasKeeper(k) {
			p.Committed, p.Started = s.Keeper.Offset(k)
			if p.Started {
				p.Owed = p.Committed
			}
		} else if _, filtered := s.Tables.Filtered(group, topic, p.QueueID); p.Started || filtered == p.Owed {
			p.Committed = p.Owed
		}
	}
}

// addReadings adds what this replica has seen or been told of the group's pulls.
func (s *Service) addReadings(group, topic string, rows []kind.Position) {
	for i := range rows {
		rows[i].Pulled = position.None
	}
	// An offset that follows the application says more than the pulls, which its client library makes alone.
	sub, _ := s.Tables.Subscription(group, topic)
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	for _, r := range s.readings.of(group, topic) {
		p := positionOf(rows, r.key.QueueID)
		if p == nil {
			continue
		}
		p.Pulled = r.Next
		if r.First <= p.Owed && !sub.Pushed {
			p.Owed = max(p.Owed, r.End)
		}
	}
}

// markUnsubscribed sets Unsubscribed in the positions of one topic.
func (s *Service) markUnsubscribed(group, topic string, rows []kind.Position) {
	if s.Members == nil {
		return
	}
	hasLeft := s.Members.HasLeft(group, topic)
	for i := range rows {
		p := &rows[i]
		wasRead := p.Started || p.Pulled >= 0 || p.Popped > 0
		isUnassigned := !wasRead && p.End > 0 && s.Members.LastSubscription(group, topic).Assigned
		if hasLeft || isUnassigned {
			p.Unsubscribed = p.QueueID >= 0
		}
	}
}
