package kubecmd

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/status"
)

// running is the part of a cluster that belongs to the release.
type running struct {
	nameServers []status.NameServerStatus
	quorums     []status.QuorumStatus
	groups      []status.GroupStatus
	proxies     []status.ProxyStatus
	settings    map[string][]settings // By set, those of each server that answers.
	refusing    []string              // The servers that run and keep this tool out.
	advice      string                // Why they do.
}

// ownPart leaves out what only shares the name servers. The chart's brokers are Castor's, and use
// the release's controllers.
func ownPart(s *status.Status, w *wanted) *running {
	r := &running{nameServers: s.NameServers, settings: map[string][]settings{}}
	own := w.controllerAddrs()
	for _, g := range s.Groups {
		if _, isWanted := w.groups[g.Name]; isWanted && !isApache(g) {
			own = append(own, g.Controllers...)
		}
	}
	isOwn := func(addr string) bool { return len(own) == 0 || slices.Contains(own, addr) }
	for _, g := range s.Groups {
		_, isWanted := w.groups[g.Name]
		belongs := isWanted || slices.ContainsFunc(g.Controllers, isOwn)
		if belongs && !isApache(g) {
			r.addGroup(g)
		}
	}
	for _, q := range s.Quorums {
		if slices.ContainsFunc(q.Addrs(), isOwn) {
			r.quorums = append(r.quorums, q)
			r.noteRefusal(q.Refused, q.Leader, q.Error)
		}
	}
	if !slices.ContainsFunc(r.quorums, func(q status.QuorumStatus) bool { return q.Error == "" }) {
		r.addSiblings(s)
	}
	for _, n := range s.NameServers {
		r.noteRefusal(n.Refused, n.Addr, n.Error)
	}
	for _, h := range s.Hosts {
		for _, p := range h.Parts {
			isOwnController := p.Kind == status.PartController && isOwn(p.Addr)
			r.noteRefusal(isOwnController && p.Health == status.HealthUnknown, p.Addr, p.Detail)
		}
	}
	if s.Refused {
		r.advice = s.Problems[0].Text
	}
	r.proxies = slices.DeleteFunc(slices.Clone(s.Proxies), func(p status.ProxyStatus) bool {
		return p.Down || !p.InKubernetes
	})
	return r
}

// isApache reports whether brokers of a group answer, and none of them is Castor's.
func isApache(g status.GroupStatus) bool {
	return slices.ContainsFunc(g.Replicas, answers) &&
		!slices.ContainsFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.State.IsCastor })
}

func answers(r status.ReplicaStatus) bool { return r.Error == "" }

func hasMaster(g status.GroupStatus) bool {
	return slices.ContainsFunc(g.Replicas, func(r status.ReplicaStatus) bool { return r.Master && answers(r) })
}

func (r *running) addGroup(g status.GroupStatus) {
	r.groups = append(r.groups, g)
	for _, replica := range g.Replicas {
		r.noteRefusal(replica.Refused, replica.Addr, replica.Error)
		if answers(replica) {
			own := settings{}
			maps.Copy(own, replica.State.Config)
			if hours := replica.State.Cold.ReservedHours; hours != 0 { // A new pod has its file's value again.
				own[coldHoursKey] = strconv.FormatInt(hours, 10)
			}
			for key, value := range replica.State.Unedited {
				own[uneditedPrefix+key] = value
			}
			r.settings[g.Name] = append(r.settings[g.Name], own)
		}
	}
}

// addSiblings adds the groups that are down, for a cluster whose controllers cannot list them.
func (r *running) addSiblings(s *status.Status) {
	for _, g := range r.groups {
		for _, name := range g.Siblings {
			hasName := func(other status.GroupStatus) bool { return other.Name == name }
			if !slices.ContainsFunc(slices.Concat(s.Groups, r.groups), hasName) {
				r.addGroup(status.GroupStatus{Name: name})
			}
		}
	}
}

func (r *running) noteRefusal(refuses bool, addr, why string) {
	if refuses {
		r.refusing = append(r.refusing, addr)
		r.advice = cmp.Or(r.advice, why)
	}
}

// answers reports whether anything is known of the cluster.
func (r *running) answers() bool {
	return len(r.groups)+len(r.settings)+len(r.refusing) > 0 ||
		slices.ContainsFunc(r.nameServers, func(n status.NameServerStatus) bool { return n.Error == "" })
}
