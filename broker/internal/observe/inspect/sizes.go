package inspect

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// sizesLifetime is how long an estimate is used again.
	sizesLifetime = 10 * time.Second
	// candidates is the number of topics that are estimated closely, each from about topicSamples
	// units.
	candidates, topicSamples = 20, 256
)

// TopicSize is the space that the messages of a topic take in the local log.
type TopicSize struct {
	Topic string
	Bytes int64
}

// Sizes estimates which topics fill the log. It is safe for concurrent use.
//
// It samples the units of the consume queues, which hold the sizes of their messages. So it reads
// no message, costs a send nothing, and needs no counter that a restart would lose.
type Sizes struct {
	Clock     clock.Clock
	Queues    *queue.Set
	CommitLog *commitlog.Log

	mu      sync.Mutex
	largest []TopicSize
	madeAt  time.Time
}

// Largest returns the largest topics, in descending order. The caller must not change the result.
func (s *Sizes) Largest() []TopicSize {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.madeAt.IsZero() && s.Clock.Now().Sub(s.madeAt) < sizesLifetime {
		return s.largest
	}
	logMin := s.CommitLog.Min()
	rough := map[string]int64{}
	for _, q := range s.Queues.All() {
		if last, err := q.At(q.Max() - 1); err == nil && last.Phy >= logMin {
			rough[q.Topic] += sampleBytes(q, q.Min(), 2)
		}
	}
	closer := map[string]int64{}
	for _, candidate := range largestOf(rough) {
		topic := s.Queues.Topic(candidate.Topic)
		if topic == nil {
			continue
		}
		queues := topic.Queues()
		for _, q := range queues {
			// The earlier messages are in cold storage or on other replicas.
			first, err := q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= logMin, nil })
			if err == nil {
				closer[q.Topic] += sampleBytes(q, first, max(topicSamples/int64(len(queues)), 2))
			}
		}
	}
	s.largest = largestOf(closer)
	s.madeAt = s.Clock.Now()
	return s.largest
}

func largestOf(bytes map[string]int64) (list []TopicSize) {
	for topic, size := range bytes {
		if size > 0 {
			list = append(list, TopicSize{topic, size})
		}
	}
	slices.SortFunc(list, func(a, b TopicSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic))
	})
	return list[:min(len(list), candidates)]
}

// sampleBytes estimates the size of the messages from an offset on. It reads one unit in each of n
// equal parts, at varying places, so that sizes which alternate are not always met in the same
// phase.
func sampleBytes(q *queue.Queue, from, n int64) (bytes int64) {
	count := q.Max() - from
	n = min(n, count)
	for i := range n {
		begin := count * i / n
		end := count * (i + 1) / n
		scattered := int64(uint64(i+1) * 0x9E3779B97F4A7C15 >> 33)
		if u, err := q.At(from + begin + scattered%(end-begin)); err == nil && !u.Filler() {
			bytes += int64(u.Size) * (end - begin)
		}
	}
	return bytes
}
