package kubecmd

import "github.com/castor-mq/castor/app/admin/status"

// cut is the effect of keeping the first pods of a group. Of the replicas that do not name their
// pods, it assumes that the most valuable ones go.
type cut struct {
	surplus     bool    // The group has ids beyond those pods.
	takesActive bool    // One of these may run, or be in the SyncStateSet.
	fit, zones  int64   // The replicas that stay and are in sync, and their zones.
	leaving     []int64 // The ids that are known to go.
}

func cutGroup(g status.GroupStatus, keep int) (c cut) {
	var others, fitUnnamed, activeUnnamed int
	zones := map[string]bool{}
	for _, r := range g.Replicas {
		inSync := r.InSync != nil && *r.InSync
		isActive := answers(r) || inSync
		ordinal, isNamed := r.Pod.Ordinal()
		switch {
		case r.Stale:
			continue
		case isNamed && ordinal >= keep:
			c.leaving = append(c.leaving, r.ID)
			c.takesActive = c.takesActive || isActive
			continue
		case !isActive && !hasMaster(g): // It may be left over, and must not prevent a repair.
			continue
		}
		others++
		if isActive && !isNamed {
			activeUnnamed++
		}
		if inSync && answers(r) && r.Unhealthy == "" {
			c.fit++
			zones[r.Zone] = true
			if !isNamed {
				fitUnnamed++
			}
		}
	}
	excess := max(0, others-keep)
	c.surplus = len(c.leaving)+excess > 0
	c.takesActive = c.takesActive || min(excess, activeUnnamed) > 0
	c.fit -= int64(min(excess, fitUnnamed))
	c.zones = int64(max(1, len(zones)-min(excess, fitUnnamed)))
	return c
}

// ackRule is what a group needs to acknowledge a send.
type ackRule struct {
	replicas, zones int64
	partial         bool // A member of the SyncStateSet may lack an acknowledged message.
}

// ruleOf returns the rule that the master states. Without one, it is the weakest.
func ruleOf(g status.GroupStatus) ackRule {
	for _, r := range g.Replicas {
		if r.Master && answers(r) {
			inForce := func(key string) int64 { return max(1, r.State.Table.Int(key).Or(r.State.Config.Int(key).V)) }
			return ackRule{inForce(minReplicasKey), inForce(minZonesKey), r.State.Config[allAckKey] == "false"}
		}
	}
	return ackRule{replicas: 1, zones: 1}
}

// judgeReplicas refuses fewer replicas unless those that stay have every message and can take more.
func (v *verdict) judgeReplicas(g status.GroupStatus, keep int) {
	c := cutGroup(g, keep)
	if !c.surplus {
		return
	}
	rule := ruleOf(g)
	if rule.replicas > int64(keep) {
		v.refuse("%s needs %d replicas in sync, so with %d every send would fail. To accept fewer copies, first run:",
			g.Name, rule.replicas, keep).run(v.setCommand(g.Name, minReplicasKey, keep))
	}
	if c.takesActive && rule.partial {
		v.refuse("the remaining replicas of %s may lack acknowledged messages. Make sends wait for all first:", g.Name).
			run(v.setCommand(g.Name, allAckKey, true))
	}
	clean := func(id int64) string { return v.castor("admin cleanBrokerMetadata -bn %s -b %v --yes", g.Name, id) }
	switch need := min(rule.replicas, int64(keep)); {
	case !c.takesActive:
	case c.fit < need:
		v.refuse("of the pods that %s keeps, %d must be in sync, and %d are known to be. Wait for them. "+
			"This command also says how to remove a replica that is gone for good:", g.Name, need, c.fit).
			run(v.waitCommand())
	case c.zones < rule.zones:
		v.refuse("%s needs %d zones in sync, and may keep only %d. To accept fewer zones, first run:",
			g.Name, rule.zones, c.zones).run(v.setCommand(g.Name, minZonesKey, c.zones))
	}
	f := v.note("%s counts removed pods as absent replicas. When they have stopped, remove their ids:", g.Name)
	for _, id := range c.leaving {
		f.run(clean(id))
	}
	if len(c.leaving) == 0 {
		f.run(v.castor("status # It prints the commands."))
	}
}
