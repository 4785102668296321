package namesrv

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
)

// tableChange holds the fields that package tablechange describes. Its strings may alias the request.
type tableChange struct {
	follows string // It is empty unless the registration is such a change.
	deleted string
}

func readTableChange(r *remoting.Request) (c tableChange) {
	c.follows, _ = r.Ext(routeext.FollowsVersion)
	if c.follows != "" {
		c.deleted, _ = r.Ext(routeext.DeletedTopics)
	}
	return c
}

// lacksBasis reports whether a registration is a change of a table that this name server does not have.
func (t *RouteTable) lacksBasis(r *Registration) bool {
	if r.change.follows == "" {
		return false
	}
	for _, m := range t.places[place{r.Cluster, r.Addr}] {
		if m.name == r.Name && m.id == r.ID {
			return routeext.TableVersion(m.version) != r.change.follows
		}
	}
	return true
}

// takeDeletions removes the topics that a master's change names, as its whole table would.
func (t *RouteTable) takeDeletions(g *group, r *Registration, fx *Effects) {
	if r.ID != masterID || r.change.deleted == "" {
		return
	}
	for name := range strings.SplitSeq(strings.Clone(r.change.deleted), routeext.TopicSeparator) {
		t.keyHolders.remove(name, r.Name, fx)
		if g.has(name) {
			t.dropWithStandby(name, r.Name, fx)
		}
	}
}

func (t *RouteTable) dropWithStandby(topic, broker string, fx *Effects) {
	t.dropQueue(topic, broker, fx)
	if standby := t.groups[broker+standbySuffix]; standby != nil && standby.has(topic) {
		t.dropQueue(topic, broker+standbySuffix, fx)
	}
}
