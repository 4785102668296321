package controller

import (
	"maps"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// At format level 3 a broker id belongs to one store. A broker with another store needs another id,
// and replaces the replica that was registered at its address. Otherwise an emptied store would
// count as the member that had acknowledged records under that id. See package member.

// maxReclaimedID bounds the ids that brokers may bring to controllers that have lost their data.
const maxReclaimedID = 1 << 31

// level returns the highest format level that the replica can take part in. Level 3 needs the id of
// its store, which a quorum of a lower level does not record.
func (r Replica) level() format.Level {
	if r.Incarnation != 0 && r.Store == 0 {
		return min(r.Level, format.Level2)
	}
	return r.Level
}

// size returns the number of replicas, from which a master derives its default minimum. A broker
// that has been given an id in order to replace a replica does not add to it.
func (g *Group) size() int {
	ids := g.electable()
	if g.level() < reportsLevel {
		return len(ids)
	}
	addrs := map[string]bool{}
	for _, id := range ids {
		addrs[g.Replicas[id].Addr] = true
	}
	return len(addrs)
}

// checkStore refuses a registration under the id of another store.
func (g *Group) checkStore(c *Register) *code.Error {
	if known := g.Replicas[c.ID].Store; g.level() < reportsLevel || known == 0 || known == c.Store {
		return nil
	}
	return code.New(code.ControllerBrokerIDInvalid, "broker id %d of %s belongs to another store", c.ID, c.Name)
}

// predecessors returns the other replicas that are registered at the address of a registration.
func (g *Group) predecessors(c *Register) (ids []int64) {
	for id, r := range g.Replicas {
		if g.level() >= reportsLevel && id != c.ID && r.Addr == c.Addr && !r.Replaced {
			ids = append(ids, id)
		}
	}
	return sorted(ids)
}

// replace marks the predecessors of a registration. A replaced member stays a member, so that the
// group can use its store if that returns before anything is confirmed without it.
func (g *Group) replace(c *Register) {
	for _, id := range g.predecessors(c) {
		r := g.Replicas[id]
		r.Replaced = true
		g.Replicas[id] = r
		if id == g.Master {
			g.dismiss()
		}
	}
}

// dropReplaced removes the replaced replicas that are no longer members.
func (g *Group) dropReplaced() {
	maps.DeleteFunc(g.Replicas, func(id int64, r Replica) bool { return r.Replaced && !g.trusts(id) })
}
