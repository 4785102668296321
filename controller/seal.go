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

// Seal describes the election of a group that has no master.
type Seal struct {
	// Former is the last master. Unfit means that it was dead or sick.
	Former int64 `json:",omitempty"`
	Unfit  bool  `json:",omitempty"`
	// Successor wins if its log is complete, and with AcceptLoss in any case.
	Successor  int64 `json:",omitempty"`
	AcceptLoss bool  `json:",omitempty"`

	Trigger Trigger `json:",omitempty"`
	Reason  string  `json:",omitempty"`
}

// sealRule is the electionRule of package election. An Elect only seals the group's epoch. The leader
// then collects the reports (ballot.go), and a promotion names the master of that epoch.
type sealRule struct{}

func (sealRule) open(g *Group, why Seal) { g.Seal = why }

func (sealRule) awaitsReports(g *Group) bool { return g.Master == noMaster }

// register has nothing to do, because a replica states in each report what it may have lost.
func (sealRule) register(*Group, *Register, Replica) {}

// canSwitch is true, because the successor proves its log in its report.
func (sealRule) canSwitch(*Group) bool { return true }

func (sealRule) confirmRule(g *Group) election.Rule { return g.Rule }

// alter lets present members stay unheard. The master hears them, and the controllers need not.
func (sealRule) alter(g *Group, c *AlterSyncStateSet) (election.Rule, []int64) {
	return cmp.Or(c.Rule, g.Rule), without(c.SyncStateSet, g.SyncStateSet)
}

// members returns the replicas of which all but Laggards hold every confirmed record.
func (g *Group) members() []int64 { return sorted(slices.Concat(g.SyncStateSet, g.Eligible)) }

// membership returns the record that the group's stores keep.
func (g *Group) membership() election.Membership {
	m := election.Membership{
		Group: g.ID, Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch, Master: g.Master,
		Members: map[int64]string{}, Rule: g.Rule, LossEpoch: g.LossEpoch,
	}
	for _, id := range g.members() {
		m.Members[id] = g.Replicas[id].Addr
	}
	m.Laggards = min(g.Laggards, len(m.Members))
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
	invariant.Check(g.Master == noMaster || g.ID != 0 && g.Rule.Valid(maxReplicas), "master without a rule: %+v", g)
	invariant.Check(g.Master == noMaster || g.Seal == Seal{}, "master of a sealed epoch: %+v", g)
	invariant.Check(len(g.members()) == len(g.SyncStateSet)+len(g.Eligible), "eligible and in the set: %+v", g)
	for _, id := range g.members() {
		r, registered := g.Replicas[id]
		invariant.Check(registered && !r.Learner, "member %d cannot be elected: %+v", id, g)
	}
}

func (sealRule) elect(s *State, g *Group, c *Elect) Result {
	e := &Election{Trigger: c.Trigger, Reason: c.Reason, OldMaster: g.Master}
	named := int64(noMaster)
	if c.Trigger == ByOperator {
		named = max(c.Broker, noMaster)
	}
	master, masterLives := c.Alive[g.Master]
	if masterLives && (named == noMaster || named == g.Master && !c.AcceptLoss) {
		return keepMaster(g, e)
	}
	e.Outcome = NoMaster
	if reason := c.objection(g, named); reason != "" {
		return Result{Group: g, Election: e, Err: electionFailed(reason)}
	}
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
	res := s.publish(g)
	res.Sealed = true
	if e.OldMaster != noMaster && !slices.ContainsFunc(g.members(), c.lives) {
		res.Election = e
	}
	return res
}

func (c *Elect) lives(id int64) bool {
	_, alive := c.Alive[id]
	return alive
}

// objection returns the reason why the epoch is not sealed in favour of a replica, or "".
func (c *Elect) objection(g *Group, named int64) string {
	var fault string
	switch {
	case max(g.MasterEpoch, c.KnownEpoch) >= maxMasterEpoch:
		return g.Name + " has used up its master epochs"
	case named == noMaster:
		return ""
	case !slices.Contains(g.electable(), named):
		fault = "is a learner or is not registered"
	case !c.lives(named):
		fault = "is not running"
	case !g.trusts(named) && g.ID != 0 && !c.AcceptLoss && (!c.Unclean || g.Master != noMaster):
		fault = "may lack acknowledged messages, so its election needs --acceptLoss"
	default:
		return ""
	}
	return fmt.Sprintf("replica %d %s; eligible are %s", named, fault, g.describe(g.members()))
}

func electionFailed(reason string) *code.Error {
	return code.New(code.ControllerElectMasterFailed, "Failed to elect a new master: %s", reason)
}

// promotion names the master of a sealed epoch. It takes effect only if the facts that the leader
// decided on still hold.
type promotion struct {
	Name            string
	Epoch, SetEpoch int32
	Seal            Seal
	Master          int64
	// Lives has the incarnation in which each member of the new SyncStateSet has reported a log that
	// holds every confirmed record.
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
		if !g.runs(id, life) || g.Replicas[id].Learner {
			return Result{Group: g}
		}
		set = append(set, id)
	}
	e := &Election{
		Trigger: cmp.Or(g.Seal.Trigger, ByBroker), Reason: cmp.Or(g.Seal.Reason, "there is no master"),
		Outcome: NewMaster, OldMaster: g.Seal.Former, Basis: c.Basis, Accepted: g.Seal.AcceptLoss,
	}
	g = g.clone()
	if g.ID == 0 {
		g.Rule = g.Replicas[c.Master].rule()
	}
	if g.ID == 0 || c.Basis == FromRest { // The other logs may end differently.
		g.SyncStateSet = nil
		g.Eligible = nil
		g.Laggards = 0
	}
	if c.Lossy {
		g.LossEpoch = g.MasterEpoch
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
	return g.ID != 0 && known.Group == g.ID && known.Compare(&own) > 0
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
