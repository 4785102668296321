package controller

import (
	"cmp"
	"iter"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// This file decides how masters are spread over hosts. It is pure; rebalance.go makes the switches.

// host returns the host in the replica's address.
func (r Replica) host() string {
	if host, _, err := net.SplitHostPort(r.Addr); err == nil {
		return host
	}
	return r.Addr
}

// mastersByHost counts the masters of each host that has a replica which could be elected.
func mastersByHost(groups iter.Seq[*Group]) map[string]int {
	masters := map[string]int{}
	for g := range groups {
		for id, r := range g.Replicas {
			if id == g.Master {
				masters[r.host()]++
			} else if !r.Learner && !r.Replaced {
				masters[r.host()] += 0
			}
		}
	}
	return masters
}

// bestSuccessor returns the named replica, or a healthy member with the master's whole log that an
// election would prefer: by priority, by the master's zone, and then by the masters of its host.
func bestSuccessor(g *Group, alive map[int64]Vitals, masters map[string]int, named int64, complete []int64) int64 {
	elsewhere := func(id int64) int {
		if g.Replicas[id].Zone == g.Replicas[g.Master].Zone {
			return 0
		}
		return 1
	}
	best := named
	for _, id := range g.SyncStateSet {
		v, heard := alive[id]
		if heard && !v.Sick && id != g.Master && slices.Contains(complete, id) && cmp.Or(
			cmp.Compare(v.Priority, alive[best].Priority), elsewhere(id)-elsewhere(best),
			masters[g.Replicas[id].host()]-masters[g.Replicas[best].host()]) < 0 {
			best = id
		}
	}
	return best
}

// movable is a group whose master can run on several hosts.
type movable struct {
	name    string
	host    string           // Of its master.
	hosts   []string         // Sorted, and with that of the master.
	replica map[string]int64 // The replica that would be master on each of hosts.
}

// newMovable returns the hosts among which a planned switch can move a group's master, or nil. They
// are those of the healthy members that have the best priority, and that no switch has tried lately.
// The obstacle says why the master cannot move, or cannot move to one of those hosts yet.
func newMovable(g *Group, alive map[int64]Vitals, tried map[Broker]time.Time) (_ *movable, obstacle string) {
	fit := slices.DeleteFunc(slices.Clone(g.SyncStateSet), func(id int64) bool {
		v, heard := alive[id]
		return !heard || v.Sick
	})
	switch {
	case g.level() < reportsLevel:
		return nil, "it has brokers of Apache RocketMQ"
	case g.Master == noMaster:
		return nil, "it has no master"
	case len(fit) < len(g.SyncStateSet):
		return nil, "a member of its SyncStateSet is silent or unhealthy"
	}
	m := &movable{name: g.Name, host: g.Replicas[g.Master].host(), replica: map[string]int64{}}
	best := alive[g.preferred(alive)].Priority
	for _, id := range slices.Backward(fit) { // Of two replicas on one host, the lower id wins.
		host := g.Replicas[id].host()
		switch _, lately := tried[Broker{g.Name, id}]; {
		case alive[id].Priority != best:
		case lately && host != m.host:
			obstacle = "a switch to " + host + " was tried less than a minute ago"
		default:
			m.replica[host] = id
		}
	}
	m.hosts = slices.Sorted(maps.Keys(m.replica))
	switch preferred := alive[g.Master].Priority == best; {
	case preferred && len(m.hosts) > 1:
		return m, obstacle
	case preferred && obstacle != "":
		return nil, obstacle
	case slices.ContainsFunc(fit, func(id int64) bool { return alive[id].Priority != best }):
		return nil, "brokerElectionPriority chooses its master"
	}
	return nil, "no replica on another host is in sync"
}

// spread is a copy of what a plan needs, so that it can be made without locks.
type spread struct {
	masters map[string]int
	groups  []*movable        // Sorted by name.
	fixed   map[string]string // By group, why its master cannot move.
}

func newSpread(s *State, l *Liveness, tried map[Broker]time.Time, now time.Time) *spread {
	p := &spread{masters: mastersByHost(maps.Values(s.groups)), fixed: map[string]string{}}
	for _, name := range s.Names() {
		g := s.groups[name]
		m, obstacle := newMovable(g, Ballot(g, l, now).Alive, tried)
		if m != nil {
			p.groups = append(p.groups, m)
		}
		if obstacle != "" {
			p.fixed[name] = obstacle
		}
	}
	return p
}

// fix keeps the plan from moving a group's master.
func (p *spread) fix(name, obstacle string) {
	p.groups = slices.DeleteFunc(p.groups, func(m *movable) bool { return m.name == name })
	p.fixed[name] = obstacle
}

// plan returns up to limit switches, and applies them to p.
func (p *spread) plan(limit int) adminext.MasterPlan {
	plan := adminext.MasterPlan{Masters: maps.Clone(p.masters), Fixed: p.fixed}
	for len(plan.Switches) < limit {
		m, to := p.next()
		if m == nil {
			break
		}
		plan.Switches = append(plan.Switches,
			adminext.MasterSwitch{Group: m.name, From: m.host, To: to, Replica: m.replica[to]})
		p.masters[m.host]--
		p.masters[to]++
		m.host = to
		delete(p.fixed, m.name)
	}
	return plan
}

// next returns a group and the host to which its master should move, or nil.
//
// It looks for the shortest chain of switches from a busiest host to one with at least two masters
// fewer, and returns the last of them. That shortens the chain, so repeated calls end. Without such a
// chain no assignment is more even (Harvey et al., "Semi-matchings for bipartite graphs", 2003).
func (p *spread) next() (*movable, string) {
	mastersAt := map[string][]*movable{}
	for _, m := range p.groups {
		mastersAt[m.host] = append(mastersAt[m.host], m)
	}
	hosts := slices.Sorted(maps.Keys(mastersAt))
	visited := map[string]bool{}
	for _, level := range slices.Backward(slices.Compact(slices.Sorted(maps.Values(p.masters)))) {
		var queue []string
		for _, host := range hosts {
			if p.masters[host] == level && !visited[host] {
				visited[host] = true
				queue = append(queue, host)
			}
		}
		for ; len(queue) > 0; queue = queue[1:] {
			var best *movable
			target := queue[0]
			for _, m := range mastersAt[queue[0]] {
				for _, host := range m.hosts {
					if p.masters[host] < min(level-1, p.masters[target]) {
						best = m
						target = host
					} else if !visited[host] {
						visited[host] = true
						queue = append(queue, host)
					}
				}
			}
			if best != nil {
				return best, target
			}
		}
	}
	return nil, ""
}
