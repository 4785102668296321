package inspect

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

// Usage estimates what topics hold, from memory.
func (s *Service) Usage(names []string) map[string]usage.Topic {
	all := make(map[string]usage.Topic, len(names))
	var kept map[string]usage.Kept
	if s.Unread != nil {
		kept = s.Unread.FreshReports()
	}
	for _, name := range names {
		u := usage.Topic{PerSecond: s.putRate(name)}
		if s.Unread != nil && len(names) == 1 {
			u.Warning = s.Unread.TopicWarning(name)
		}
		if k, ok := kept[name]; ok {
			u.Kept = &k
		}
		if topic := s.Queues.Topic(name); topic != nil {
			for _, q := range topic.Queues() {
				first, _ := s.Store.MinOffset(q) // While a queue is being restored, its units count.
				if t := s.Meta.Topic(name); t != nil && !rocketmq.IsCompacted(t.Attributes) {
					u.Messages += max(q.Min()-first, 0) // Only copies have them.
					u.Bytes += s.CopiedBytes(q, first)
				}
				first = max(first, q.Min())
				u.Messages += max(q.Max()-first, 0)
				u.Bytes += q.EstimateBytes(first, 0)
			}
		}
		u.Bytes = max(u.Bytes, kept[name].Bytes)
		all[name] = u
	}
	return all
}

// putRate returns a topic's messages per second. A master that has followed another knows only its own time.
func (s *Service) putRate(topic string) float64 {
	if term := s.Journal.Active(); term != nil && term.Epoch() > 1 {
		return s.Stats.PutTPSSince(topic, term.MasterSinceMs())
	}
	return s.Stats.PutTPS(topic)
}
