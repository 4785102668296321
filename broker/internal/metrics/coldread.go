package metrics

var coldReadSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_cold_flow_control_bytes_total", Type: counter,
		Help:    "Pulled bytes that counted towards the limits on cold reads.",
		Collect: func(s *scrape) { s.add(float64(s.ColdReads.Bytes())) },
	},
	{
		Name: "rocketmq_go_cold_flow_control_throttled_total", Type: counter,
		Help:    "Pulls that were refused or delayed because of a limit on cold reads.",
		Collect: func(s *scrape) { s.add(float64(s.ColdReads.ThrottledPulls())) },
	},
	{
		Name: "rocketmq_go_paced_pulls_total", Type: counter,
		Help:    "Pulls from the disk or cold storage that were delayed in favour of producers.",
		Collect: func(s *scrape) { s.add(float64(s.PacedPulls())) },
	},
}}
