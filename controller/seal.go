package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// This file holds the replicated commands of an election at format level 3.

// Seal describes the open election of a group that has no master. To seal an epoch is to raise
// MasterEpoch without naming a master, which makes the replicas stop following the former one.
type Seal struct {
	// Former is the last master. Unfit means that it was dead or sick.
	Former int64 `json:",omitempty"`
	Unfit  bool  `json:",omitempty"`
	// Successor is the replica that an operator or a planned switch has named. It wins if the rule
	// finds it complete. With AcceptLoss it wins even if it lacks confirmed records, but not while
	// it is partial, suspended or leaving (election.Report).
	Successor  int64 `json:",omitempty"`
	AcceptLoss bool  `json:",omitempty"`

	Trigger Trigger `json:",omitempty"`
	Reason  string  `json:",omitempty"`
}

// sealRule is the electionRule of package election. An Elect only seals the group's epoch. The
// leader then collects the reports (ballot.go), and a promotion names the master of that epoch.
type sealRule struct{}

func (sealRule) open(g *Group, why Seal) { g.Seal = why }

func (sealRule) awaitsReports(g *Group) bool { return g.Master == noMaster }

// register has nothing to do, because a replica states in each report what it may have lost.
func (sealRule) register(*Group, *Register, Replica) {}

// canSwitch is true, because the successor proves its log in its report.
func (sealRule) canSwitch(*Group) bool { return true }

func (sealRule) confirmRule(g *Group) election.Rule { return g.Rule }

// alter requires heartbeats only from the replicas that enter the set. One that stays may be cut
// off from the controllers, and still acknowledge the master's records.
func (sealRule) alter(g *Group, c *AlterSyncStateSet) (election.Rule, []int64) {
	return cmp.Or(c.Rule, g.Rule), without(c.SyncStateSet, g.SyncStateSet)
}

// hasHistory reports whether the controllers know who has been master and in sync in a group at
// level 3. They do not before its first election, nor after they have lost or dropped its record.
func (g *Group) hasHistory() bool { return g.ID != 0 }

// members returns the SyncStateSet and the eligible replicas, for which Group.trusts is true. All
// but Laggards of them hold each confirmed record, unless they have lost it in a restart.
func (g *Group) members() []int64 { return sorted(slices.Concat(g.SyncStateSet, g.Eligible)) }

// membership returns the record that the group's stores keep.
func (g *Group) membership() election.Membership {
	m := election.Membership{
		Group: g.ID, Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch, Master: g.Master,
		Members: map[int64]string{}, Rule: g.Rule, LossEpoch: g.LossEpoch, UncleanEpoch: g.UncleanEpoch,
	}
	for _, id := range g.members() {
		m.Members[id] = g.Replicas[id].Addr
	}
	m.Laggards = min(g.Laggards, len(m.Members))
	m.Unsynced = min(g.Unsynced, len(m.Members))
	return m
}

// rule returns the rule that the replica's keys ask for.
func (r Replica) rule() election.Rule {
	return election.Rule{MinInSync: max(1, r.MinInSync, r.Copies), Copies: r.Copies, MinZones: r.MinZones}
}

// adoptRule gives an id and a rule to a group that has just reached level 3. They come from its
// master, which has been using that rule.
func (g *Group) adoptRule() {
	g.Doubtful = nil
	members := g.members()
	if len(members) == 0 {
		return
	}
	source := g.Replicas[cmp.Or(g.Master, members[0])]
	g.ID = cmp.Or(source.Group, source.Store)
	g.Rule = source.rule()
	g.Laggards = g.Rule.Laggards(len(members))
	g.SyncStateSetEpoch++ // A proposal that was made without the rule must fail.
}

func (sealRule) check(g *Group) {
	invariant.Check(g.Master == noMaster || slices.Contains(g.SyncStateSet, g.Master), "master outside the set: %+v", g)
	hasRule := g.hasHistory() && g.Rule.Valid(maxReplicas)
	invariant.Check(g.Master == noMaster || hasRule, "master without a rule: %+v", g)
	invariant.Check(g.Master == noMaster || g.Seal == Seal{}, "master of a sealed epoch: %+v", g)
	invariant.Check(len(g.members()) == len(g.SyncStateSet)+len(g.Eligible), "eligible and in the set: %+v", g)
	for _, id := range g.members() {
		r, registered := g.Replicas[id]
		invariant.Check(registered && !r.Learner, "member %d cannot be elected: %+v", id, g)
	}
}

// elect deposes the master, if it is dead or a successor is named, and seals the next epoch. In a
// group without a master it only records the successor, or raises the sealed epoch further.
func (sealRule) elect(s *State, g *Group, c *Elect) Result {
	e := &Election{Trigger: c.Trigger, Reason: c.Reason, OldMaster: g.Master}
	named := int64(noMaster)
	if c.Trigger == ByOperator {
		named = max(c.Broker, noMaster)
	}
	master, masterLives := c.Alive[g.Master]
	onlyNamesMaster := named == g.Master && !c.AcceptLoss
	asksForNoChange := named == noMaster || onlyNamesMaster
	if masterLives && asksForNoChange {
		return keepMaster(g, e)
	}
	e.Outcome = NoMaster
	if reason := c.refusalReason(g, named); reason != "" {
		return Result{Group: g, Election: e, Err: electionFailed(reason)}
	}
	oldEpoch := g.MasterEpoch
	g = g.clone()
	if g.Master != noMaster {
		g.dismiss()
		g.Seal = Seal{Former: e.OldMaster, Unfit: !masterLives || master.Sick, Trigger: c.Trigger, Reason: c.Reason}
	}
	if named != noMaster {
		g.Seal.Successor = named
		g.Seal.AcceptLoss = c.AcceptLoss
		g.Seal.Trigger = c.Trigger
		g.Seal.Reason = c.Reason
	}
	g.MasterEpoch = max(g.MasterEpoch, c.KnownEpoch+1)
	if invariant.Enabled {
		// A promotion would otherwise give the deposed master's epoch to a second master.
		invariant.Check(e.OldMaster == noMaster || g.MasterEpoch > oldEpoch, "deposed within its epoch: %+v", g)
	}
	res := s.publish(g)
	res.Sealed = true
	// The promotion reports the outcome. Without a live member none will follow soon, so the loss
	// of the master is reported now.
	if e.OldMaster != noMaster && !slices.ContainsFunc(g.members(), c.isAlive) {
		res.Election = e
	}
	return res
}

