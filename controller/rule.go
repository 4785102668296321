package controller

import (
	"github.com/castor-mq/castor/internal/election"
)

// electionRule holds all that differs between the two ways in which a group gets a master.
//
// sealRule (seal.go) is the rule of package election. It needs replicas that stop following and
// report their logs, and so a group of format level 3. heartbeatRule (heartbeatrule.go) serves Java
// brokers, and old entries of the raft log.
//
// The level is replicated state and never falls. All controllers therefore apply an entry under the
// same rule, and a group changes its rule at most once, in Group.adoptRule.
//
// An unpublished group is a clone that a command may still change; see State.publish.
type electionRule interface {
	// elect applies an Elect that names a known group and its present epoch.
	elect(s *State, g *Group, c *Elect) Result
	// open records why an unpublished group is losing its master.
	open(g *Group, why Seal)
	// awaitsReports reports whether the group waits for a master that is chosen from reports.
	awaitsReports(g *Group) bool
	// register updates an unpublished group after a registration. old is the replica before it.
	register(g *Group, c *Register, old Replica)
	// confirmRule returns the rule by which the master confirms records.
	confirmRule(g *Group) election.Rule
	// alter returns the value of Group.Rule after a change of the set, and the members of the new set
	// that the controllers must hear themselves.
	alter(g *Group, c *AlterSyncStateSet) (next election.Rule, mustLive []int64)
	// canSwitch reports whether a planned switch away from the master loses nothing.
	canSwitch(g *Group) bool
	// check asserts the rule's invariants.
	check(g *Group)
}

func (g *Group) election() electionRule {
	if g.level() >= reportsLevel {
		return sealRule{}
	}
	return heartbeatRule{}
}

func (g *Group) awaitsReports() bool { return g.election().awaitsReports(g) }

func (g *Group) ruleInForce() election.Rule { return g.election().confirmRule(g) }
