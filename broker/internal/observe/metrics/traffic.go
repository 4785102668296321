package metrics

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

var (
	inLabels  = []string{"topic", "message_type", "is_system"}
	outLabels = []string{"topic", "consumer_group", "is_system"}
)

var trafficSection = section{status: trafficStatus, metrics: []Metric{
	{
		Name: "rocketmq_messages_in_total", Type: counter, Labels: inLabels,
		Help:    "Messages stored, without retries and dead letters. A delayed message counts when it is due.",
		Collect: perTopic(func(s *scrape, h stats.Histogram, labels ...string) { s.add(float64(h.Count), labels...) }),
	},
	{
		Name: "rocketmq_throughput_in_total", Type: counter, Labels: inLabels,
		Help:    "Bytes of these messages, as stored.",
		Collect: perTopic(func(s *scrape, h stats.Histogram, labels ...string) { s.add(h.Sum, labels...) }),
	},
	{
		Name: "rocketmq_message_size", Type: histogram, Labels: inLabels,
		Help:    "Sizes of these messages in bytes, as stored.",
		Collect: perTopic((*scrape).addHistogram),
	},
	{
		Name: "rocketmq_messages_out_total", Type: counter, Labels: outLabels,
		Help:    "Messages delivered to consumer groups, without retries and dead letters.",
		Collect: perGroup(func(c stats.Consumption) int64 { return c.Messages }),
	},
	{
		Name: "rocketmq_throughput_out_total", Type: counter, Labels: outLabels,
		Help:    "Bytes of these messages.",
		Collect: perGroup(func(c stats.Consumption) int64 { return c.Bytes }),
	},
	{
		Name: "rocketmq_send_to_dlq_messages_total", Type: counter,
		Labels:  []string{"consumer_group", "topic", "is_system"},
		Help:    "Messages that a consumer group could not consume; topic is the one they were sent to.",
		Collect: collectDeadLetters,
	},
	{
		Name: "rocketmq_go_open_dead_letters", Type: gauge, Labels: []string{"consumer_group"},
		Help: "Dead letters of an existing consumer group that were not resent, dismissed or consumed by a worker. " +
			"Only a master reports them.",
		Collect: collectOpenDeadLetters,
	},
	{
		Name: "rocketmq_go_put_latency_seconds", Type: histogram,
		Help:    "Time from the append of a message to its acknowledgement.",
		Collect: func(s *scrape) { s.addHistogram(s.Stats.PutLatency()) },
	},
}}

// isGroupTopic reports a retry or dead-letter topic, whose messages count in their original topic.
func isGroupTopic(topic string) bool {
	return message.IsRetryTopic(topic) || strings.HasPrefix(topic, message.DLQPrefix)
}

// perTopic collects a series for each topic and kind of message stored.
func perTopic(emit func(s *scrape, sizes stats.Histogram, labels ...string)) func(*scrape) {
	return func(s *scrape) {
		s.Stats.EachTopic(func(topic string, kind stats.Kind, sizes stats.Histogram) {
			isOmitted := s.omitsIdle && s.Stats.IsTopicIdle(topic)
			if !isGroupTopic(topic) && topic != store.ScheduleTopic && !isOmitted {
				emit(s, sizes, topic, kind.String(), s.isSystem(topic, ""))
			}
		})
	}
}

// perGroup collects a series for each group and topic with deliveries.
func perGroup(value func(stats.Consumption) int64) func(*scrape) {
	return func(s *scrape) {
		for _, c := range s.consumption() {
			isOmitted := s.omitsIdle && s.Stats.IsGroupIdle(c.Group, c.Topic)
			if c.Messages > 0 && !isGroupTopic(c.Topic) && !isOmitted {
				s.add(float64(value(c)), c.Topic, c.Group, s.isSystem(c.Topic, c.Group))
			}
		}
	}
}

func collectDeadLetters(s *scrape) {
	for _, c := range s.consumption() {
		if c.DeadLetters > 0 {
			s.add(float64(c.DeadLetters), c.Group, c.Topic, s.isSystem(c.Topic, c.Group))
		}
	}
}

func collectOpenDeadLetters(s *scrape) {
	if s.Journal.Active() == nil {
		return
	}
	counts := s.DeadLetters.Counts(func(string) bool { return true })
	for _, group := range slices.Sorted(maps.Keys(counts)) {
		s.add(float64(counts[group].Alerting()), group)
	}
}

func trafficStatus(s *figures, t statusTable) {
	sum := s.Stats.Summary()
	puts := max(sum.Now.Put, 1) // Tools divide by it.
	t.setInt("putMessageTimesTotal", puts)
	t.setInt("putMessageSizeTotal", sum.PutBytes)
	t.setFloats("putMessageAverageSize", float64(sum.PutBytes)/float64(puts))
	t.setInt("putMessageEntireTimeMax", sum.PutMaxMs)
	t["putLatency99"] = fmt.Sprintf("%.2f", sum.PutP99Ms)
	t["putLatency999"] = fmt.Sprintf("%.2f", sum.PutP999Ms)
	t["putMessageDistributeTime"] = sum.PutDistribution
	t.setFloats("putTps", sum.PutRate[:]...)
	t.setFloats("getFoundTps", sum.FoundRate[:]...)
	t.setFloats("getMissTps", sum.MissRate[:]...)
	t.setFloats("getTotalTps", sum.PullRate[:]...)
	t.setFloats("getTransferredTps", sum.TransferRate[:]...)
	t.setFloats("getTransferedTps", sum.TransferRate[:]...) // The spelling of older brokers.
	t.setInt("msgPutTotalYesterdayMorning", sum.Yesterday.Put)
	t.setInt("msgPutTotalTodayMorning", sum.Today.Put)
	t.setInt("msgPutTotalTodayNow", sum.Now.Put)
	t.setInt("msgGetTotalYesterdayMorning", sum.Yesterday.Get)
	t.setInt("msgGetTotalTodayMorning", sum.Today.Get)
	t.setInt("msgGetTotalTodayNow", sum.Now.Get)
}
