package inspect

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/store/copies"
)

// largestTopics is the length of the result of Largest.
const largestTopics = 20

// TopicSize is the space that the messages of a topic take in the local log.
type TopicSize struct {
	Topic string
	Bytes int64
}

// Largest estimates, from memory, which topics fill the log from an offset on. The largest comes first.
// A message that exists only as a copy counts for its own topic.
func (s *Service) Largest(logMin int64) (list []TopicSize) {
	bytes := map[string]int64{}
	for _, q := range s.Queues.All() {
		copied := s.CopiedBytes(q, 0)
		bytes[q.Topic] += q.EstimateBytes(0, logMin) + copied
		bytes[copies.Topic] -= copied
	}
	for topic, size := range bytes {
		if size > 0 {
			list = append(list, TopicSize{topic, size})
		}
	}
	slices.SortFunc(list, func(a, b TopicSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic))
	})
	return list[:min(len(list), largestTopics)]
}
