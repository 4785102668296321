package metrics

import "github.com/castor-mq/castor/internal/rocketmq/adminext"

var retirementSection = section{
	metrics: []Metric{
		{
			Name: "rocketmq_go_retirement_stage", Type: gauge,
			Help:    "Stage of the broker group's retirement: 0 serving, 1 draining, 2 closed, 3 hidden.",
			Collect: func(s *scrape) { s.add(float64(s.Retirement.Stage())) },
		},
		{
			Name: "rocketmq_go_handover_messages_total", Type: counter, Labels: []string{"direction"},
			Help: "Timer messages, delayed messages and dead letters that a retirement has moved " +
				"out of the broker group, or into it.",
			Collect: func(s *scrape) {
				handed, taken := s.Retirement.Totals()
				s.add(float64(handed), "out")
				s.add(float64(taken), "in")
			},
		},
	},
	status: func(s *figures, table statusTable) {
		if stage := s.Retirement.Stage(); stage != adminext.Serving {
			table["retirement"] = stage.String()
		}
	},
}
