package metrics

import (
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/remoting/body"
)

var clientSection = section{metrics: []Metric{
	{
		Name: "rocketmq_producer_connections", Type: gauge, Labels: []string{"language", "version", "protocol_type"},
		Help:    "Producers that are online.",
		Collect: collectProducers,
	},
	{
		Name: "rocketmq_consumer_connections", Type: gauge,
		Labels:  []string{"consumer_group", "language", "version", "consume_mode", "protocol_type", "is_system"},
		Help:    "Consumers that are online.",
		Collect: collectConsumers,
	},
	{
		Name: "rocketmq_go_consumer_group_online", Type: gauge, Labels: []string{"consumer_group"},
		Help:    "Whether a configured consumer group has a member that is online.",
		Collect: collectOnlineGroups,
	},
	{
		Name: "rocketmq_go_relayed_connections", Type: gauge, Grouped: true,
		Help:    "Connections that arrive through the port keeper of a replica that is down.",
		Collect: func(s *scrape) { s.add(float64(s.RelayedConnections())) },
	},
	{
		Name: "rocketmq_go_unproven_requests_total", Type: counter,
		Help:    "Requests and connections that lacked a proof of cluster membership.",
		Collect: func(s *scrape) { s.add(float64(s.Unproven())) },
	},
}}

// clientKind holds the labels that describe a client library.
type clientKind struct{ language, version string }

func countByKind(members []session.Member) map[clientKind]float64 {
	counts := map[clientKind]float64{}
	for _, m := range members {
		counts[clientKind{strings.ToLower(m.Language.String()), strings.ToLower(m.Version.String())}]++
	}
	return counts
}

func collectProducers(s *scrape) {
	var producers []session.Member
	for _, group := range s.Sessions.ProducerGroups() {
		producers = append(producers, s.Sessions.Producers(group)...)
	}
	for kind, n := range countByKind(producers) {
		s.add(n, kind.language, kind.version, remotingProtocol)
	}
}

var consumeModes = map[body.ConsumeType]string{
	body.ConsumeActively: "pull", body.ConsumePassively: "push", body.ConsumePop: "pop",
}

func collectConsumers(s *scrape) {
	for _, group := range s.onlineGroups() {
		settings := s.Sessions.Group(group).Settings()
		if settings == nil {
			continue
		}
		mode := consumeModes[settings.ConsumeType]
		for kind, n := range countByKind(s.Sessions.DistinctConsumers(group)) {
			s.add(n, group, kind.language, kind.version, mode, remotingProtocol, s.isSystem("", group))
		}
	}
}

func collectOnlineGroups(s *scrape) {
	for _, g := range s.groups() {
		s.addBool(s.Sessions.Group(g.GroupName) != nil, g.GroupName)
	}
}
