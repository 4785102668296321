package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
)

// A revival turns a controller that has lost its quorum into a new quorum of one, and restricts each
// group to the replicas of one zone. This file computes the new state, revive.go installs it, and
// fence.go stops the other site. A revival without a zone fences no replica. It drops the groups'
// epochs and sets instead, and the controller learns them from the stores again.

// revival is the plan for reviving a zone.
type revival struct {
	zone   string
	state  *State
	report []string // One line for each group.
	risks  []string // The reasons why acknowledged messages may be lost.
}

// planRevival returns the state with which self, a member of the given cluster, continues alone. It
// does not modify old.
func planRevival(
	old *State, cluster uint64, self Member, zone string, alive func(*Group) map[int64]Vitals,
) (*revival, error) {
	p := &revival{zone: zone, state: NewState()}
	q := &p.state.quorum
	id := raftID(self.ID)
	q.Level = old.quorum.Level
	q.Members[id] = self
	q.Joined[id] = true
	q.Fenced = slices.Clone(old.quorum.Fenced)
	for _, m := range byID(slices.Collect(maps.Values(old.quorum.Members))) {
		if m.ID != self.ID {
			q.Fenced = append(q.Fenced, FencedMember{m, cluster})
		}
	}
	for _, name := range old.Names() {
		if zone == "" {
			p.relearnGroup(old.Group(name))
		} else if err := p.addGroup(old.Group(name).clone(), alive(old.Group(name))); err != nil {
			return nil, err
		}
	}
	if len(p.state.groups) == 0 && zone != "" {
		return nil, fmt.Errorf("no electable replica has registered with brokerZone %q; "+
			"without zones, use mqadmin reviveQuorum", zone)
	}
	return p, nil
}

// relearnGroup drops a record that may be stale. The replicas restore it, and keep their roles
// until then.
func (p *revival) relearnGroup(g *Group) {
	if g.level() >= reportsLevel {
		p.state.groups[g.Name] = g.withoutHistory()
	}
	p.report = append(p.report, g.Name+": elects a master when its replicas have reported")
}

// addGroup leaves g without a master and with the zone's best replicas eligible.
func (p *revival) addGroup(g *Group, alive map[int64]Vitals) error {
	local := slices.DeleteFunc(g.electable(), func(id int64) bool { return g.Replicas[id].Zone != p.zone })
	next := election.Generation(g.MasterEpoch) + 1
	switch {
	case len(local) == 0: // Its record may be stale, so it is rebuilt from the brokers' logs.
		p.risks = append(p.risks, g.Name+" has no electable replica in the zone")
		p.report = append(p.report, g.Name+": removed until its brokers register again")
		return nil
	case g.level() < format.Level2:
		return fmt.Errorf("%s has brokers of Apache RocketMQ, which cannot be kept from acting as a second master",
			g.Name)
	case next > election.Generation(maxMasterEpoch):
		return fmt.Errorf("broker group %s has used up its master epochs", g.Name)
	}
	p.assess(g, local, alive)
	g.Eligible = g.revivalCandidates(local, alive)
	g.Doubtful = nil
	var fenced []int64
	for id, r := range g.Replicas {
		_, heard := alive[id]
		isLiveLearner := r.Learner && heard
		if r.Zone != p.zone && !isLiveLearner {
			fenced = append(fenced, id)
			delete(g.Replicas, id)
		}
	}
	g.Fenced = sorted(slices.Concat(g.Fenced, fenced))
	g.Revived = true
	g.Master = noMaster
	g.MasterEpoch = next * election.EpochsPerGeneration
	g.SyncStateSet = nil
	g.SyncStateSetEpoch++
	g.Laggards = 0
	g.Unsynced = 0
	g.election().open(g, Seal{Trigger: ByOperator, Reason: "zone " + p.zone + " was revived"})
	g.dropReplaced()
	p.state.groups[g.Name] = g
	p.report = append(p.report,
		fmt.Sprintf("%s: electing one of replicas %v, fencing replicas %v", g.Name, g.Eligible, sorted(fenced)))
	return nil
}

// assess records why the zone's longest log might lack acknowledged messages. The SyncStateSet
// proves nothing, because the former quorum may have changed it without this controller.
func (p *revival) assess(g *Group, local []int64, alive map[int64]Vitals) {
	zones := max(2, g.countZones(g.electable()))
	for _, id := range g.electable() {
		_, heard := alive[id]
		mayConfirmWithoutZone := g.Revived || int(g.Replicas[id].MinZones) < zones
		var risk string
		switch isLocal := slices.Contains(local, id); {
		case isLocal && !heard:
			risk = "sends no heartbeats and may have the longest log"
		case !isLocal && heard:
			risk = "is still running in another zone"
		case !isLocal && mayConfirmWithoutZone:
			risk = "may have acknowledged messages without this zone (minInSyncZones)"
		default:
			continue
		}
		p.risks = append(p.risks, fmt.Sprintf("replica %d of %s %s", id, g.Name, risk))
	}
}

// revivalCandidates returns the live replicas with the longest log, or all if none is live. Of those
// it prefers the ones that were last known to be in sync.
func (g *Group) revivalCandidates(local []int64, alive map[int64]Vitals) []int64 {
	vitals := func(id int64) Vitals {
		if v, ok := alive[id]; ok {
			return v
		}
		return unheard
	}
	longest := minima(local, func(a, b int64) int {
		v := vitals(a)
		w := vitals(b)
		return cmp.Or(cmp.Compare(w.Epoch, v.Epoch), cmp.Compare(w.MaxOffset, v.MaxOffset))
	})
	if !slices.ContainsFunc(longest, g.trusts) {
		return longest
	}
	return slices.DeleteFunc(longest, func(id int64) bool { return !g.trusts(id) })
}
