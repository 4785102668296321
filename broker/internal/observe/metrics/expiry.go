package metrics

var expirySection = section{metrics: []Metric{{
	Name: "rocketmq_go_hidden_messages", Type: gauge,
	Help: "Messages that are still stored, but have passed their topic's reserve.time or were in an emptied topic.",
	Collect: func(s *scrape) {
		var count int64
		for _, topic := range s.Tables.HiddenTopics() {
			count += s.HiddenMessages(topic)
		}
		s.add(float64(count))
	},
}, {
	Name: "rocketmq_go_removals_total", Type: counter, Labels: []string{"what", "reason"},
	Help: "Deletions and hidings of confirmed data on this broker, for an order, expiry, space or damage.",
	Collect: func(s *scrape) {
		for _, c := range s.Removals.Counts() {
			s.add(float64(c.N), c.What, string(c.Reason))
		}
	},
}, {
	Name: "rocketmq_go_restorable_deletions", Type: gauge,
	Help:    "On a master, the deleted or emptied topics and deleted consumer groups that can be restored.",
	Collect: func(s *scrape) { s.add(float64(s.KeptDeletions())) },
}, {
	Name: "rocketmq_go_clock_skew_seconds", Type: gauge,
	Help:    "How far this machine's clock is from the time that its broker group trusts.",
	Collect: func(s *scrape) { s.add(s.Time.Skew().Abs().Seconds()) },
}, {
	Name: "rocketmq_go_expiry_lag_seconds", Type: gauge,
	Help:    "How far expiry is behind the present, after a stop or a clock step that no other replica confirms.",
	Collect: func(s *scrape) { s.add(s.Time.ExpiryLag().Seconds()) },
}}}
