package delay

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
)

// countBudget bounds the reads of Count. Only its record tells the topic of a delayed message.
const countBudget = time.Second

// Count implements kind.Service.Count.
func (s *Service) Count(topic string) (w usage.Waiting) {
	deadline := s.Clock.Now().Add(countBudget)
	var record []byte
	var v message.View
	for _, q := range s.levels() {
		delivered, _ := s.Tables.DelayOffset(levelOf(q.ID))
		next, err := s.Kept.First(q, delivered)
		end := q.Max()
		for ; err == nil && next < end && s.Clock.Now().Before(deadline); next++ {
			record, err = s.Kept.ReadAt(q, next, record, &v)
			if err != nil {
				break
			}
			switch to := string(v.Properties().Lookup(message.PropRealTopic)); {
			case to == topic && s.batch.belongs(topic, v.PhyOffset()):
				w.Delayed++
			case message.IsRetryTopic(to) && s.stemsFrom(&v, topic):
				w.Retries++
			}
		}
		w.Partial = w.Partial || err != nil || next < end
	}
	return w
}

// stemsFrom reports whether a retry is of a topic. A consumer's own word counts only if its group reads that topic.
func (s *Service) stemsFrom(v *message.View, topic string) bool {
	if string(v.Properties().Lookup(message.PropRetryTopic)) != topic {
		return false
	}
	owner := rocketmq.OwnerOf(string(v.Topic()), v.Properties(), "")
	return !owner.Claimed || s.Tables.HasOffsets(owner.Group, topic)
}
