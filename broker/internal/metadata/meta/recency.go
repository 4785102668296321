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

// recency tells whether a name was used on this broker group after its deletion was ordered on
// another.
type recency struct {
	*Catalog
	untilMs int64           // Later messages were stored by the broker itself.
	waiting map[string]bool // The result of Deps.Waiting, once it is needed.
	// joins is set if this group has not reconciled before. It may then have deleted a name and created it
	// again without entries.
	joins bool
}

// createdSince reports whether this group has created a topic after the deletion that its head
// orders.
func (r *recency) createdSince(topic string, own, head definition.Entry) bool {
	if since, _ := strconv.ParseInt(own.Value, 10, 64); since != 0 { // 0 if it is unknown.
		return since >= head.PurgedMs
	}
	t := r.deps.Queues.Topic(topic)
	if !r.joins || !head.Exists() {
		return false
	}
	// The time of the creation is unknown, so the topic counts as new unless it has an older
	// message.
	return t == nil || !slices.ContainsFunc(t.Queues(), func(q *queue.Queue) bool {
		earlier, err := r.deps.Store.OffsetByTime(q, head.PurgedMs, store.Lower)
		return earlier > 0 || err != nil
	})
}

// consumedSince reports whether a consumer group has consumed a message that was stored after
// orderedMs.
func (r *recency) consumedSince(orderedMs int64, group string) bool {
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

// hasMessageSince reports whether one of the topics may have a message that was stored after
// orderedMs. Delayed, timer and half messages lie in system topics, among those of other topics. So
// if a topic has any of them, every recent message there counts.
func (r *recency) hasMessageSince(orderedMs int64, topics ...string) bool {
	if r.waiting == nil {
		r.waiting = r.deps.Waiting()
	}
	for _, topic := range topics {
		if r.stored(topic, orderedMs) {
			return true
		}
		hasWaiting := r.waiting[topic] || r.waiting[""]
		for _, t := range rocketmq.Topics {
			if t.Traits&rocketmq.Staging != 0 && hasWaiting && r.stored(t.Name, orderedMs) {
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
