package metrics

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// The compat files serve the gauges of rocketmq-exporter under its names and labels. Only an active
// master serves them, because that program asks only masters.

var (
	compatBrokerLabels = []string{"cluster", "brokerIP", "broker"}
	compatTopicLabels  = []string{"cluster", "broker", "topic"}
	compatGroupLabels  = []string{"cluster", "broker", "group"}
	compatPairLabels   = []string{"cluster", "broker", "topic", "group"}
	compatDiffLabels   = []string{"group", "topic", "countOfOnlineConsumers", "msgModel"}
)

// Compat returns the metrics of rocketmq-exporter. Their series lack CommonLabels.
func Compat() []Metric {
	return slices.Concat(compatMetrics, compatClientMetrics, compatRuntimeMetrics())
}

var compatMetrics = []Metric{
	telemetry.GaugeOf("rocketmq_broker_tps", "Messages stored per second.",
		compatBrokerLabels, brokerRate("BROKER_PUT_NUMS")),
	telemetry.GaugeOf("rocketmq_broker_qps", "Messages delivered per second.",
		compatBrokerLabels, brokerRate("BROKER_GET_NUMS")),
	telemetry.GaugeOf("rocketmq_broker_commitlog_diff", "Bytes of the log that a connected replica lacks.",
		compatBrokerLabels, collectLogDiffs),
	telemetry.GaugeOf("rocketmq_producer_tps", "Messages stored per second.",
		compatTopicLabels, topicRate("TOPIC_PUT_NUMS")),
	telemetry.GaugeOf("rocketmq_producer_message_size", "Bytes stored per second.",
		compatTopicLabels, topicRate("TOPIC_PUT_SIZE")),
	telemetry.GaugeOf("rocketmq_producer_offset", "Sum of the end offsets of a topic's queues.",
		compatTopicLabels, topicOffsets(isPlainTopic)),
	telemetry.GaugeOf("rocketmq_topic_retry_offset", "Sum of the end offsets of a retry topic's queues.",
		compatTopicLabels, topicOffsets(message.IsRetryTopic)),
	telemetry.GaugeOf("rocketmq_topic_dlq_offset", "End offset of a consumer group's dead letters.",
		compatGroupLabels, topicOffsets(isDeadLetterTopic)),
	telemetry.GaugeOf("rocketmq_producer_count", "Producers that are online.",
		compatGroupLabels, collectProducerCounts),
	telemetry.GaugeOf("rocketmq_consumer_tps", "Messages delivered per second.",
		compatPairLabels, groupStatistic("GROUP_GET_NUMS", minuteRate)),
	telemetry.GaugeOf("rocketmq_group_consume_tps", "The same as rocketmq_consumer_tps.",
		compatPairLabels, groupStatistic("GROUP_GET_NUMS", minuteRate)),
	telemetry.GaugeOf("rocketmq_consumer_message_size", "Bytes delivered per second.",
		compatPairLabels, groupStatistic("GROUP_GET_SIZE", minuteRate)),
	telemetry.GaugeOf("rocketmq_send_back_nums", "Messages returned for a retry in the last minute.",
		compatPairLabels, groupStatistic("SNDBCK_PUT_NUMS", minuteSum)),
	telemetry.GaugeOf("rocketmq_consumer_offset", "Sum of a consumer group's committed offsets.",
		compatPairLabels, collectCommittedOffsets),
	telemetry.GaugeOf("rocketmq_group_consume_total_offset", "The same as rocketmq_consumer_offset.",
		compatPairLabels, collectCommittedOffsets),
	telemetry.GaugeOf("rocketmq_group_get_latency_by_storetime",
		"Age of the oldest unconsumed message in milliseconds.",
		compatPairLabels, collectUnconsumedAges),
	telemetry.GaugeOf("rocketmq_group_diff", "Messages after a consumer group's committed offsets.",
		compatDiffLabels, groupDiffs(isPlainTopic)),
	telemetry.GaugeOf("rocketmq_group_retrydiff", "Retries after a consumer group's committed offsets.",
		compatDiffLabels, groupDiffs(message.IsRetryTopic)),
	telemetry.GaugeOf("rocketmq_group_dlqdiff",
		"Dead letters after the committed offsets of a consumer group that reads them.",
		compatDiffLabels, groupDiffs(isDeadLetterTopic)),
	telemetry.GaugeOf("rocketmq_group_count", "Consumers that are online.",
		[]string{"caddr", "localaddr", "group"}, collectConsumerCounts),
}

func isPlainTopic(topic string) bool      { return !isGroupTopic(topic) }
func isDeadLetterTopic(topic string) bool { return strings.HasPrefix(topic, message.DLQPrefix) }

func minuteRate(item body.BrokerStatsItem) float64 { return item.Tps }
func minuteSum(item body.BrokerStatsItem) float64  { return float64(item.Sum) }

