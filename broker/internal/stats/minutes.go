package stats

import "github.com/castor-mq/castor/remoting/body"

// Everything selects all statistics in Recorder.Minutes. No consumer group has this name.
const Everything = "*"

// Minutes holds statistics of the last minute, by their name and key in VIEW_BROKER_STATS_DATA.
type Minutes map[string]map[string]body.BrokerStatsItem

// Add adds an item to the one that has its name and key.
func (m Minutes) Add(name, key string, item body.BrokerStatsItem) {
	if m[name] == nil {
		m[name] = map[string]body.BrokerStatsItem{}
	}
	m[name][key] = Add(m[name][key], item)
}

// GetTPS is Recorder.GetTPS.
func (m Minutes) GetTPS(group, topic string) float64 { return m["GROUP_GET_NUMS"][topic+"@"+group].Tps }

// Minutes returns the statistics of a consumer group, or Everything, as far as they have grown in the last minute.
func (s *Recorder) Minutes(group, cluster string) Minutes {
	m := Minutes{}
	add := func(key string, names ...string) {
		for _, name := range names {
			if item, _ := s.Item(name, key, cluster); item.StatsMinute.Sum > 0 {
				m.Add(name, key, item.StatsMinute)
			}
		}
	}
	for k := range s.groups.snapshot() {
		if group == Everything || group == k.group {
			add(k.topic+"@"+k.group, "GROUP_GET_NUMS", "GROUP_GET_SIZE", "SNDBCK_PUT_NUMS")
		}
	}
	if group == Everything {
		add(cluster, "BROKER_PUT_NUMS", "BROKER_GET_NUMS")
		for topic := range s.topics.snapshot() {
			add(topic, "TOPIC_PUT_NUMS", "TOPIC_PUT_SIZE")
		}
	}
	return m
}

// Add returns the statistic of the events of both a and b.
func Add(a, b body.BrokerStatsItem) body.BrokerStatsItem {
	sum := body.BrokerStatsItem{Sum: a.Sum + b.Sum, Tps: a.Tps + b.Tps}
	events := 0.0
	for _, item := range [...]body.BrokerStatsItem{a, b} {
		if item.Avgpt > 0 {
			events += float64(item.Sum) / item.Avgpt
		}
	}
	if events > 0 {
		sum.Avgpt = float64(sum.Sum) / events
	}
	return sum
}
