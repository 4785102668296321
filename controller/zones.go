package controller

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Ext fields of a registration. They carry a Placement.
const (
	fieldZone       = "zone"
	fieldMinZones   = "minInSyncZones"
	fieldPartialAck = "partialAck"
)

// Ext fields of the answer to GET_REPLICA_INFO.
const (
	fieldZones     = "zones"     // Zones by replica id, as JSON.
	fieldRevived   = "revived"   // Present while Group.Revived is true.
	fieldPreferred = "preferred" // An in-sync replica with a better priority than the master's.
)

// Placement is a replica's zone and the rule that it applies as master. It needs format level 2.
type Placement struct {
	Zone string `json:",omitempty"` // In lower case.
	// MinZones is the number of zones below which the replica confirms nothing; 0 for no rule.
	MinZones int32 `json:",omitempty"`
	// PartialAck means that the replica does not wait for the whole SyncStateSet.
	PartialAck bool `json:",omitempty"`
}

func readPlacement(r *remoting.Request) (p Placement, err error) {
	zone, ok := r.Ext(fieldZone)
	if !ok {
		return p, nil
	}
	if text, ok := r.Ext(fieldMinZones); ok {
		n, err := strconv.ParseUint(text, 10, 8)
		if err != nil {
			return p, code.New(code.InvalidParameter, "field %s: %.255q is not from 0 to 255", fieldMinZones, text)
		}
		p.MinZones = int32(n)
	}
	p.Zone = strings.ToLower(strings.Clone(zone))
	_, p.PartialAck = r.Ext(fieldPartialAck)
	return p, checkName(fieldZone, zone)
}

// place returns the placement to record for a registration. A replica keeps its first zone, because
// a master with an outdated table of zones would count its copy for the wrong one.
func (c *Register) place(old Placement) (Placement, *code.Error) {
	next := c.Placement
	next.Zone = cmp.Or(next.Zone, old.Zone)
	if old.Zone != "" && next.Zone != old.Zone {
		return old, code.New(code.ControllerInvalidRequest,
			"broker %d of %s is registered in zone %q: to change brokerZone, stop it and run cleanBrokerMetadata",
			c.ID, c.Name, old.Zone)
	}
	return next, nil
}

// countZones returns the number of zones in which the replicas run.
func (g *Group) countZones(ids []int64) int {
	zones := map[string]bool{}
	for _, id := range ids {
		if zone := g.Replicas[id].Zone; zone != "" {
			zones[zone] = true
		}
	}
	return len(zones)
}

// spansZones reports whether a set covers enough zones for the given master to confirm records.
func (g *Group) spansZones(master int64, set []int64) bool {
	return g.spans(set, g.Replicas[master].MinZones)
}

func (g *Group) spans(set []int64, zones int32) bool {
	return g.Revived || g.countZones(set) >= int(zones)
}

// shortlist narrows the successors of a master with a zone to those with the best priority, and then
// to those in its zone. It applies only to healthy members of the SyncStateSet that hold every
// acknowledged record. Among other candidates the longest log must win.
func (c *Elect) shortlist(g *Group, ids []int64) []int64 {
	master := g.Replicas[g.Master]
	if master.Zone == "" || master.PartialAck {
		return ids
	}
	fit := slices.DeleteFunc(slices.Clone(ids), func(id int64) bool {
		v, alive := c.Alive[id]
		return !alive || v.Sick || !slices.Contains(g.SyncStateSet, id)
	})
	if len(fit) == 0 {
		return ids
	}
	distance := func(id int64) int {
		if g.Replicas[id].Zone == master.Zone {
			return 0
		}
		return 1
	}
	return minima(fit, func(a, b int64) int {
		return cmp.Or(cmp.Compare(c.Alive[a].Priority, c.Alive[b].Priority), distance(a)-distance(b))
	})
}

// minima returns the ids that tie for the minimum. There must be at least one id.
func minima(ids []int64, compare func(a, b int64) int) []int64 {
	least := slices.MinFunc(ids, compare)
	return slices.DeleteFunc(slices.Clone(ids), func(id int64) bool { return compare(id, least) != 0 })
}

// preferred returns the healthy member of the SyncStateSet with the best priority. It returns the
// master on a tie, and also if a planned switch away from the master is not possible.
func (g *Group) preferred(alive map[int64]Vitals) int64 {
	best := g.Master
	if v, ok := alive[best]; !ok || v.Sick || !g.election().canSwitch(g) {
		return best
	}
	for _, id := range g.SyncStateSet {
		if v, ok := alive[id]; ok && !v.Sick && v.Priority < alive[best].Priority {
			best = id
		}
	}
	return best
}

// withZones adds the zones and the preferred master to the fields of GET_REPLICA_INFO. It withholds
// them while the group has one of Apache's brokers, which would ignore the rule as master.
func (s *Server) withZones(g *Group, fields []string) []string {
	if g.level() < format.Level2 {
		return fields
	}
	zones := map[int64]string{}
	for id, r := range g.Replicas {
		if r.Zone != "" {
			zones[id] = r.Zone
		}
	}
	if len(zones) > 0 {
		text, _ := json.Marshal(zones) // A map of strings always encodes.
		fields = append(fields, fieldZones, string(text))
	}
	if g.Revived {
		fields = append(fields, fieldRevived, "true")
	}
	if id := g.preferred(s.liveVitals(g)); id != g.Master {
		fields = append(fields, fieldPreferred, strconv.FormatInt(id, 10))
	}
	return fields
}

// liveVitals returns the vitals of the group's live replicas.
func (s *Server) liveVitals(g *Group) map[int64]Vitals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Ballot(g, s.table, s.clock.Now()).Alive
}
