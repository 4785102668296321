package namesrv

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// idLength gives an id 60 random bits.
const idLength = 12

// exchangeNameServers records the name servers that the broker at an address uses, and returns those of the other
// replicas of its group.
func (t *RouteTable) exchangeNameServers(cluster, name, addr string, own []routeext.NameServer) []routeext.NameServer {
	g := t.groups[name]
	if g == nil || g.cluster != cluster {
		return nil
	}
	var others []routeext.NameServer
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		if m.at.addr == addr {
			m.nameServers = own
			continue
		}
		for _, s := range m.nameServers {
			if !slices.Contains(others, s) && !slices.Contains(own, s) && len(others) < routeext.MaxNameServers {
				others = append(others, s)
			}
		}
	}
	return others
}
