package metrics

import "github.com/castor-mq/castor/broker/internal/kinds/compact"

var compactionSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_compacted_keys", Type: gauge, Labels: []string{"topic"},
		Help:    "Keys of a compacted topic that have a value, as of the last checkpoint.",
		Collect: sumCompacted(func(q compact.QueueStats) int64 { return q.Survivors - q.Markers }),
	},
	{
		Name: "rocketmq_go_compacted_markers", Type: gauge, Labels: []string{"topic"},
		Help:    "Deleted keys of a compacted topic whose markers are still delivered.",
		Collect: sumCompacted(func(q compact.QueueStats) int64 { return q.Markers }),
	},
	{
		Name: "rocketmq_go_compacted_bytes", Type: gauge, Labels: []string{"topic"},
		Help:    "Size of the last message of each key of a compacted topic.",
		Collect: sumCompacted(func(q compact.QueueStats) int64 { return q.Bytes }),
	},
	{
		Name: "rocketmq_go_compacted_used_ratio", Type: gauge, Labels: []string{"topic"},
		Help: "Size of a compacted topic divided by its limit. From 1 on, it refuses new keys.",
		Collect: func(s *scrape) {
			for topic := range s.compacted() {
				size, limit := s.CompactedUse(topic)
				s.add(float64(size)/float64(limit), topic)
			}
		},
	},
	{
		Name: "rocketmq_go_compaction_lag_messages", Type: gauge, Labels: []string{"topic"},
		Help:    "Messages of a compacted topic that are too young to be compacted, or wait for the next pass.",
		Collect: sumCompacted(func(q compact.QueueStats) int64 { return max(q.End-q.Horizon, 0) }),
	},
	{
		Name: "rocketmq_go_compaction_file_bytes", Type: gauge,
		Help:    "Disk space that all compacted topics take outside the CommitLog.",
		Collect: func(s *scrape) { s.add(float64(s.Compaction.FileBytes())) },
	},
}}

func sumCompacted(of func(compact.QueueStats) int64) func(*scrape) {
	return func(s *scrape) {
		for topic, queues := range s.compacted() {
			var sum int64
			for _, q := range queues {
				sum += of(q)
			}
			s.add(float64(sum), topic)
		}
	}
}
