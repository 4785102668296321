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
		Help:    "Pulls of a backlog that were delayed in favour of producers.",
		Collect: func(s *scrape) { s.add(float64(s.PacedPulls())) },
	},
	{
		Name: "rocketmq_go_read_ahead_bytes_total", Type: counter,
		Help:    "Bytes of the CommitLog that were loaded in bulk for the consumers of a backlog.",
		Collect: func(s *scrape) { s.add(float64(s.CommitLog.ReadAheadBytes())) },
	},
}}
