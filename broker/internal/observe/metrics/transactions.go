package metrics

import "github.com/castor-mq/castor/broker/internal/kinds/txn"

var transactionSection = section{status: transactionStatus, metrics: []Metric{
	transactionMetric("rocketmq_half_messages", gauge, "Open transactions.",
		func(t txn.TopicStats) int64 { return t.Open }),
	transactionMetric("rocketmq_commit_messages_total", counter, "Committed transactions.",
		func(t txn.TopicStats) int64 { return t.Commits }),
	transactionMetric("rocketmq_rollback_messages_total", counter, "Transactions that were rolled back.",
		func(t txn.TopicStats) int64 { return t.Rollbacks }),
	{
		Name: "rocketmq_finish_message_latency", Type: histogram, Unit: "milliseconds", Labels: []string{"topic"},
		Help: "Time from a half message to its commit. As in Java, the values are seconds.",
		Collect: func(s *scrape) {
			for topic, t := range s.transactions() {
				s.addHistogram(t.Latency(), topic)
			}
		},
	},
	transactionMetric("rocketmq_go_transaction_checks_total", counter, "Checks sent to producers.",
		func(t txn.TopicStats) int64 { return t.Checks }),
	transactionMetric("rocketmq_go_oldest_transaction_seconds", gauge,
		"Age of the oldest open transaction, less the time before its first check that the producer has set.",
		func(t txn.TopicStats) int64 { return t.OldestMs / 1000 }),
	transactionMetric("rocketmq_go_stalled_transaction_seconds", gauge,
		"Age of the oldest open transaction whose producer answers no checks, or that has used 75% of its checks.",
		func(t txn.TopicStats) int64 { return t.StalledMs / 1000 }),
	transactionMetric("rocketmq_go_discarded_transactions", gauge, "Discarded transactions that can be resumed.",
		func(t txn.TopicStats) int64 { return t.Discarded }),
}}

func transactionMetric(name, kind, help string, value func(txn.TopicStats) int64) Metric {
	return Metric{Name: name, Type: kind, Labels: []string{"topic"}, Help: help, Collect: func(s *scrape) {
		if kind == gauge && s.Journal.Active() == nil { // Dashboards add up all brokers.
			return
		}
		for topic, t := range s.transactions() {
			s.add(float64(value(t)), topic)
		}
	}}
}

func transactionStatus(s *figures, table statusTable) {
	var open, discarded int64
	for _, t := range s.transactions() {
		open += t.Open
		discarded += t.Discarded
	}
	table.setInt("transactionsOpen", open)
	table.setInt("transactionsDiscarded", discarded)
}
