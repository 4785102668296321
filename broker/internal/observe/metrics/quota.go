package metrics

import (
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var quotaSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_limit_refusals_total", Type: counter, Labels: []string{"limit"},
		Help: "Requests and connections whose owner had used up its share of a limit.",
		Collect: func(s *scrape) {
			for _, name := range limits.OfBroker {
				s.add(float64(s.Refusals.Count(name)), string(name))
			}
		},
	},
	{
		Name: "rocketmq_go_memory_used_bytes", Type: gauge, Labels: []string{"limit"},
		Help: "The estimated memory of what the broker keeps for clients under a limit.",
		Collect: func(s *scrape) {
			for name, bytes := range s.Refusals.Memory.Used {
				s.add(float64(bytes), string(name))
			}
		},
	},
	{
		Name: "rocketmq_go_memory_size_bytes", Type: gauge, Help: "The memory that those limits share.",
		Collect: func(s *scrape) { s.add(float64(s.Refusals.Memory.Size())) },
	},
	budgetMetric("rocketmq_go_limit_used_bytes", gauge, "Bytes in use of a limit for which connections wait.",
		func(_ *flow.Budget, u flow.Usage) int64 { return u.Bytes }),
	budgetMetric("rocketmq_go_limit_size_bytes", gauge, "The size of that limit. Light clients get a quarter more.",
		func(b *flow.Budget, _ flow.Usage) int64 { return b.Limit() }),
	budgetMetric("rocketmq_go_limit_waiting_connections", gauge, "Connections that are not read until it has room.",
		func(_ *flow.Budget, u flow.Usage) int64 { return u.Waiting }),
	budgetMetric("rocketmq_go_limit_waits_total", counter, "Times that a connection has had to wait for it.",
		func(_ *flow.Budget, u flow.Usage) int64 { return u.Waits }),
	quotaMetric("rocketmq_go_quota_limit", gauge, "The quota, per second for a rate.",
		func(u adminext.QuotaUse) float64 { return float64(u.Limit) }),
	quotaMetric("rocketmq_go_quota_use", gauge,
		"Use of the quota on this broker. A rate is that of five to ten seconds.",
		func(u adminext.QuotaUse) float64 { return u.Use }),
	quotaMetric("rocketmq_go_quota_throttled_total", counter, "Requests that were delayed or refused for the quota.",
		func(u adminext.QuotaUse) float64 { return float64(u.Throttled) }),
}}

func quotaMetric(name, metricType, help string, value func(adminext.QuotaUse) float64) Metric {
	return Metric{
		Name: name, Type: metricType, Labels: []string{"subject", "quota"}, Help: help,
		Collect: func(s *scrape) {
			for _, u := range s.quotas() {
				s.add(value(u), u.Subject, u.Kind)
			}
		},
	}
}

func budgetMetric(name, metricType, help string, value func(*flow.Budget, flow.Usage) int64) Metric {
	return Metric{
		Name: name, Type: metricType, Labels: []string{"limit"}, Help: help,
		Collect: func(s *scrape) {
			for i, b := range s.Budgets {
				s.add(float64(value(b, s.budgets()[i])), string(b.Name))
			}
		},
	}
}
