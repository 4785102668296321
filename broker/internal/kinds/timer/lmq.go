package timer

import (
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// An LMQ exists by its name alone, so a producer can give each timer a topic of its own. The creation
// of a topic bounds what the State keeps for the others.

// lmqNameShare is the divisor of the broker's memory that gives the memory for such names.
const lmqNameShare = 32

// countedAs returns the name under which the figures of a topic are reported. All LMQs share one.
func countedAs(topic string) string {
	if rocketmq.IsLMQ(topic) {
		return rocketmq.LMQPrefix
	}
	return topic
}

// pendingAsCounted is Pending by the names of countedAs.
func (s *State) pendingAsCounted() map[string]int64 {
	counted := map[string]int64{}
	for topic, n := range s.Pending() {
		counted[countedAs(topic)] += n
	}
	return counted
}

// admitLMQ refuses the first timer of an LMQ if its owner's share of the memory for the names with pending timers would
// not suffice, were all as long as this one. So long names are refused first, and leave room for short ones. An owner
// has at most as many names as timers.
func (s *State) admitLMQ(o limits.Owner, topic string, memoryBytes int64) error {
	const entryBytes, usualNameLen = 128, 48
	if !rocketmq.IsLMQ(topic) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	names := int64(len(s.summary.Topics))
	own := min(s.summary.owned(o.Key()).Pending, names)
	limit := memoryBytes / (entryBytes + limits.Excess(len(topic), usualNameLen))
	if s.summary.Topics[topic] != nil || limits.Fits(limit, names, own, 1) {
		return nil
	}
	return code.New(code.ServiceNotAvailable,
		"%s%d topics and LMQs have pending timers, and there is no memory for more", rocketmq.QuotaMarker, names)
}
