package meta

import (
	"slices"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// recency tells whether clients have stored messages after a deletion was ordered.
type recency struct {
	*Catalog
	untilMs int64           // Later messages were stored by the broker itself.
	waiting map[string]bool // The result of Deps.Waiting, once it is needed.
	// joins is set if this group has not reconciled before. It may then have deleted a name and created it
	// again without entries.
	joins bool
}

// created reports whether this group has created a topic after the deletion that its head orders.
func (r *recency) created(topic string, own, head definition.Entry) bool {
	if since, _ := strconv.ParseInt(own.Value, 10, 64); since != 0 { // 0 if it is unknown.
		return since >= head.PurgedMs
	}
	t := r.deps.Queues.Topic(topic)
	return r.joins && head.Exists() && (t == nil || !slices.ContainsFunc(t.Queues(), func(q *queue.Queue) bool {
		earlier, err := r.deps.Store.OffsetByTime(q, head.PurgedMs, store.Lower)
		return earlier > 0 || err != nil
	}))
}

// consumed reports whether a consumer group has an offset beyond such a message.
func (r *recency) consumed(orderedMs int64, group string) bool {
	return slices.ContainsFunc(r.deps.Tables.OffsetsOfGroup(group), func(o state.QueueOffset) bool {
		q := r.deps.Queues.Get(o.Topic, o.QueueID)
		if q == nil {
			return false
		}
		end := min(o.Offset, q.Max())
		first, err := r.deps.Store.OffsetByTime(q, orderedMs, store.Lower)
		return first < end || err != nil
	})
}

// has reports whether one of the topics may have such a message. A message that waits for its time or its
// transaction lies among those of other topics, so any recent one of those counts.
func (r *recency) has(orderedMs int64, topics ...string) bool {
	if r.waiting == nil {
		r.waiting = r.deps.Waiting()
	}
	for _, topic := range topics {
		if r.stored(topic, orderedMs) {
			return true
		}
		for _, t := range rocketmq.Topics {
			if t.Traits&rocketmq.Staging != 0 && (r.waiting[topic] || r.waiting[""]) && r.stored(t.Name, orderedMs) {
				return true
			}
		}
	}
	return false
}

func (r *recency) stored(topic string, fromMs int64) bool {
	t := r.deps.Queues.Topic(topic)
	if t == nil {
		return false
	}
	for _, q := range t.Queues() {
		from, fromErr := r.deps.Store.OffsetByTime(q, fromMs, store.Lower)
		until, untilErr := r.deps.Store.OffsetByTime(q, r.untilMs, store.Lower)
		if from < until || fromErr != nil || untilErr != nil {
			return true
		}
	}
	return false
}
