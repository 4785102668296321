package status

import (
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/remoting/body"
)

// A drained host is out of service on purpose. Its servers raise nothing, whether they run or not,
// unless its replica is the master. What their absence does to other servers is still reported.

// IsDrained reports whether an address, or the name and port of a proxy, is on a drained host.
func (s *Status) IsDrained(addr string) bool {
	return slices.Contains(s.DrainedHosts, adminclient.HostOf(addr))
}

// isDrained also knows a broker by the address of the survey's listener.
func (s *survey) isDrained(addr string) bool {
	for main, named := range s.namedAddrs {
		if named == addr {
			addr = main
			break
		}
	}
	return slices.Contains(s.drainedHosts, adminclient.HostOf(addr))
}

// isInService reports whether a broker is active, or on a host that is not drained.
func (s *survey) isInService(b *brokerReport) bool { return b.Active || !s.isDrained(b.Addr) }

// findDrainedHosts takes each group's drainedHost from its master. Other replicas may have an old
// value, so they count only while no master answers.
func (s *survey) findDrainedHosts() {
	led := map[string]bool{}
	for _, b := range s.brokers {
		if b.err == nil && b.Active {
			led[b.Name] = true
		}
	}
	s.drainedHosts = nil
	for _, b := range s.brokers {
		speaksForGroup := b.Active || !led[b.Name]
		if host := b.Config["drainedHost"]; host != "" && b.err == nil && speaksForGroup {
			s.drainedHosts = append(s.drainedHosts, adminclient.HostOf(host))
		}
	}
	slices.Sort(s.drainedHosts)
	s.drainedHosts = slices.Compact(s.drainedHosts)
}

// inService returns the master, and the replicas that are not on a drained host.
func inService(brokers []*brokerReport) []*brokerReport {
	return slices.DeleteFunc(slices.Clone(brokers), func(b *brokerReport) bool { return b.drained })
}

// isDrainedReplica reports whether the replica with an id in decimal is drained.
func isDrainedReplica(brokers []*brokerReport, id string) bool {
	return slices.ContainsFunc(brokers, func(b *brokerReport) bool {
		return b.drained && b.replica != nil && strconv.FormatInt(b.replica.BrokerID, 10) == id
	})
}

// onlyDrainPreventsFailover reports whether every replica in service is sound, and the group could
// fail over if the drained ones were too. learners never take over.
func onlyDrainPreventsFailover(
	master *brokerReport, set *body.ReplicasInfo, replicas []ReplicaStatus, learners []int64,
) bool {
	if master == nil || master.err != nil || set == nil {
		return false
	}
	var whole body.ReplicasInfo
	replicas = slices.Clone(replicas)
	for i, r := range replicas {
		isLive := func(m body.ReplicaIdentity) bool { return m.BrokerID == r.ID && m.Alive }
		switch {
		case r.Master, r.Stale, slices.Contains(learners, r.ID), r.State.Config["asyncLearner"] == "true":
			continue
		case r.Drained:
			replicas[i].Error = ""
			replicas[i].Unhealthy = ""
			if r.Error != "" {
				replicas[i].Zone = r.Addr // Its zone is unknown, and may be one of its own.
			}
		case r.Error != "" || r.Unhealthy != "" || !slices.ContainsFunc(set.InSyncReplicas, isLive):
			return false
		}
		whole.InSyncReplicas = append(whole.InSyncReplicas, body.ReplicaIdentity{BrokerID: r.ID, Alive: true})
	}
	return failoverProblem(master, &whole, replicas).Text == ""
}

// DrainNotes returns one sentence for each drained host.
func (s *Status) DrainNotes() (notes []Reason) {
	for _, host := range s.DrainedHosts {
		var waiting []string
		for _, g := range s.Groups {
			if g.FailoverAwaitsDrainedHost && slices.ContainsFunc(g.Replicas, func(r ReplicaStatus) bool {
				mayBeOnHost := adminclient.HostOf(r.Addr) == host || !s.IsDrained(r.Addr)
				return r.Drained && mayBeOnHost
			}) {
				waiting = append(waiting, g.Name)
			}
		}
		note := reasonf("%s is drained, and its servers raise no alerts", host)
		if waiting != nil {
			note = reasonf("%v; %s cannot fail over until it is back", note, strings.Join(waiting, ", "))
		}
		notes = append(notes, reasonf("%v; start it if it is stopped, and `%v` ends the drain",
			note, cmdline.Build("castor host resume %s", host)))
	}
	return notes
}
