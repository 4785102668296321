package metrics

var sampleSection = section{metrics: []Metric{{
	Name: "rocketmq_go_sampled_consumer_groups", Type: gauge, Labels: []string{"state"},
	Help: "Consumer groups whose last hour this replica remembers for the console's graphs. The state is kept, or " +
		"left_out for those for which it lacks the memory.",
	Collect: func(s *scrape) {
		kept, leftOut := s.Samples.Groups()
		s.add(float64(kept), "kept")
		s.add(float64(leftOut), "left_out")
	},
}}}
