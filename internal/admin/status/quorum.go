package status

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
)

// quorumProblems finds the hosts that run a replica and a controller, and that a quorum lacks, as after its revival.
// Each host has a name server, so a quorum of that size is whole, and a further host awaits castor host replace.
func (s *survey) quorumProblems(q *quorumReport) []Reason {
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
		isOutside := v.Err == nil && !slices.Contains(q.Addrs(), v.Addr)
		if isOutside && hasReplica && len(peers) < max(3, len(s.nameServers)) {
			peers = append(peers, cluster.ControllerID(host)+"-"+v.Addr)
			outside = append(outside, host)
		}
	}
	if outside == nil {
		return nil
	}
	return []Reason{reasonf("the quorum lacks the controllers of %s", strings.Join(outside, ", ")).run(
		"admin", "updateControllerConfig", "-a", q.Leader, "-k", "controllerDLegerPeers",
		"-v", strings.Join(peers, ";"))}
}
