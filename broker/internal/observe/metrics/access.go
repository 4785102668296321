package metrics

var accessSection = section{
	metrics: []Metric{
		{
			Name: "rocketmq_go_auth_refusals_total", Type: counter, Labels: []string{"check"},
			Help: "Requests that failed authentication or authorization.",
			Collect: func(s *scrape) {
				s.add(float64(s.Access.Audit.Unauthenticated.Load()), "authentication")
				s.add(float64(s.Access.Audit.Unauthorized.Load()), "authorization")
			},
		},
		{
			Name: "rocketmq_go_history_failures_total", Type: counter,
			Help:    "Administrative changes that may be missing from the history. The server's log has them.",
			Collect: func(s *scrape) { s.add(float64(s.History.Failed.Load())) },
		},
		{
			Name: "rocketmq_go_auth_faults", Type: gauge,
			Help: "Passwords that no key decrypts, plus one while the ACL files are broken.",
			Collect: func(s *scrape) {
				faults := s.Access.Undecryptable()
				if s.Access.Files.Broken() {
					faults++
				}
				s.add(float64(faults))
			},
		},
	},
}
