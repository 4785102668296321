package offset

import (
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/message"
)

// Progress returns the function that reads the positions of a consumer group. It begins with the
// group's offsets, and lets each kind add what it knows.
func (s *Service) Progress(kinds *kind.Table) kind.ProgressFunc {
	storedMs := s.Store.EstimateTimeAt
	return func(group, topic string) (rows []kind.Position) {
		config := s.Meta.Topic(topic)
		if config == nil {
			return nil
		}
		var starts map[int32]int64
		var known, hasStarts bool
		add := func(id int32) {
			k := Key{Group: group, Topic: topic, QueueID: id}
			r := s.readingOf(k)
			p := kind.Position{
				QueueID: id, Queue: s.Queues.Get(topic, id), Unlisted: id >= config.ReadQueueNums,
				Pulled: r.next, StoredMs: storedMs,
			}
			p.Committed, p.Started = s.Stored(k)
			if p.Owed = p.Committed; !p.Started {
				if !hasStarts {
					known = message.IsRetryTopic(topic) || s.reads(group, topic)
					starts, hasStarts = s.starts(group, topic), true
				}
				if p.Owed = starts[id]; !known {
					p.Owed = math.MaxInt64
				}
			}
			if r.first <= p.Owed {
				p.Owed = max(p.Owed, r.end)
			}
			if p.Queue != nil {
				p.Min, p.Err = s.Store.MinOffset(p.Queue)
				p.End = p.Queue.Max()
			}
			rows = append(rows, p)
		}
		rows = make([]kind.Position, 0, config.ReadQueueNums)
		for id := range config.ReadQueueNums {
			add(id)
		}
		if queues := s.Queues.Topic(topic); queues != nil {
			for _, q := range queues.Queues() {
				if q.ID >= config.ReadQueueNums {
					add(q.ID)
				}
			}
		}
		for _, k := range *kinds {
			if k.Progress != nil {
				rows = k.Progress(group, topic, rows)
			}
		}
		if owesAll, _ := meta.LagAlerts(s.Meta.Group(group)); !owesAll && !message.IsRetryTopic(topic) {
			markUntaken(rows)
		}
		return rows
	}
}

// markUntaken sets Untaken in the positions of one topic.
func markUntaken(rows []kind.Position) {
	isPulled := func(p kind.Position) bool { return p.Pulled >= 0 && p.QueueID >= 0 && !p.InTransit }
	if !slices.ContainsFunc(rows, isPulled) {
		return
	}
	for i := range rows {
		p := &rows[i]
		wasRead := p.Started || p.Pulled >= 0 || p.Popped > 0
		p.Untaken = !wasRead && p.Queue != nil && !p.Unlisted && !p.InTransit
	}
}
