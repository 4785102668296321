package status

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// This file makes one finding of all alerts that have one cause.

// maxCauseDepth bounds a chain of causes. A condition with a longer one is a finding of its own.
const maxCauseDepth = 4

// caseID names the cases of a rule for one subject.
type caseID struct{ name, subject string }

// cause is a condition that no other explains.
type cause struct {
	adminext.Condition
	effects []adminext.Condition
}

// explain notes that a case is an effect of another, if that one is found too.
func (f *findings) explain(effect, by caseID) {
	f.causes[effect] = append(f.causes[effect], by)
}

// explainByReplicas notes that a case is an effect if all these replicas are down or not ready.
func (f *findings) explainByReplicas(effect caseID, replicas []*brokerReport) {
	explainsNothing := func(b *brokerReport) bool {
		isReady := b.err == nil && b.NotReady == ""
		return b.stale || isReady
	}
	if slices.ContainsFunc(replicas, explainsNothing) {
		return
	}
	f.explain(effect, caseID{adminext.ProcessDown, replicas[0].Addr})
	f.explain(effect, caseID{adminext.ProcessNotReady, replicas[0].Addr})
}

// explainBySlowness names the cause of a replica that its master keeps out of the SyncStateSet, without
// waiting for the master's own alert. master may be nil.
func (f *findings) explainBySlowness(name string, b, master *brokerReport) {
	if master == nil || b.err != nil || master.Table[alertrule.SlowKey(b.replica.BrokerID)] == "" {
		return
	}
	id := strconv.FormatInt(b.replica.BrokerID, 10)
	isAlerted := func(c adminext.Condition) bool { return c.Name == adminext.ReplicaSlow && c.Detail == id }
	if !slices.ContainsFunc(master.alerts.Conditions, isAlerted) {
		f.add(adminext.ReplicaSlow, name, id, 1)
	}
	f.explain(caseID{adminext.ProcessNotReady, b.Addr}, caseID{adminext.ReplicaSlow, name})
}

// explainByDownReplicas notes that what a group lacks is an effect of its replicas that are down, if it has any.
func (f *findings) explainByDownReplicas(name string, replicas []*brokerReport) {
	for _, b := range replicas {
		if b.err != nil && !b.stale {
			f.explainByDownReplica(name, b.Addr)
		}
	}
}

func (f *findings) explainByDownReplica(name, server string) {
	f.explain(caseID{adminext.GroupRefusesSends, name}, caseID{adminext.ProcessDown, server})
	f.explain(caseID{adminext.SingleCopy, name}, caseID{adminext.ProcessDown, server})
}

// explainLeaderless relates a quorum without a leader to its members. It is an effect of those that are down,
// unless only one site is left. Then it stands for the loss of the other, because its remedy is the revival.
func (s *survey) explainLeaderless(f *findings, leaderless caseID, members []string) {
	isSiteLost := s.revivalOperands(members)["SITE"] != nil
	for _, addr := range members {
		f.explain(caseID{adminext.ProcessNotReady, addr}, leaderless)
		if !isSiteLost {
			f.explain(leaderless, caseID{adminext.ProcessDown, addr})
		}
	}
	if !isSiteLost {
		return
	}
	for _, addr := range members {
		f.explain(caseID{adminext.ProcessDown, hostPrefix + adminclient.HostOf(addr)}, leaderless)
		f.explain(caseID{adminext.ProcessDown, addr}, leaderless)
	}
	for _, b := range s.brokers {
		if slices.Contains(b.controllers, members[0]) {
			f.explain(caseID{adminext.GroupRefusesSends, b.Name}, leaderless)
			f.explain(caseID{adminext.ProcessNotReady, b.Addr}, leaderless)
		}
	}
	for _, p := range s.proxies {
		f.explain(caseID{adminext.ProcessNotReady, "proxy " + p.Name}, leaderless)
	}
}

// hostPrefix begins the subject of a lost host.
const hostPrefix = "host "

// isLostHost reports whether a condition only sums up those of a host's servers.
func isLostHost(c adminext.Condition) bool {
	return c.Name == adminext.ProcessDown && strings.HasPrefix(c.Subject, hostPrefix)
}

// findLostHosts adds a case for each host on which several servers are down and none answers. It must
// follow the search for those servers.
func (s *survey) findLostHosts(f *findings) {
	hostOf := map[string]string{} // By the subject of a server's cases.
	answers := map[string]bool{}  // By host.
	add := func(subject, addr string, isUp bool) {
		host := adminclient.HostOf(addr)
		hostOf[subject] = host
		answers[host] = answers[host] || isUp
	}
	for _, n := range s.nameServers {
		add(n.Addr, n.Addr, n.Error == "" || n.Refused)
	}
	for _, b := range s.brokers {
		add(b.Addr, b.Addr, !b.stale && b.runs())
	}
	for _, v := range s.controllers {
		add(v.Addr, v.Addr, v.Err == nil)
	}
	for _, p := range s.proxies {
		addr := cmp.Or(p.Addr, p.Name)
		if _, isNamedAfterHost := answers[adminclient.HostOf(p.Name)]; isNamedAfterHost {
			addr = p.Name
		}
		add("proxy "+p.Name, addr, p.Answers)
	}
	down := map[string][]string{}
	for _, c := range f.conditions {
		host := cmp.Or(hostOf[c.Subject], adminclient.HostOf(c.Subject))
		if c.Name == adminext.ProcessDown && !answers[host] && !slices.Contains(down[host], c.Subject) {
			down[host] = append(down[host], c.Subject)
		}
	}
	for host, servers := range down {
		if len(servers) < 2 {
			continue
		}
		f.add(adminext.ProcessDown, hostPrefix+host, "", 0)
		for _, server := range servers {
			f.causes[caseID{adminext.ProcessDown, server}] = []caseID{{adminext.ProcessDown, hostPrefix + host}}
		}
	}
}

// byCause returns the conditions that no other explains, with their effects. Both keep their order.
// A lost host that is an effect itself stands for its servers.
func (f *findings) byCause(list []adminext.Condition) (causes []cause) {
	first := map[caseID]int{}
	firstWithDetail := map[[2]string]int{}
	for i, c := range slices.Backward(list) {
		first[caseID{c.Name, c.Subject}] = i
		firstWithDetail[[2]string{c.Name, c.Detail}] = i
	}
	// parent returns the index of a condition's cause, or its own.
	parent := func(i int) int {
		c := list[i]
		rule := alertrule.Named(list[i].Name)
		candidates := slices.Clone(f.causes[caseID{c.Name, c.Subject}])
		for _, name := range rule.Causes {
			candidates = append(candidates, caseID{name, c.Subject})
		}
		for _, id := range candidates {
			if j, found := first[id]; found && j != i {
				return j
			}
		}
		if rule.Shared {
			return firstWithDetail[[2]string{c.Name, c.Detail}]
		}
		return i
	}
	effects := map[int][]adminext.Condition{}
	var roots []int
	for i, c := range list {
		root := i
		for range maxCauseDepth {
			root = parent(root)
		}
		if root == i || parent(root) != root {
			roots = append(roots, i)
		} else if by := parent(i); by == root || !isLostHost(list[by]) {
			effects[root] = append(effects[root], c)
		}
	}
	for _, i := range roots {
		causes = append(causes, cause{list[i], effects[i]})
	}
	return causes
}
