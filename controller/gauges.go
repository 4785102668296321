package controller

import (
	"cmp"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"

	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/telemetry"
)

// scrape is the state that one export reports.
type scrape struct {
	*telemetry.Export
	server *Server
	status Status
	groups []*Group
	// live counts by name the replicas of a group that some controller hears from.
	live      map[string]int
	elections []adminext.Election
}

func (s *Server) newScrape(x *telemetry.Export) *scrape {
	read := &scrape{Export: x, server: s, status: s.Status(), groups: s.groups(), elections: s.history.all()}
	read.live = make(map[string]int, len(read.groups))
	for _, g := range read.groups {
		read.live[g.Name] = s.countLiveReplicas(g)
	}
	return read
}

type metric = telemetry.Metric[*scrape]

var metricTable = telemetry.Table[*scrape]{
	requestsMetric, requestLatencyMetric, appendsMetric, appendLatencyMetric, electionsMetric, refusedMetric,
	telemetry.CounterOf("rocketmq_controller_unproven_requests_total",
		"Requests and connections that lacked a proof of cluster membership.", nil,
		func(s *scrape) { s.Add(float64(s.server.tls.Unproven())) }),
	telemetry.GaugeOf("role", "Role in the quorum: 0 unknown, 1 candidate, 2 follower, 3 leader.", nil,
		func(s *scrape) { s.Add(javaRole(&s.status)) }),
	telemetry.GaugeOf("dledger_disk_usage", "Size of the quorum's file in bytes.", nil,
		func(s *scrape) { s.Add(float64(s.server.store.file.Size())) }),
	telemetry.GaugeOf("rocketmq_controller_disk_used_ratio", "Used part of the partition of the quorum's file.",
		[]string{"path"}, func(s *scrape) {
			if ratio := s.server.diskRatio.Load(); ratio != nil {
				s.Add(*ratio, s.server.cfg.Load().ControllerStorePath)
			}
		}),
	telemetry.GaugeOf("rocketmq_controller_role",
		"The same as role, under a name that is unique in a shared Prometheus.", nil,
		func(s *scrape) { s.Add(javaRole(&s.status)) }),
	telemetry.GaugeOf("rocketmq_controller_members", "Members of the quorum.", nil,
		func(s *scrape) { s.Add(float64(len(s.status.Members))) }),
	telemetry.GaugeOf("rocketmq_controller_term", "Term of the quorum.", nil,
		func(s *scrape) { s.Add(float64(s.status.Term)) }),
	telemetry.GaugeOf("rocketmq_controller_commit_index", "Last entry that the quorum has agreed on.", nil,
		func(s *scrape) { s.Add(float64(s.status.Commit)) }),
	telemetry.GaugeOf("rocketmq_controller_applied_index", "Last entry that is part of the state.", nil,
		func(s *scrape) { s.Add(float64(s.status.Applied)) }),
	telemetry.GaugeOf("rocketmq_controller_format_level", "Format level of the quorum.", nil,
		func(s *scrape) { s.Add(float64(s.status.Level)) }),
	telemetry.GaugeOf("rocketmq_controller_host_masters", "Masters on a host that has replicas.", []string{"host"},
		func(s *scrape) {
			masters := mastersByHost(slices.Values(s.groups))
			for _, host := range slices.Sorted(maps.Keys(masters)) {
				s.Add(float64(masters[host]), host)
			}
		}),
	telemetry.GaugeOf("rocketmq_controller_second_histories",
		"1 for each second history that this server has met, until it is dismissed.", []string{"other"},
		func(s *scrape) { s.server.conflicts.Export(identity.SecondHistory, s.Add) }),
	telemetry.GaugeOf("rocketmq_controller_twin_replicas",
		"1 for each replica that two brokers have claimed to be, until that is dismissed.", []string{"other"},
		func(s *scrape) { s.server.conflicts.Export(identity.Twin, s.Add) }),
	perGroup("active_broker_num", "Brokers that some controller hears from.",
		func(s *scrape, g *Group) float64 { return float64(s.live[g.Name]) }),
	perGroup("rocketmq_controller_replicas", "Registered replicas, live or not, without learners.",
		func(_ *scrape, g *Group) float64 { return float64(g.size()) }),
	perGroup("rocketmq_controller_sync_state_set_size", "Replicas in sync.",
		func(_ *scrape, g *Group) float64 { return float64(len(g.SyncStateSet)) }),
	perGroup("rocketmq_controller_sync_state_set_zones", "Zones with a replica in sync; 0 without brokerZone.",
		func(_ *scrape, g *Group) float64 { return float64(g.countZones(g.SyncStateSet)) }),
	perGroup("rocketmq_controller_master_epoch", "Master epoch.",
		func(_ *scrape, g *Group) float64 { return float64(g.MasterEpoch) }),
	perGroup("rocketmq_controller_unclean_elections",
		"This controller's elections of the last hour that may have lost messages without an operator's consent.",
		func(s *scrape, g *Group) float64 {
			return float64(adminext.CountUnclean(s.elections, g.Name, s.server.clock.NowMs()))
		}),
	perGroup("rocketmq_controller_master_id", "Broker id of the master, or 0 if there is none.",
		func(_ *scrape, g *Group) float64 { return float64(g.Master) }),
	perGroup("rocketmq_controller_group_format_level", "Format level of the broker group.",
		func(_ *scrape, g *Group) float64 { return float64(g.level()) }),
}

func perGroup(name, help string, value func(*scrape, *Group) float64) metric {
	return telemetry.GaugeOf(name, help, []string{"cluster", "broker_set"}, func(s *scrape) {
		for _, g := range s.groups {
			s.Add(value(s, g), g.Cluster, g.Name)
		}
	})
}

func (s *Server) countLiveReplicas(g *Group) (n int) {
	now := s.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range g.Replicas {
		if s.table.Alive(Broker{g.Name, id}, now) {
			n++
		}
	}
	return n
}

// javaRole is the number that Java shows for a role.
func javaRole(st *Status) float64 {
	switch {
	case st.Leading:
		return 3
	case st.Role == raft.StateFollower && st.Leader != Member{}:
		return 2
	case st.Role == raft.StateCandidate, st.Role == raft.StatePreCandidate:
		return 1
	}
	return 0
}

// groups returns all groups in the order of their names.
func (s *Server) groups() (all []*Group) {
	s.node.view(func(st *State) { all = slices.Collect(maps.Values(st.groups)) })
	slices.SortFunc(all, func(a, b *Group) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
