package ha

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// reclaimAfter is how long the preferred leader must be in sync before it asks for a switch.
	reclaimAfter = 3 * time.Second
	// reclaimInterval keeps a member that fails as master from causing a series of switches.
	reclaimInterval = 30 * time.Second
)

// reclaimMastership makes the member that preferredLeaderId names master, by planned switches.
func (c *Controlled) reclaimMastership(ctx context.Context) error {
	if !c.cfg.Conf().IsPreferredLeader() {
		return nil
	}
	ineligible := c.cfg.Clock.Now()
	asked := time.Time{}
	for now := range lifecycle.Ticks(ctx, c.cfg.Clock, reclaimAfter/6, nil) {
		id := c.member.ID()
		r := c.Assigned()
		unfit := c.CheckHealth() != nil || c.cfg.Time.outvoted()
		if r.Master == id || !slices.Contains(r.SyncStateSet, id) || !c.HearsMaster() || unfit {
			ineligible = now
		}
		if now.Sub(ineligible) >= reclaimAfter && now.Sub(asked) >= reclaimInterval && !c.leaving.Load() {
			asked = now
			limited, cancel := context.WithTimeout(ctx, leaveTimeout)
			err := c.member.Designate(limited, id)
			cancel()
			c.cfg.Log.Info("this replica has asked to become master, as preferredLeaderId says", zap.Error(err))
		}
	}
	return nil
}
