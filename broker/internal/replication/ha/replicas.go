package ha

import (
	"context"
	"errors"
	"maps"
	"slices"
)

var errSlaveAway = errors.New("cannot compare the replicas' settings: a slave is not registered with the name servers")

// OtherReplicas returns the addresses of all other replicas of a master's group, or fails if it
// knows of one whose address it lacks.
func OtherReplicas(ctx context.Context, mode Mode) ([]string, error) {
	if c, ok := mode.(*Controlled); ok {
		return c.Peers(ctx)
	}
	m, ok := mode.(*Master)
	if !ok || !m.Replicated() {
		return nil, nil
	}
	listed, err := m.members(ctx)
	if err != nil {
		return nil, err
	}
	delete(listed, 0)
	// Nothing records the slaves that are down, but a master with a replication port expects one.
	if len(listed) < max(1, len(m.node.Status().Acked), int(m.cfg.Conf().TotalReplicas)-1) {
		return nil, errSlaveAway
	}
	return slices.Collect(maps.Values(listed)), nil
}