func (c *Elect) isAlive(id int64) bool {
	_, alive := c.Alive[id]
	return alive
}

// allowsOutsider reports whether a replica that is not a member may be named as the successor.
// enableElectUncleanMaster allows that only in a group without a master.
func (c *Elect) allowsOutsider(g *Group) bool {
	uncleanApplies := c.Unclean && g.Master == noMaster
	return c.AcceptLoss || uncleanApplies
}

// refusalReason returns the reason why the epoch is not sealed for the named successor, or "".
func (c *Elect) refusalReason(g *Group, named int64) string {
	var fault string
	switch {
	case max(g.MasterEpoch, c.KnownEpoch) >= maxMasterEpoch:
		return g.Name + " has used up its master epochs"
	case named == noMaster:
		return ""
	case !slices.Contains(g.electable(), named):
		fault = "is a learner or is not registered"
	case !c.isAlive(named):
		fault = "is not running"
	case !g.trusts(named) && g.hasHistory() && !c.allowsOutsider(g):
		return fmt.Sprintf("replica %d may lack acknowledged messages; eligible are %s; %s",
			named, g.describe(g.members()), askTheStatus)
	default:
		return ""
	}
	return fmt.Sprintf("replica %d %s; eligible are %s", named, fault, g.describe(g.members()))
}

func electionFailed(reason string) *code.Error {
	return code.New(code.ControllerElectMasterFailed, "Failed to elect a new master: %s", reason)
}

// promotion names the master of a sealed epoch. Other entries may be committed between the leader's
// decision and this one. So it has no effect unless both epochs and the seal are as the leader saw
// them, and no member of the new SyncStateSet has restarted, been replaced or become a learner.
type promotion struct {
	Name            string
	Epoch, SetEpoch int32
	Seal            Seal
	Master          int64
	// Lives is the new SyncStateSet, with the incarnation in which each member has reported.
	Lives map[int64]int64
	Basis Basis
	Lossy bool   `json:",omitempty"` // See Group.LossEpoch.
	Group uint64 `json:",omitempty"` // The id of the group that the master's store belongs to, or 0.
	// Level is the result of tally.firstLevel. It needs a quorum of level 4.
	Level format.Level `json:",omitempty"`
}

func (c *promotion) apply(s *State) Result {
	g := s.groups[c.Name]
	if g == nil || !g.awaitsReports() ||
		g.MasterEpoch != c.Epoch || g.SyncStateSetEpoch != c.SetEpoch || g.Seal != c.Seal {
		return Result{Group: g}
	}
	var set []int64
	for id, life := range c.Lives {
		if !g.isCurrentProcess(id, life) || g.Replicas[id].Learner {
			return Result{Group: g}
		}
		set = append(set, id)
	}
	e := &Election{
		Trigger: cmp.Or(g.Seal.Trigger, ByBroker), Reason: cmp.Or(g.Seal.Reason, "there is no master"),
		Outcome: NewMaster, OldMaster: g.Seal.Former, Basis: c.Basis, Accepted: g.Seal.AcceptLoss,
	}
	g = g.clone()
	if !g.hasHistory() {
		g.Rule = g.Replicas[c.Master].rule()
	}
	if !g.hasHistory() || c.Basis == FromRest {
		// The logs of the former members may differ from the new master's, so none stays eligible.
		g.SyncStateSet = nil
		g.Eligible = nil
		g.Laggards = 0
		g.Unsynced = 0
	}
	if c.Lossy {
		g.LossEpoch = g.MasterEpoch
	}
	if e.Basis.unclean() && !e.Accepted {
		g.UncleanEpoch = g.MasterEpoch
	}
	g.ID = cmp.Or(c.Group, g.ID, g.Replicas[c.Master].Store)
	g.Master = c.Master
	g.Seal = Seal{}
	g.setSyncStateSet(sorted(set))
	g.raiseLevel(min(s.quorum.level(), c.Level))
	res := s.publish(g)
	res.Election = e
	return res
}

// forget drops the record of a group for which a store has kept a newer membership. That happens
// when the controllers run on old copies of their disks.
type forget struct {
	Name  string
	Known election.Membership
}

// outdatedBy reports whether the controllers have lost a decision that a store knows of.
func (g *Group) outdatedBy(known *election.Membership) bool {
	own := election.Membership{Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch}
	return g.hasHistory() && known.Group == g.ID && known.Compare(&own) > 0
}

func (c *forget) apply(s *State) Result {
	if g := s.groups[c.Name]; g != nil && g.outdatedBy(&c.Known) {
		return s.publish(g.withoutHistory())
	}
	return Result{}
}

// withoutHistory returns the group with its replicas only, so that election.Found applies to it.
func (g *Group) withoutHistory() *Group {
	return (&Group{
		Cluster: g.Cluster, Name: g.Name, NextID: g.NextID, Replicas: g.Replicas,
		Level: g.Level, FoundedLevel: g.FoundedLevel, Fenced: g.Fenced,
	}).clone()
}
