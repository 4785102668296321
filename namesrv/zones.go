package namesrv

import (
	"maps"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// maxRememberedZones bounds the zones that a group remembers after their replicas have left.
const maxRememberedZones = 256

// zoneRoutes returns, by zone in lower case, the addresses that clients in zone mode see. Id 0 is
// the master if it runs in the zone, and else a local replica, which serves pulls and forwards the
// rest. A zone whose replicas have left gets the ordinary addresses, so that it keeps its queues.
func (g *group) zoneRoutes(ordinary map[int64]string) map[string]map[int64]string {
	routes := map[string]map[int64]string{}
	if g.view != nil && len(g.view.zoneAddrs) <= maxRememberedZones {
		for zone := range g.view.zoneAddrs {
			routes[zone] = ordinary
		}
	}
	for _, m := range g.members {
		if m.zone == "" || m.replica.id == 0 {
			continue
		}
		local := g.firstMember(func(o *member) bool { return o.zone == m.zone && o.replica.id != 0 })
		addrs := maps.Clone(ordinary)
		if master := g.members[masterID]; local != master {
			delete(addrs, local.id)
			addrs[masterID] = local.at.addr
			if master != nil { // It needs the consumers' heartbeats.
				addrs[local.id] = master.at.addr
			}
		}
		routes[m.zone] = addrs
	}
	return routes
}

// localize assigns the groups that have replicas in a zone to that zone.
func (w *world) localize(r *body.TopicRouteData, zone string) {
	for i := range r.BrokerDatas {
		data := &r.BrokerDatas[i]
		name, isStandby := strings.CutSuffix(data.BrokerName, standbySuffix)
		b := w.brokers[name]
		if b == nil {
			continue
		}
		if addrs, ok := b.zoneAddrs[strings.ToLower(zone)]; ok {
			data.ZoneName = zone
			if !isStandby {
				data.BrokerAddrs = addrs
			}
		}
	}
}
