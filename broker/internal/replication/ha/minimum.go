package ha

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// redundancyInterval is how often changes of redundancy are logged.
const redundancyInterval = time.Second

// minimum returns the smallest SyncStateSet with which a send is acknowledged.
func (c *Controlled) minimum() int {
	keys := c.cfg.Conf()
	n := replica.MinimumRule{
		Configured:    int(keys.MinInSyncReplicas),
		PairRunsAlone: c.member.FoundedLevel() > format.Level1,
	}.For(c.assigned.Load())
	if keys.SoleZoneReplicas > 0 {
		return min(n, int(keys.SoleZoneReplicas))
	}
	return n
}

// minimumToRegister returns the minimum that the keys ask for. In a group with a Rule it is at least
// the number of copies.
func (c *Controlled) minimumToRegister() int32 {
	if c.Assigned().Rule.IsZero() {
		return int32(c.minimum())
	}
	return int32(max(c.minimum(), c.copies()))
}

// syncMinimum makes the member register again if the minimum has changed.
func (c *Controlled) syncMinimum() {
	if c.minimumToRegister() != c.member.MinInSync() {
		c.member.Look()
	}
}

// copies returns the number of copies that the keys ask for, or 0 for the whole set.
func (c *Controlled) copies() int {
	keys := c.cfg.Conf()
	if keys.SoleZoneReplicas > 0 {
		return 0
	}
	// An election by heartbeats may lose a record that only some members have, and copies are not
	// counted by zone. A group that was promised a majority or zones then waits for the whole set.
	if !c.member.ElectsByReports() {
		if keys.EnableDLegerCommitLog || c.minZones() > 0 {
			return 0
		}
	}
	return keys.Copies(c.member.FoundedLevel() >= format.Level3)
}

// CheckSend implements Mode.
func (c *Controlled) CheckSend() error {
	if able := c.node.Able(); able && c.Role().Aside {
		return brokerapi.ErrNotMaster // The send waits for the term that is about to begin.
	} else if able {
		return nil
	}
	s := c.Status()
	if s.Guarantee.Zones.belowMinimum() {
		return c.zoneRefusal(s.Guarantee.Zones)
	}
	return code.New(code.ServiceNotAvailable,
		"too few replicas of %s confirm messages: the SyncStateSet is %v, connected replicas: %d, %s: %d",
		c.cfg.Conf().BrokerName, s.Role.SyncStateSet, len(s.Acked), s.Guarantee.minimumKey(), s.Guarantee.MinInSync)
}

// CheckAck implements Mode.
func (c *Controlled) CheckAck() error {
	if !c.Role().Aside {
		return nil
	}
	if zones := c.minZones(); zones > 0 {
		return code.New(code.ServiceNotAvailable,
			"the message has too few copies for minInSyncReplicas (%d) or minInSyncZones (%d)", c.minimum(), zones)
	}
	return code.New(code.ServiceNotAvailable,
		"fewer replicas than minInSyncReplicas (%d) have the message", c.minimum())
}

// watchRedundancy logs when a master loses or regains its redundancy, whether through a change of
// the SyncStateSet or of the configuration.
func (c *Controlled) watchRedundancy(ctx context.Context) error {
	var last Guarantee
	for range lifecycle.Ticks(ctx, c.cfg.Clock, redundancyInterval, nil) {
		c.syncMinimum()
		g := c.Status().Guarantee
		if g == last {
			continue
		}
		log := c.cfg.Log.With(zap.Int("inSync", g.InSync), zap.Int("minInSyncReplicas", g.MinInSync))
		lackedRedundancy := last.BelowMinimum() || last.SingleCopy()
		switch {
		case g.Master && g.Zones.belowMinimum():
			log.Error("sends are refused: start a replica in another zone, or lower minInSyncZones")
		case g.BelowMinimum():
			log.Error("sends are refused: start the other replicas, or lower " + g.minimumKey())
		case g.SingleCopy():
			log.Warn("messages are acknowledged with a single copy: no other replica is in sync")
		case g.Master && lackedRedundancy:
			log.Info("messages are replicated again")
		}
		last = g
	}
	return nil
}
