package broker

import (
	"math"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store"
)

func (b *Broker) newSamples() *samples.Service {
	replica := &sampledReplica{store: b.store, journal: b.journal, readiness: b.readiness, stats: b.stats}
	return samples.New(b.clk, replica, b.refusals.Open(limits.SampleKind))
}

// sampledReplica implements samples.Replica. Only the goroutine that records the samples uses it.
type sampledReplica struct {
	store     *store.Store
	journal   *journal.Journal
	readiness *readiness.Monitor
	stats     *stats.Recorder

	// produced was counted when the queues had the log up to dispatched. An idle broker need not count again.
	produced, dispatched int64
}

func (r *sampledReplica) IsCurrent() bool {
	return r.journal.Active() != nil || r.readiness.Trouble() == nil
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
