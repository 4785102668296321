package metrics

var liteSection = section{metrics: []Metric{{
	Name: "rocketmq_go_lmq_queues", Type: gauge,
	Help:    "Light message queues and lite topics that have had a message.",
	Collect: func(s *scrape) { s.add(float64(s.lite().Queues)) },
}, {
	Name: "rocketmq_go_lmq_unsaved_entries", Type: gauge,
	Help:    "Entries of light message queues that wait for a checkpoint. From 4,194,304 on, their sends are refused.",
	Collect: func(s *scrape) { s.add(float64(s.lite().Unsaved)) },
}, {
	Name: "rocketmq_go_lite_subscriptions", Type: gauge,
	Help:    "Subscriptions of all clients to lite topics.",
	Collect: func(s *scrape) { s.add(float64(s.lite().Subscriptions)) },
}, {
	Name: "rocketmq_go_lite_waiting_pops", Type: gauge,
	Help:    "Pops of lite topics that wait for a message.",
	Collect: func(s *scrape) { s.add(float64(s.lite().Waiting)) },
}, {
	Name: "rocketmq_go_lite_expired_total", Type: counter,
	Help:    "Lite topics that this broker found expired while it was master.",
	Collect: func(s *scrape) { s.add(float64(s.lite().Expired)) },
}}}
