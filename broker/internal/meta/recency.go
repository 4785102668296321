package meta

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
)

// recency tells whether clients have stored messages after a deletion was ordered.
type recency struct {
	*Catalog
	untilMs int64           // Later messages were stored by the broker itself.
	waiting map[string]bool // The result of Deps.Waiting, once it is needed.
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
