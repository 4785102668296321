package gather

import (
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// MinutesName is the name by which VIEW_BROKER_STATS_DATA asks one replica for stats.Minutes. Its key is a consumer
// group, or stats.Everything.
const MinutesName = "CASTOR_MINUTES"

// Statistic returns the sum of own and the same statistic of the other replicas. Nil means that there is none.
// Nothing is counted by two replicas, because one that forwards a request does not count its messages.
func (g *Group) Statistic(h *header.ViewBrokerStatsDataRequest, own *body.BrokerStatsData) (
	*body.BrokerStatsData, Missing,
) {
	parts, missing := ask[body.BrokerStatsData](g, code.ViewBrokerStatsData, h)
	var sum body.BrokerStatsData
	if own != nil {
		sum = *own
	} else if len(parts) == 0 {
		return nil, missing
	}
	for _, p := range parts {
		sum.StatsMinute = stats.Add(sum.StatsMinute, p.value.StatsMinute)
		sum.StatsHour = stats.Add(sum.StatsHour, p.value.StatsHour)
		sum.StatsDay = stats.Add(sum.StatsDay, p.value.StatsDay)
	}
	return &sum, missing
}

// OtherMinutes returns the sum of stats.Recorder.Minutes of the other replicas.
func (g *Group) OtherMinutes(group string) stats.Minutes {
	h := &header.ViewBrokerStatsDataRequest{StatsName: MinutesName, StatsKey: group}
	parts, _ := ask[stats.Minutes](g, code.ViewBrokerStatsData, h)
	sum := stats.Minutes{}
	for _, p := range parts {
		for name, items := range *p.value {
			for key, item := range items {
				sum.Add(name, key, item)
			}
		}
	}
	return sum
}
