package metrics

import (
	"cmp"
	"time"

	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

var unreadSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_kept_bytes", Type: gauge, Labels: []string{"topic"},
		Help:    "Size of the unread messages that a topic with keep.unread holds, with retries and dead letters.",
		Collect: perKeptTopic(func(s *scrape, topic string, k usage.Kept) { s.add(float64(k.Bytes), topic) }),
	},
	{
		Name: "rocketmq_go_kept_unprotected_messages", Type: gauge, Labels: []string{"topic"},
		Help:    "Unread messages of such a topic that expire as usual, because their backlog has exceeded the share.",
		Collect: perKeptTopic(func(s *scrape, topic string, k usage.Kept) { s.add(float64(k.Unprotected), topic) }),
	},
	{
		Name: "rocketmq_go_kept_used_ratio", Type: gauge, Labels: []string{"topic", "consumer_group"},
		Help: "Use of the share of keep.unread, for the topic and the consumer group that take most of it. " +
			"Above 1, that topic's sends are refused.",
		Collect: func(s *scrape) {
			var name string
			var largest usage.Kept
			for topic, k := range s.kept() {
				if cmp.Or(cmp.Compare(k.Bytes, largest.Bytes), cmp.Compare(topic, name)) > 0 {
					name = topic
					largest = k
				}
			}
			if name != "" {
				s.add(largest.Fullness, name, cmp.Or(largest.Behind, unread.NoGroup))
			}
		},
	},
	{
		Name: "rocketmq_go_backlog_used_ratio", Type: gauge, Labels: []string{"consumer_group", "topic"},
		Help: "Size of all unread messages on a master that is half full, for the largest backlog. " +
			"Above 1, a lack of space gets sends to that topic refused.",
		Collect: func(s *scrape) {
			if r := s.Owed(); r.Topic != "" {
				s.add(r.Fullness, r.Group, r.Topic)
			}
		},
	},
	{
		Name: "rocketmq_go_deletion_pending_messages", Type: gauge, Labels: []string{"consumer_group", "from"},
		Help: "Unread messages that a changed setting of the master deletes from a time on. " +
			"It is an upper bound until the queues have been searched.",
		Collect: func(s *scrape) {
			if s.Journal.Active() == nil {
				return
			}
			threat := s.Threat()
			for group, n := range threat.Counts {
				s.add(float64(n), group, threat.From.Format(time.RFC3339))
			}
		},
	},
}}

func perKeptTopic(collect func(*scrape, string, usage.Kept)) func(*scrape) {
	return func(s *scrape) {
		for topic, k := range s.kept() {
			collect(s, topic, k)
		}
	}
}
