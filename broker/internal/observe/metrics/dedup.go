package metrics

var dedupSection = section{
	metrics: []Metric{
		{
			Name: "rocketmq_go_dedup_duplicates_total", Type: counter,
			Help:    "Messages that were not stored because they repeat an earlier send.",
			Collect: func(s *scrape) { s.add(float64(s.dedup().Duplicates)) },
		},
		{
			Name: "rocketmq_go_dedup_evictions_total", Type: counter,
			Help:    "Unique keys that were forgotten for lack of room before their window ended.",
			Collect: func(s *scrape) { s.add(float64(s.dedup().Evictions)) },
		},
	},
	status: func(s *figures, table statusTable) {
		stats := s.dedup()
		table.setInt("dedupKeys", stats.Keys)
		table.setInt("dedupDuplicates", stats.Duplicates)
	},
}
