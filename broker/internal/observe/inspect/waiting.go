package inspect

import (
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

// Waiting counts the messages of a topic that are not in its queues. It may block on the disk.
func (s *Service) Waiting(topic string) *usage.Waiting {
	w := &usage.Waiting{}
	for _, k := range s.Kinds {
		if k.Count != nil {
			w.Add(k.Count(topic))
		}
	}
	groups := map[string]bool{}
	for _, o := range s.Tables.OffsetsOfTopic(topic) {
		groups[o.Group] = true
	}
	for group := range groups {
		for _, source := range []receipt.Source{receipt.RetryV1, receipt.RetryV2} {
			for _, p := range s.Positions(group, source.Topic(group, topic)) {
				w.Retries += p.Remaining()
			}
		}
	}
	return w
}
