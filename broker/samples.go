package broker

import (
	"cmp"
	"math"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store"
)

// sampledReplica implements samples.Replica and backlog.Replica. The lock of package backlog guards it.
type sampledReplica struct {
	store     *store.Store
	journal   *journal.Journal
	readiness *readiness.Monitor
	stats     *stats.Recorder

	// produced was counted when the queues had the log up to dispatched. An idle broker need not count again.
	produced, dispatched int64
	// masterEnd is the end of the master's log at the last call of IsCurrent, or 0.
	masterEnd int64
}

// IsCurrent asks a follower for what its master has now, or had at the last call. Readiness is not enough, because a
// learner, a slave and a member that has lost its disk can be ready while they copy the log.
func (r *sampledReplica) IsCurrent() bool {
	earlier := r.masterEnd
	r.masterEnd = r.store.Pins.MasterEnd.Load()
	if r.journal.Active() != nil {
		return true
	}
	goal := min(cmp.Or(earlier, r.masterEnd), r.masterEnd)
	return goal > 0 && r.store.Dispatched() >= goal && r.readiness.Trouble() == nil
}

func (r *sampledReplica) FoundedMs() int64 {
	if r.store.MinPhyOffset() > 0 {
		return 0
	}
	return max(r.store.OldestTime(), 0)
}

// Produced sums up the ends of the queues. Unlike the counters of sends, those are the same on every replica.
func (r *sampledReplica) Produced() int64 {
	dispatched := r.store.Dispatched()
	if dispatched == r.dispatched {
		return r.produced
	}
	r.dispatched = dispatched
	r.produced = 0
	for _, config := range r.store.State.Topics() {
		name := config.TopicName
		topic := r.store.Queues.Topic(name)
		if topic == nil || rocketmq.IsGroupTopic(name) || rocketmq.TopicIs(name, rocketmq.System) {
			continue
		}
		for _, q := range topic.Queues() {
			r.produced += q.Max()
		}
	}
	return r.produced
}

func (r *sampledReplica) LatencyMs() int64 {
	if r.journal.Active() == nil {
		return adminext.UnknownFigure
	}
	return int64(math.Round(r.stats.Summary().PutP99Ms))
}
