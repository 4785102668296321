package metrics

var dedupSection = section{
	metrics: []Metric{
		{
			Name: "rocketmq_go_dedup_duplicates_total", Type: counter,
			Help:    "Messages that were not stored because they repeat an earlier send.",
			Collect: func(s *scrape) { s.add(float64(s.Dedup.Stats().Duplicates)) },
		},
		{
			Name: "rocketmq_go_dedup_evictions_total", Type: counter,
			Help:    "Unique keys that were forgotten for lack of room before their window ended.",
			Collect: func(s *scrape) { s.add(float64(s.Dedup.Stats().Evictions)) },
		},
	},
	status: func(s *Sources, table statusTable) {
		stats := s.Dedup.Stats()
		table.setInt("dedupKeys", stats.Keys)
		table.setInt("dedupDuplicates", stats.Duplicates)
	},
}