// minute returns a statistic of all replicas over the last minute, and reports whether it exists.
func (s *scrape) minute(statistic, key string) (body.BrokerStatsItem, bool) {
	own, here := s.Stats.Item(statistic, key, s.Config().BrokerClusterName)
	others, elsewhere := s.compat.elsewhere[statistic][key]
	return stats.Add(own.StatsMinute, others), here || elsewhere
}

func brokerRate(statistic string) func(*scrape) {
	return func(s *scrape) {
		c := s.Config()
		item, _ := s.minute(statistic, c.BrokerClusterName)
		s.add(minuteRate(item), c.BrokerClusterName, s.exporter.brokerAddr, c.BrokerName)
	}
}

func collectLogDiffs(s *scrape) {
	c := s.Config()
	status := s.replication()
	end := s.CommitLog.End()
	for id, acked := range status.Acked {
		if addr := status.Addrs[id]; addr != "" {
			s.add(float64(max(end-acked, 0)), c.BrokerClusterName, addr, c.BrokerName)
		}
	}
}

func topicRate(statistic string) func(*scrape) {
	return func(s *scrape) {
		c := s.Config()
		for _, t := range s.compat.topics {
			if item, ok := s.minute(statistic, t.TopicName); ok && isPlainTopic(t.TopicName) {
				s.add(minuteRate(item), c.BrokerClusterName, c.BrokerName, t.TopicName)
			}
		}
	}
}

// topicOffsets labels a dead-letter topic with the name of its group.
func topicOffsets(match func(topic string) bool) func(*scrape) {
	return func(s *scrape) {
		c := s.Config()
		for _, t := range s.compat.topics {
			if match(t.TopicName) {
				name := strings.TrimPrefix(t.TopicName, message.DLQPrefix)
				s.add(float64(s.sumEndOffsets(t)), c.BrokerClusterName, c.BrokerName, name)
			}
		}
	}
}

// sumEndOffsets leaves out the probes of the status, because dashboards derive rates from it.
func (s *scrape) sumEndOffsets(t *body.TopicConfig) (sum int64) {
	if stored := s.Queues.Topic(t.TopicName); stored != nil && t.TopicName != probe.Topic {
		for _, q := range stored.Queues() {
			if q != nil && q.ID < max(t.ReadQueueNums, t.WriteQueueNums) {
				sum += q.Max()
			}
		}
	}
	return sum
}

func collectProducerCounts(s *scrape) {
	c := s.Config()
	for group, members := range s.compat.producers {
		s.add(float64(len(members)), c.BrokerClusterName, c.BrokerName, group)
	}
}

func groupStatistic(statistic string, value func(body.BrokerStatsItem) float64) func(*scrape) {
	return func(s *scrape) {
		c := s.Config()
		keys := slices.Collect(maps.Keys(s.compat.elsewhere[statistic]))
		for _, g := range s.consumption() {
			keys = append(keys, g.Topic+"@"+g.Group)
		}
		slices.Sort(keys)
		for _, key := range slices.Compact(keys) {
			topic, group, _ := strings.Cut(key, "@")
			if item, ok := s.minute(statistic, key); ok && isPlainTopic(topic) {
				s.add(value(item), c.BrokerClusterName, c.BrokerName, topic, group)
			}
		}
	}
}

func collectCommittedOffsets(s *scrape) {
	c := s.Config()
	for _, p := range s.compat.progress {
		s.add(float64(p.committed), c.BrokerClusterName, c.BrokerName, p.topic.TopicName, p.group)
	}
}

func collectUnconsumedAges(s *scrape) {
	c := s.Config()
	ages := map[[2]string]int64{} // A group can have a second lag for the retries of a topic.
	for _, l := range s.lags() {
		key := [2]string{l.topic, l.group}
		ages[key] = max(ages[key], l.unconsumedAgeMs)
	}
	for key, age := range ages {
		if age == unknownAge {
			s.omitAge()
			continue
		}
		s.add(float64(age), c.BrokerClusterName, c.BrokerName, key[0], key[1])
	}
}

func groupDiffs(match func(topic string) bool) func(*scrape) {
	const clustering = "1" // The ordinal of Java's MessageModel.CLUSTERING.
	return func(s *scrape) {
		for _, p := range s.compat.progress {
			if match(p.topic.TopicName) && !s.Sessions.Group(p.group).Broadcasting() {
				diff := max(s.sumEndOffsets(p.topic)-p.committed, 0)
				online := len(s.compat.consumers[p.group])
				s.add(float64(diff), p.group, p.topic.TopicName, strconv.Itoa(online), clustering)
			}
		}
	}
}

func collectConsumerCounts(s *scrape) {
	for group, members := range s.compat.consumers {
		var addrs, ids []string
		for _, m := range members {
			addrs = append(addrs, m.Session.RemoteAddr())
			ids = append(ids, m.ClientID)
		}
		s.add(float64(len(members)), strings.Join(addrs, ","), strings.Join(ids, ","), group)
	}
}
