package metrics

import "github.com/castor-mq/castor/broker/internal/consume/pop"

// reviveQueueID is the value of Java's label queue_id. Castor has no revive queues.
const reviveQueueID = "0"

var popSection = section{status: popStatus, metrics: []Metric{
	{
		Name: "rocketmq_pop_revive_in_message_total", Type: counter,
		Labels:  []string{"consumer_group", "topic", "revive_message_type", "put_status"},
		Help:    "Confirmed POP records: CK for a pop from one queue or a changed invisible time, ACK per message.",
		Collect: popRecords("PUT_OK"),
	},
	{
		Name: "rocketmq_pop_revive_out_message_total", Type: counter,
		Labels:  []string{"consumer_group", "topic", "revive_message_type", "queue_id"},
		Help:    "Applied POP records. A record is applied as soon as it is confirmed.",
		Collect: popRecords(reviveQueueID),
	},
	{
		Name: "rocketmq_pop_revive_retry_messages_total", Type: counter,
		Labels: []string{"consumer_group", "topic", "put_status"},
		Help:   "Attempts to copy an unacknowledged message to its retry topic.",
		Collect: func(s *scrape) {
			for _, c := range s.popCounts() {
				s.add(float64(c.Retries), c.Group, c.Topic, "PUT_OK")
				s.add(float64(c.Failures), c.Group, c.Topic, "UNKNOWN_ERROR")
			}
		},
	},
	{
		Name: "rocketmq_pop_revive_lag", Type: gauge, Labels: []string{"queue_id"},
		Help:    "Popped messages whose invisible time has ended and that are not in their retry topic yet.",
		Collect: popGauge(func(g pop.Gauges) int64 { return g.Overdue }, reviveQueueID),
	},
	{
		Name: "rocketmq_pop_revive_latency", Type: gauge, Unit: "milliseconds", Labels: []string{"queue_id"},
		Help:    "Time by which the oldest of those messages is overdue.",
		Collect: popGauge(func(g pop.Gauges) int64 { return g.OverdueMs }, reviveQueueID),
	},
	{
		Name: "rocketmq_pop_buffer_scan_time_consume", Type: histogram, Unit: "milliseconds",
		Help:    "Time taken to copy one batch of unacknowledged messages to their retry topics.",
		Collect: func(s *scrape) { s.addHistogram(s.Pop.ReviveTimes()) },
	},
	{
		Name: "rocketmq_pop_checkpoint_buffer_size", Type: gauge,
		Help:    "Popped messages that are not acknowledged. Replicas report it too.",
		Collect: popGauge(func(g pop.Gauges) int64 { return g.InFlight }),
	},
	{
		Name: "rocketmq_pop_offset_buffer_size", Type: gauge,
		Help:    "Pops from one queue that await their confirmation.",
		Collect: popGauge(func(g pop.Gauges) int64 { return g.UnconfirmedTakes }),
	},
	{
		Name: "rocketmq_go_pop_waiting_requests", Type: gauge,
		Help:    "Pops and notifications that wait for a message.",
		Collect: popGauge(func(g pop.Gauges) int64 { return g.Waiting }),
	},
	{
		Name: "rocketmq_go_pop_dropped_messages_total", Type: counter, Labels: []string{"consumer_group", "topic"},
		Help: "Popped messages that were deleted or damaged before they were acknowledged.",
		Collect: func(s *scrape) {
			for _, c := range s.popCounts() {
				s.add(float64(c.Dropped), c.Group, c.Topic)
			}
		},
	},
}}

func popRecords(lastLabel string) func(*scrape) {
	return func(s *scrape) {
		for _, c := range s.popCounts() {
			s.add(float64(c.Checkpoints), c.Group, c.Topic, "CK", lastLabel)
			s.add(float64(c.Acks), c.Group, c.Topic, "ACK", lastLabel)
		}
	}
}

func popGauge(value func(pop.Gauges) int64, labels ...string) func(*scrape) {
	return func(s *scrape) { s.add(float64(value(s.popGauges())), labels...) }
}

func popStatus(s *figures, t statusTable) {
	g := s.popGauges()
	t.setInt("popInflightMessages", g.InFlight)
	t.setInt("popPollingNum", g.Waiting)
	t.setInt("popReviveBehindMessages", g.Overdue)
	t.setInt("popReviveBehindMillis", g.OverdueMs)
}
