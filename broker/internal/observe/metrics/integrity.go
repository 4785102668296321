package metrics

var integritySection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_store_unusable", Type: gauge,
		Help: "1 while the store has a lost, outdated or damaged file that its log cannot rebuild.",
		Collect: func(s *scrape) {
			var unusable float64
			if s.Distrusted() != nil {
				unusable = 1
			}
			s.add(unusable)
		},
	},
	{
		Name: "rocketmq_go_store_scrub_seconds", Type: gauge,
		Help: "Expected length of the running check of the commit log for damage, or that of the last one. " +
			"Above 86400, the log is not checked once a day.",
		Collect: func(s *scrape) { s.add(float64(s.ScrubSeconds())) },
	},
	{
		Name: "rocketmq_go_store_differing_parts", Type: gauge, Grouped: true,
		Help:    "Parts of the store in which another replica differed when they last compared their digests.",
		Collect: func(s *scrape) { s.add(float64(len(s.comparison().Differs))) },
	},
	{
		Name: "rocketmq_go_store_compared_replicas", Type: gauge, Grouped: true,
		Help:    "Other replicas that took part in that comparison. It is 0 before the first one.",
		Collect: func(s *scrape) { s.add(float64(s.comparison().Compared)) },
	},
}}
