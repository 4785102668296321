package replica

import "github.com/castor-mq/castor/internal/election"

// MinimumRule decides how many replicas must be in sync for a send to be acknowledged.
type MinimumRule struct {
	// Configured is minInSyncReplicas, or 0 if the key is unset.
	Configured int
	// PairRunsAlone lets a group of two replicas continue with one. It is false for a group
	// founded at format level 1, whose operators were promised two copies.
	PairRunsAlone bool
}

// For returns the minimum size of the SyncStateSet in role r.
func (m MinimumRule) For(r *Role) int {
	size := max(r.Replicas, len(r.SyncStateSet))
	switch {
	case m.Configured > 0:
		return m.Configured
	case r.Replicas == 0: // The size of the group is unknown, so assume the stricter case.
		return 2
	case size == 1, size == 2 && m.PairRunsAlone:
		return 1
	}
	return 2
}

// BelowMinimum reports whether this is a master whose SyncStateSet is too small, or covers too few
// zones, to confirm anything.
func (n *Node) BelowMinimum() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader != nil && !n.leader.Enough()
}

// applyRuleLocked gives the Leader the rule that the keys ask for.
func (n *Node) applyRuleLocked() {
	l := n.leader
	if n.cfg.Zones != nil {
		l.zones = n.cfg.Zones()
	}
	minimum := n.cfg.MinInSync(&n.role)
	copies := n.cfg.Copies()
	if !l.rule.IsZero() {
		l.want(election.Rule{
			MinInSync: int32(max(1, minimum, copies)), Copies: int32(copies), MinZones: int32(l.zones.Required),
			// With one copy, the master's disk is the only one that is promised.
			DiskMajority: copies != 1 && n.cfg.DiskMajority != nil && n.cfg.DiskMajority(),
		})
		n.epochStart.Store(n.epochs[len(n.epochs)-1].Start)
		return
	}
	// Controllers that elect by heartbeats know the rule from the registration.
	if n.cfg.RegisteredMinInSync != nil {
		minimum = max(minimum, n.cfg.RegisteredMinInSync())
	}
	zones := max(l.zones.Required, l.zones.Registered)
	if r := n.assigned.Load(); r != nil && r.Epoch > l.Epoch { // The registration was not made in this epoch.
		minimum = max(minimum, l.MinInSync)
		zones = max(zones, l.minZones)
	}
	l.MinInSync = minimum
	l.minZones = zones
	l.Copies = copies
}
