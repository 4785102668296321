package txn

import (
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// latencyBounds are the upper bounds of Java's buckets for the time to a commit, in seconds.
var latencyBounds = [...]float64{5, 60, 600, 3600, 43200, 86400}

// TopicStats describes the transactions of one topic.
type TopicStats struct {
	// Open and Discarded describe the replicated state.
	Open, Discarded int64
	// OldestMs is the age of the oldest open transaction, less the immunity that its producer asked for.
	OldestMs int64
	// StalledMs is OldestMs without the transactions that make progress.
	StalledMs int64
	// Commits, Rollbacks and Checks count the work of this process.
	Commits, Rollbacks, Checks int64

	latencies [len(latencyBounds) + 1]uint64
	seconds   float64
}

// Latency returns the times from half messages to their commits, in seconds.
func (t TopicStats) Latency() stats.Histogram {
	h := stats.Histogram{Count: uint64(t.Commits), Sum: t.seconds, Buckets: map[float64]uint64{}}
	var below uint64
	for i, bound := range latencyBounds {
		below += t.latencies[i]
		h.Buckets[bound] = below
	}
	return h
}

// Stats returns the figures of every topic that has had transactions.
func (s *Service) Stats() map[string]TopicStats {
	all := map[string]TopicStats{}
	s.counters.mu.Lock()
	for topic, row := range s.counters.topics {
		all[topic] = *row
	}
	s.counters.mu.Unlock()
	s.deps.Table.countByTopic(all)
	return all
}

// stallBatch bounds the transactions that become stalled while the table is locked once.
const stallBatch = 256

func (t *Table) countByTopic(all map[string]TopicStats) {
	for more := true; more; {
		t.mu.Lock()
		_, nowMs := t.clocks()
		more = t.ages.stall(nowMs, stallBatch)
		if !more {
			t.ages.addTo(all, nowMs)
		}
		t.mu.Unlock()
	}
}

// ForgetTopic drops the counters of a deleted topic.
func (s *Service) ForgetTopic(topic string) {
	s.counters.mu.Lock()
	defer s.counters.mu.Unlock()
	delete(s.counters.topics, topic)
}

type counters struct {
	name func(topic string) string // It returns the name under which a topic is counted.

	mu     sync.Mutex
	topics map[string]*TopicStats
}

func (c *counters) rowLocked(topic string) *TopicStats {
	topic = c.name(topic)
	row := c.topics[topic]
	if row == nil {
		row = &TopicStats{}
		c.topics[strings.Clone(topic)] = row
	}
	return row
}

func (c *counters) checked(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rowLocked(topic).Checks++
}

func (c *counters) ended(topic string, how claim, ageMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch how {
	case ending:
		c.rowLocked(topic).Rollbacks++
	case committing, committingSend:
		row := c.rowLocked(topic)
		seconds := float64(max(ageMs, 0)) / 1000
		bucket, _ := slices.BinarySearch(latencyBounds[:], seconds)
		row.Commits++
		row.latencies[bucket]++
		row.seconds += seconds
	}
}

// Owes implements kind.Service.Owes.
func (s *Service) Owes(c kind.Census) error {
	for topic, t := range s.Stats() {
		c.Add(adminext.Debt{Kind: adminext.DebtTransactions, Topic: topic}, t.Open)
		c.Add(adminext.Debt{Kind: adminext.DebtDiscarded, Topic: topic}, t.Discarded)
	}
	return nil
}
