package status

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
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
			o["OTHER_HOSTS"] = s.hostsBeside(host)
			isOnHost := func(b *brokerReport) bool { return adminclient.HostOf(b.Addr) == host }
			// The revival of a site has already removed the replicas of the other.
			if o["OTHER_HOSTS"] != nil && slices.ContainsFunc(s.brokers, isOnHost) {
				o["HOST"] = []string{host}
			}
		}
		return o
	case adminext.ControllersHaveNoLeader:
		return s.revivalOperands(strings.Split(c.Subject, ", "))
	case adminext.GroupRefusesSends:
		return s.refusalOperands(c.Subject)
	case adminext.ProcessNotReady:
		return operands{"REPLICATION_ADDRESS": {s.replicationAddress(c.Subject)}}
	case adminext.ReplicaSlow:
		for _, b := range s.brokers {
			if b.Name == c.Subject && b.replica != nil && strconv.FormatInt(b.replica.BrokerID, 10) == c.Detail {
				return operands{"HOST": {adminclient.HostOf(b.Addr)}}
			}
		}
		return operands{"HOST": nil}
	}
	return nil
}

// electedMaster returns the master that the controllers name for a group, if it answers.
func (s *survey) electedMaster(group string) *brokerReport {
	for _, q := range s.quorums {
		for _, b := range s.brokers {
			if set, ok := q.groups[group]; ok && b.Name == group && b.err == nil && b.leads(&set) {
				return b
			}
		}
	}
	return nil
}

// replicationAddress returns where the follower at addr copies the log, or "" for any other server.
func (s *survey) replicationAddress(addr string) string {
	if i := slices.IndexFunc(s.brokers, func(b *brokerReport) bool { return b.Addr == addr }); i >= 0 {
		if master := s.electedMaster(s.brokers[i].Name); master != nil && master.Addr != addr {
			return net.JoinHostPort(master.Config["brokerIP2"], master.Config["haListenPort"])
		}
	}
	return ""
}

// refusalOperands tells apart the groups whose master lacks a site or running replicas, and one that has none at all.
func (s *survey) refusalOperands(group string) operands {
	o := operands{"COPIES": nil, "SITE": nil, "REMOVED_NAME": {group}}
	running := int64(0)
	for _, b := range s.brokers {
		if b.Name == group && b.runs() && b.Config["asyncLearner"] != "true" {
			running++
			o["REMOVED_NAME"] = nil
		}
	}
	switch master := s.electedMaster(group); {
	case master == nil:
	case master.LacksZone(), master.Config["masterZone"] != "":
		o["SITE"] = []string{strings.ToLower(master.Config["brokerZone"])}
	case running < master.Setting("minInSyncReplicas"):
		o["COPIES"] = []string{strconv.FormatInt(running, 10)}
	}
	return o
}

// hostsBeside returns the other hosts of castor server, if they can replace a lost one. A revived quorum has
// forgotten the lost hosts, but the profile of castor init still lists their name servers.
func (s *survey) hostsBeside(lost string) []string {
	var nameServers []string
	for _, n := range s.nameServers {
		nameServers = append(nameServers, n.Addr)
	}
	for _, q := range s.quorums {
		for _, addrs := range [][]string{nameServers, q.Addrs()} {
			var hosts []string
			for _, addr := range addrs {
				hosts = append(hosts, adminclient.HostOf(addr))
			}
			isComplete := len(hosts) >= len(q.Members) && slices.Contains(hosts, adminclient.HostOf(q.Leader))
			if i := slices.Index(hosts, lost); i >= 0 && isComplete && q.isOfHosts() {
				return slices.Delete(hosts, i, i+1)
			}
		}
	}
	return s.furtherHostsBeside(lost)
}

// furtherHostsBeside returns the other hosts of a lost one's broker group, if castor server runs its master.
func (s *survey) furtherHostsBeside(lost string) (hosts []string) {
	i := slices.IndexFunc(s.brokers, func(b *brokerReport) bool { return adminclient.HostOf(b.Addr) == lost })
	if i < 0 {
		return nil
	}
	if master := s.electedMaster(s.brokers[i].Name); master == nil || !master.IsPartOfHost() {
		return nil
	}
	for _, b := range s.brokers {
		if host := adminclient.HostOf(b.Addr); b.Name == s.brokers[i].Name && host != lost {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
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
		return operands{"SURVIVOR": nil, "SITE": zones}
	}
	return operands{"SURVIVOR": {survivor.Addr}, "SITE": nil}
}
