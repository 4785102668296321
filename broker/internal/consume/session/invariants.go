package session

import "github.com/castor-mq/castor/internal/base/invariant"

// checkInvariantsLocked asserts what the fields of Group state. It visits every member, so it runs
// with the periodic notes and not with each heartbeat.
func (g *Group) checkInvariantsLocked() {
	connected := map[uint64]int{}
	for _, m := range g.members {
		if m.subscriptions != nil {
			connected[m.classKey]++
			invariant.Check(g.classes[m.classKey] != nil, "a member of %s has no class", g.name)
		}
	}
	for key, c := range g.classes {
		want := connected[key]
		if c.awaited() {
			want++
		}
		invariant.Check(c.members == want && want > 0,
			"a class of %s counts %d members and has %d", g.name, c.members, want)
	}
	if ids := g.ids.Load(); ids != nil {
		invariant.Check(len(*ids) == len(g.members),
			"the cached list of %s has %d ids for %d members", g.name, len(*ids), len(g.members))
	}
}
