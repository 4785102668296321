package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// Through a named listener, a survey connects only to that listener's addresses and to those that
// the caller gives. The addresses that brokers and controllers name belong to another network.

// listener returns the name of the listener that the survey goes through, or "" for listenPort.
func (s *survey) listener() (name string) {
	for _, n := range s.nameServers {
		name = cmp.Or(name, n.Listener)
	}
	return name
}

// addListeners takes a name server's report. An empty cluster means all.
func (s *survey) addListeners(report routeext.Listeners, clusterName string) {
	maps.Copy(s.namedAddrs, report.Addrs)
	for _, p := range report.Problems {
		isSelected := clusterName == "" || p.Cluster == clusterName
		if isSelected && !slices.Contains(s.addressProblems, p) {
			s.addressProblems = append(s.addressProblems, p)
		}
	}
}

// listenerProblems returns what keeps the clients of named listeners from their brokers.
func (s *survey) listenerProblems() (problems []Reason) {
	for _, n := range s.nameServers {
		if n.Error == "" && n.Listener != s.listener() {
			problems = append(problems, reasonf("name server %s does not answer as the listener %s, "+
				"so clients get the addresses of two networks", n.Addr, s.listener()))
		}
	}
	for _, p := range s.addressProblems {
		if !s.isDrained(p.Addr) {
			problems = append(problems, Reason{Text: p.String()})
		}
	}
	return problems
}

// askGivenControllers is SurveyControllers for addresses that lead to controllers from another
// network. The views list these addresses as the members. Only a leader tells its own id.
func askGivenControllers(ctx context.Context, c *adminclient.Client, addrs []string) []cluster.Controller {
	views := make([]cluster.Controller, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) { views[i] = c.AskController(ctx, addr) })
	renamed := slices.Clone(views)
	for i, v := range views {
		var peers []string
		for _, other := range views {
			id := ""
			if other.IsLeader {
				id = other.ControllerLeaderID
			}
			if other.Peers == v.Peers || other.Err != nil {
				peers = append(peers, id+":"+other.Addr)
			}
		}
		renamed[i].Peers = strings.Join(peers, ";")
	}
	return renamed
}

// translateGroups replaces the addresses that the controllers know by those of the listener.
func (s *survey) translateGroups() {
	translate := func(addr *string) { *addr = cmp.Or(s.namedAddrs[*addr], *addr) }
	for _, q := range s.quorums {
		for name, g := range q.groups {
			translate(&g.MasterAddress)
			for i := range g.InSyncReplicas {
				translate(&g.InSyncReplicas[i].BrokerAddress)
			}
			for i := range g.NotInSyncReplicas {
				translate(&g.NotInSyncReplicas[i].BrokerAddress)
			}
			q.groups[name] = g
		}
	}
}
