package status

import (
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// hostOperands serves the alerts about hosts, replicas and controllers.
func (s *survey) hostOperands(c adminext.Condition) operands {
	switch c.Name {
	case adminext.ProcessDown:
		o := operands{"HOST": nil, "OTHER_HOSTS": nil, "PROXY": nil}
		if proxy, isProxy := strings.CutPrefix(c.Subject, "proxy "); isProxy {
			o["PROXY"] = []string{proxy}
		} else if host, isHost := strings.CutPrefix(c.Subject, hostPrefix); isHost {
			o["HOST"] = []string{host}
			o["OTHER_HOSTS"] = s.hostsBeside(host)
		}
		return o
	case adminext.ControllersHaveNoLeader:
		return s.revivalOperands(strings.Split(c.Subject, ", "))
	case adminext.GroupRefusesSends:
		if slices.ContainsFunc(s.brokers, func(b *brokerReport) bool { return b.Name == c.Subject && b.runs() }) {
			return operands{"NAME": nil}
		}
	case adminext.ReplicaOutOfSync, adminext.ReplicaSlow:
		first, _, _ := strings.Cut(c.Detail, ",")
		for _, b := range s.brokers {
			if b.Name == c.Subject && b.replica != nil && strconv.FormatInt(b.replica.BrokerID, 10) == first {
				return operands{"ADDRESS": {b.Addr}, "HOST": {adminclient.HostOf(b.Addr)}}
			}
		}
		return operands{"ADDRESS": nil, "HOST": nil}
	}
	return nil
}

// hostsBeside returns the other hosts of castor server, if they can replace a lost one.
func (s *survey) hostsBeside(lost string) (hosts []string) {
	for _, q := range s.quorums {
		for _, addr := range q.Addrs() {
			hosts = append(hosts, adminclient.HostOf(addr))
		}
		if i := slices.Index(hosts, lost); i >= 0 && q.Leader != "" && q.isOfHosts() {
			return slices.Delete(hosts, i, i+1)
		}
		hosts = nil
	}
	return nil
}

// revivalOperands names a member that still has its log, and the zone if all running replicas of the quorum share one.
func (s *survey) revivalOperands(members []string) operands {
	var survivor cluster.Controller
	for _, v := range s.controllers {
		hasLog := v.Err == nil && v.Health.Trouble == ""
		if hasLog && slices.Contains(members, v.Addr) && v.Health.Term >= survivor.Health.Term {
			survivor = v
		}
	}
	var zones []string
	for _, b := range s.brokers {
		if slices.Contains(b.controllers, survivor.Addr) && b.Config["asyncLearner"] != "true" {
			zones = append(zones, strings.ToLower(b.Config["brokerZone"]))
		}
	}
	if zones = slices.Compact(zones); len(zones) == 1 && zones[0] != "" {
		return operands{"SURVIVOR": nil, "CONTROLLER": {survivor.Addr}, "ZONE": zones}
	}
	return operands{"SURVIVOR": {survivor.Addr}, "ZONE": nil}
}
