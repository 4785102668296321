package status

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
)

// quorumProblems finds the hosts that a quorum lacks, as after its revival. Each host has a name server, so a
// quorum of that size is whole, and a further host awaits castor host replace. A host that runs joins by itself,
// unless its release or its list of hosts is older.
func (s *survey) quorumProblems(q *quorumReport) (problems []Reason) {
	if q.Leader == "" || !q.isOfHosts() {
		return nil
	}
	var peers, outside []string
	for _, m := range q.Members {
		peers = append(peers, m.ID+"-"+m.Addr)
	}
	for _, v := range s.controllers {
		host := adminclient.HostOf(v.Addr)
		hasReplica := slices.ContainsFunc(s.brokers, func(b *brokerReport) bool {
			_, isOfQuorum := q.groups[b.Name]
			return isOfQuorum && b.err == nil && adminclient.HostOf(b.Addr) == host
		})
		isOutside := v.Err == nil && v.ControllerLeaderAddress == "" && !slices.Contains(q.Addrs(), v.Addr)
		if isOutside && hasReplica && len(peers) < max(3, len(s.nameServers)) {
			peers = append(peers, cluster.ControllerID(host)+"-"+v.Addr)
			outside = append(outside, host)
		}
	}
	lacks := func(hosts []string) Reason {
		return reasonf("the quorum lacks the controllers of %s", strings.Join(hosts, ", "))
	}
	if outside != nil {
		problems = append(problems, lacks(outside).run(cmdline.Build(
			"castor admin updateControllerConfig -a %s -k controllerDLegerPeers -v %s",
			q.Leader, strings.Join(peers, ";"))))
	}
	var absent []string
	for _, addr := range q.Excluded {
		host := adminclient.HostOf(addr)
		isOfCluster := slices.ContainsFunc(s.routes, func(t *routeTable) bool {
			return adminclient.HostOf(t.addr) == host
		})
		if isOfCluster && !slices.Contains(outside, host) {
			absent = append(absent, host)
		}
	}
	if absent != nil {
		problem := reasonf("%v; start those hosts, and run `castor site rejoin` on each that was fenced", lacks(absent))
		problems = append(problems, problem.inBrief(briefOfAbsentHosts))
	}
	return problems
}
