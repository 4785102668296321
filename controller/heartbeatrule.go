package controller

import (
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/remoting/code"
)

// heartbeatRule is the electionRule below format level 3. It elects in one step: Elect carries the
// ends of the logs from the leader's last heartbeats, and the state machine chooses among them.
// Old raft logs are replayed with this code, so its choices must never change.
//
// A heartbeat can be outdated, so its offset proves nothing. The rule rests on membership instead:
// a replica in SyncStateSet or Eligible holds every acknowledged record. A replica that leaves the
// set stays eligible (Kafka's ELR) only if the rest is below the minimum that the master has
// registered, because the master then confirms nothing without it. Java brokers register none.
//
// A replica that restarts with a torn log breaks that premise, so its registration removes it from
// both. If that happens to all of them, Doubtful remembers who they were, and the longest log among
// them wins.
type heartbeatRule struct{}

func (heartbeatRule) open(*Group, Seal) {}

func (heartbeatRule) awaitsReports(*Group) bool { return false }

func (heartbeatRule) check(*Group) {}

func (heartbeatRule) canSwitch(g *Group) bool { return !g.Replicas[g.Master].PartialAck }

func (heartbeatRule) confirmRule(g *Group) election.Rule {
	master := g.Replicas[g.Master]
	return election.Rule{MinInSync: master.MinInSync, MinZones: master.MinZones}
}

func (heartbeatRule) alter(g *Group, c *AlterSyncStateSet) (election.Rule, []int64) {
	return g.Rule, c.SyncStateSet
}

func (heartbeatRule) register(g *Group, c *Register, old Replica) {
	if c.ID == g.Master && c.MinInSync != old.MinInSync {
		// Under another minimum the master may have confirmed records without these replicas.
		g.Eligible = nil
		g.Doubtful = nil
	}
	if c.isTorn(old) {
		g.removeTorn(c.ID)
		g.SyncStateSetEpoch++ // A master that knows the former process may have proposed a set with it.
	}
}

// isTorn reports whether a new process of a replica may lack records that the replica has
// acknowledged. Either it says so, or it counts as many starts as the process before it, which
// shows that its disk is an old copy.
func (c *Register) isTorn(r Replica) bool {
	if c.Incarnation == r.Incarnation {
		return false
	}
	onOldDisk := r.Incarnation != 0 && Starts(c.Incarnation) == Starts(r.Incarnation)
	return c.Torn || onOldDisk
}

// removeTorn takes a replica that may lack acknowledged records out of the members. The last member
// stays. It is then no better than those that were removed before it, so they become eligible too.
func (g *Group) removeTorn(id int64) {
	if !g.trusts(id) {
		return
	}
	g.release(id)
	if removed := !g.trusts(id); removed {
		if !g.confirms(g.SyncStateSet) {
			g.Doubtful = sorted(append(g.Doubtful, id))
		}
	} else if len(g.Doubtful) > 0 {
		g.Eligible = sorted(append(g.Doubtful, id))
		g.Doubtful = nil
		if len(g.SyncStateSet) > 0 {
			g.SyncStateSet = nil
			g.SyncStateSetEpoch++
		}
	}
}

func (heartbeatRule) elect(s *State, g *Group, c *Elect) Result {
	e := &Election{Trigger: c.Trigger, Reason: c.Reason, OldMaster: g.Master}
	winner, basis := c.choose(g)
	if invariant.Enabled && winner != noMaster {
		invariant.Check(g.trusts(winner) || g.MasterEpoch == 0 || c.Unclean, "%d is no member: %+v", winner, g)
	}
	epoch := max(g.MasterEpoch, c.KnownEpoch)
	switch {
	case winner != noMaster && winner == g.Master:
		return keepMaster(g, e)
	case winner != noMaster && epoch < maxMasterEpoch:
		e.Outcome = NewMaster
		e.Basis = basis
		e.Accepted = c.Trigger == ByOperator && c.Unclean
		g = c.promote(g.clone(), winner, basis, epoch+1)
		s.groups[g.Name] = g
		return Result{Group: g, Election: e}
	}
	e.Outcome = NoMaster
	if c.Trigger != ByController || g.Master == noMaster {
		return Result{Group: g, Election: e, Err: c.failure(g)}
	}
	g = g.clone()
	g.dismiss()
	s.groups[g.Name] = g
	return Result{Group: g, Election: e, Err: code.New(code.ControllerMasterNotAvailable,
		"Old master has down and failed to elect a new broker master")}
}

// failure is the refusal of an election below level 3. Java's brokers get Java's words.
func (c *Elect) failure(g *Group) *code.Error {
	if !g.inherits() {
		return code.New(code.ControllerElectMasterFailed, "Failed to elect a new master")
	}
	return electionFailed("eligible are " + g.describe(g.members()) + "; " + askTheStatus)
}

// promote makes winner the master. Members that are alive and healthy stay in the set, if the
// winner was a member and has registered with inheritsSyncStateSet.
//
// A Java master has not, so it starts with a set of one, and is the only electable replica until
// the others rejoin. With a larger set it would skip the truncation of an incomplete last record,
// and append after it (AutoSwitchHAService.truncateInvalidMsg in 5.5.0).
func (c *Elect) promote(g *Group, winner int64, basis Basis, epoch int32) *Group {
	set := []int64{winner}
	wasMember := basis == InSync || basis == FromELR
	if g.Replicas[winner].Inherits && wasMember {
		for _, id := range g.SyncStateSet {
			if v, alive := c.Alive[id]; alive && !v.Sick {
				set = append(set, id)
			}
		}
	}
	g.Master = winner
	g.MasterEpoch = epoch
	g.setSyncStateSet(sorted(set))
	if basis == FromRest || basis == First {
		// The logs of these replicas may differ from the new master's.
		g.Eligible = nil
		g.Doubtful = nil
	}
	return g
}

// tier holds replicas that may become master for the same reason.
type tier struct {
	ids   []int64
	basis Basis
}

// choose returns the present master if it is alive and no other is named. Otherwise it returns the
// best replica of the first tier in which one is alive: the SyncStateSet, the eligible replicas,
// and with Unclean all others. A named replica wins if it is a live member, or with Unclean if no
// member is alive; nobody wins in its place. Any live replica but a learner may be the first
// master of a group. Java: DefaultElectPolicy.
func (c *Elect) choose(g *Group) (winner int64, basis Basis) {
	named := int64(noMaster)
	if c.Trigger == ByOperator {
		named = c.Broker
	}
	if g.MasterEpoch == 0 {
		return c.best(g.electable(), named), First
	}
	tiers := []tier{{g.SyncStateSet, InSync}, {g.Eligible, FromELR}}
	for _, t := range tiers {
		if named != noMaster && c.best(t.ids, named) != noMaster {
			return named, t.basis
		}
	}
	if c.Unclean {
		tiers = append(tiers, tier{g.electable(), FromRest})
	}
	for _, t := range tiers {
		if c.best(t.ids, noMaster) == noMaster {
			continue
		}
		if _, alive := c.Alive[g.Master]; alive && named == noMaster && slices.Contains(t.ids, g.Master) {
			return g.Master, t.basis
		}
		if named == noMaster {
			t.ids = c.shortlist(g, t.ids)
		}
		return c.best(t.ids, named), t.basis
	}
	return noMaster, ""
}
