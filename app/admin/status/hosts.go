package status

import (
	"cmp"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// This file sorts the servers of a report by their hosts.

// Health is the state of a host, or of one of its parts.
type Health string

// The states. Only a host can be HealthDegraded or HealthDrained.
const (
	HealthUp       Health = "up"
	HealthNotReady Health = "not ready" // It runs, but cannot do all of its work.
	HealthDown     Health = "down"
	HealthUnknown  Health = "unknown" // The tool cannot or may not ask it.
	HealthDegraded Health = "degraded"
	HealthDrained  Health = "drained"
)

// The kinds of parts, as their commands are named.
const (
	PartNameServer = "namesrv"
	PartController = "controller"
	PartBroker     = "broker"
	PartProxy      = "proxy"
)

// The roles of brokers, and that of the controller which leads.
const (
	RoleMaster  = "master"
	RoleReplica = "replica"
	RoleLeader  = "leader"
)

// Host describes the servers whose addresses have one host name or IP. Names are not resolved, so a
// machine that some servers know by its name and others by its IP is two hosts. The host of a pod
// is its node.
type Host struct {
	Name string `json:"name"`
	// Health is HealthUp only if every part is up. It is HealthDown if a part is down and none is
	// known to run.
	Health Health `json:"health"`
	// Role is RoleMaster if a broker of the host is a master, else RoleReplica if one is a replica.
	Role string `json:"role,omitempty"`
	// FloatingIP is the floating IP that the host has.
	FloatingIP string `json:"floatingIP,omitempty"`
	// FloatingIPUnknown means that the host could have one, but its broker does not say.
	FloatingIPUnknown bool `json:"floatingIPUnknown,omitempty"`
	// Zone is that of a Kubernetes node, as a broker on it reports.
	Zone string `json:"zone,omitempty"`
	// Parts has the name servers, then the controllers, the brokers and the proxies.
	Parts []Part `json:"parts"`
}

// Part describes one server of a host.
type Part struct {
	Kind   string `json:"kind"`
	Addr   string `json:"addr"`
	Health Health `json:"health"`
	Group  string `json:"group,omitempty"` // The name of a broker's group.
	Role   string `json:"role,omitempty"`  // Empty for a server that does not answer.
	// Detail says why the part is not up, in English. It may be a server's own words.
	Detail  string  `json:"detail,omitempty"`
	Version string  `json:"version,omitempty"`
	Pod     pod.Pod `json:"pod,omitzero"`
}

// Label returns the name, with the zone if that is known.
func (h Host) Label() string {
	if h.Zone == "" {
		return h.Name
	}
	return h.Name + " (" + h.Zone + ")"
}

// hostSet collects hosts by name.
type hostSet map[string]*Host

func (set hostSet) add(name string, p Part) *Host {
	if set[name] == nil {
		set[name] = &Host{Name: name}
	}
	h := set[name]
	h.Parts = append(h.Parts, p)
	return h
}

// assessHosts derives the hosts from the rest of the report.
func (s *survey) assessHosts(st *Status) (hosts []Host) {
	set := hostSet{}
	for _, q := range st.Quorums {
		for _, m := range q.Members {
			set.add(hostName(m.Addr, m.Pod), s.controllerPart(m))
		}
	}
	s.addBrokers(set, st)
	s.addDepartedBrokers(set, st)
	s.addNameServers(set)
	for _, p := range st.Proxies {
		// Only castor server names a proxy as the other servers name its host.
		name := adminclient.HostOf(p.Name)
		if set[name] == nil && p.Addr != "" {
			name = adminclient.HostOf(p.Addr)
		}
		set.add(cmp.Or(p.Pod.Node, name), proxyPart(p))
	}
	order := []string{PartNameServer, PartController, PartBroker, PartProxy}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		h := set[name]
		slices.SortStableFunc(h.Parts, func(a, b Part) int {
			return cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind))
		})
		h.Health = healthOf(h.Parts)
		if s.isDrained(name) {
			h.Health = HealthDrained
		}
		hosts = append(hosts, *h)
	}
	return hosts
}

func healthOf(parts []Part) Health {
	count := map[Health]int{}
	for _, p := range parts {
		count[p.Health]++
	}
	running := count[HealthUp] + count[HealthNotReady]
	switch {
	case count[HealthDown] > 0 && running == 0:
		return HealthDown
	case count[HealthDown]+count[HealthNotReady] > 0:
		return HealthDegraded
	case count[HealthUnknown] > 0:
		return HealthUnknown
	}
	return HealthUp
}

// judge sets the health of a part from the error of asking it, and from its own complaint.
func (p *Part) judge(failure string, refused bool, complaint string) {
	switch {
	case refused:
		p.Health = HealthUnknown
		p.Detail = failure
	case failure != "":
		p.Health = HealthDown
		p.Detail = failure
	case complaint != "":
		p.Health = HealthNotReady
		p.Detail = complaint
	default:
		p.Health = HealthUp
	}
}

