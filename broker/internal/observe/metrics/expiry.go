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
}}}
