package metrics

var staticSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_static_forwarded_requests_total", Type: counter,
		Help:    "Requests for a queue of a static topic that were passed to the broker group that owns it.",
		Collect: func(s *scrape) { s.add(float64(s.static().Forwarded)) },
	},
	{
		Name: "rocketmq_go_static_undecided_queues", Type: gauge,
		Help:    "Queues of static topics whose move to this broker group is not finished. Their consumers wait.",
		Collect: func(s *scrape) { s.add(float64(s.static().Undecided)) },
	},
	{
		Name: "rocketmq_go_static_owed_messages", Type: gauge,
		Help:    "Messages that became due after their static queue had moved, and have not reached its owner.",
		Collect: func(s *scrape) { s.add(float64(s.static().Owed)) },
	},
}}