func (s *survey) controllerPart(m ControllerStatus) Part {
	p := Part{Kind: PartController, Addr: m.Addr, Version: m.Version, Pod: m.Pod}
	if m.Leader {
		p.Role = RoleLeader
	}
	refused := false
	for _, v := range s.controllers {
		if v.Addr == m.Addr && isRefusal(v.Err) {
			refused = true
		}
	}
	p.judge(m.Error, refused, m.Trouble)
	return p
}

func (s *survey) addBrokers(set hostSet, st *Status) {
	holders := s.holdersByGroup()
	for _, g := range st.Groups {
		for _, r := range g.KnownReplicas() {
			if r.Stale {
				continue
			}
			h := set.add(hostName(r.Addr, r.Pod), brokerPart(g.Name, r))
			if r.Pod.Name != "" {
				h.Zone = cmp.Or(h.Zone, r.Zone)
			}
			if role := h.Parts[len(h.Parts)-1].Role; h.Role != RoleMaster {
				h.Role = cmp.Or(role, h.Role)
			}
			floating := holders[g.Name].floating
			has, says := r.State.Table[adminext.HasAddressKey]
			if floating != "" && has == "true" {
				h.FloatingIP = floating
			} else if floating != "" && !says {
				h.FloatingIPUnknown = true
			}
		}
	}
}

func brokerPart(group string, r ReplicaStatus) Part {
	p := Part{Kind: PartBroker, Addr: r.Addr, Group: group, Version: r.Version, Pod: r.Pod}
	complaint := cmp.Or(r.Unhealthy, r.State.NotReady)
	if r.InSync != nil && !*r.InSync {
		complaint = cmp.Or(complaint, "it is not in sync with the master")
	}
	p.judge(r.Error, r.Refused || r.Slow, complaint)
	switch {
	case p.Health == HealthDown:
	case r.Master:
		p.Role = RoleMaster
	default:
		p.Role = RoleReplica
	}
	return p
}

// addDepartedBrokers adds those that only the name servers remember, and that no group of the report has.
func (s *survey) addDepartedBrokers(set hostSet, st *Status) {
	var added []string
	for _, g := range st.Groups {
		for _, r := range g.Departed {
			added = append(added, r.Addr)
		}
	}
	for _, health := range s.health {
		for _, d := range health.Departed {
			if d.Addr == "" || s.accountsFor(d) || slices.Contains(added, d.Addr) {
				continue
			}
			added = append(added, d.Addr)
			set.add(adminclient.HostOf(d.Addr), Part{
				Kind: PartBroker, Addr: d.Addr, Group: d.Name, Health: HealthDown, Detail: departedDetail,
			})
		}
	}
}

// addNameServers must follow the brokers and the controllers. The tool may know a name server under
// a second address, such as the floating IP, which is no host of its own.
func (s *survey) addNameServers(set hostSet) {
	hasOtherParts := map[string]bool{}
	for name := range set {
		hasOtherParts[name] = true
	}
	isOnKnownHost := func(t *routeTable) bool { return hasOtherParts[adminclient.HostOf(t.addr)] }
	for i, t := range s.routes {
		isSameOnKnownHost := func(other *routeTable) bool {
			return t.health.ID != "" && other.health.ID == t.health.ID && isOnKnownHost(other)
		}
		if !isOnKnownHost(t) && slices.ContainsFunc(s.routes, isSameOnKnownHost) {
			continue
		}
		isSamePod := func(other *routeTable) bool { return other.health.Pod.Is(t.health.Pod) }
		if slices.ContainsFunc(s.routes[:i], isSamePod) { // A Service has led to it.
			continue
		}
		p := Part{Kind: PartNameServer, Addr: t.addr, Pod: t.health.Pod}
		switch {
		case i < len(s.nameServers):
			n := s.nameServers[i]
			p.Version = n.Version
			p.judge(n.Error, n.Refused, t.health.NotReady)
		case t.info != nil:
			p.Version = adminclient.ServerVersion(t.health.Version)
			p.judge("", false, t.health.NotReady)
		case isOnKnownHost(t):
			p.Health = HealthUnknown
			p.Detail = "the brokers name it, but it has not answered this tool"
		default:
			continue // It may belong to a replaced host.
		}
		set.add(hostName(t.addr, p.Pod), p)
	}
}

func proxyPart(proxy ProxyStatus) Part {
	p := Part{Kind: PartProxy, Addr: cmp.Or(proxy.Addr, proxy.Name), Version: proxy.Version, Pod: proxy.Pod}
	isLate := proxy.SilentMs > lateAfter.Milliseconds()
	switch {
	case proxy.Down:
		p.judge(cmp.Or(proxy.Error, "it has stopped announcing itself"), false, "")
	case proxy.Error != "": // It has just stopped, or only clients can reach it.
		p.judge(proxy.Error, true, "")
	case !proxy.Answers && isLate:
		p.judge("it has not announced itself lately", true, "")
	default:
		p.judge("", false, proxy.NotReady)
	}
	return p
}
