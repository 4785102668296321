package ha

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/member"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/code"
)

// preferenceInterval is how often a replica checks whether it should take over.
const preferenceInterval = time.Second

// minZones returns the number of zones that a send needs, or 0 if there is no rule.
func (c *Controlled) minZones() int32 {
	if keys := c.cfg.Conf(); keys.MinInSyncZones > 1 && keys.SoleZoneReplicas == 0 {
		return keys.MinInSyncZones
	}
	return 0
}

func isOutsideMasterZone(keys *conf.Broker) bool {
	return keys.MasterZone != "" && !strings.EqualFold(keys.MasterZone, keys.BrokerZone)
}

// SuitsOwnRule reports whether the SyncStateSet has left a single zone, and can acknowledge sends by the rule
// that soleZoneReplicas suspends.
func (g Guarantee) SuitsOwnRule(keys *conf.Broker) bool {
	return g.InSync >= max(int(keys.MinInSyncReplicas), keys.Copies(true)) &&
		g.Zones.InSync >= max(2, int(keys.MinInSyncZones))
}

// placement returns the values to register.
func (c *Controlled) placement() member.Placement {
	keys := c.cfg.Conf()
	if keys.BrokerZone == "" {
		return member.Placement{}
	}
	return member.Placement{Zone: keys.BrokerZone, MinZones: c.minZones(), PartialAck: c.copies() > 0}
}

func (c *Controlled) zoneRule() replica.ZoneRule {
	layout := c.member.Layout()
	rule := replica.ZoneRule{Zones: layout.Zones, Required: int(c.minZones()), Registered: int(c.member.MinZones())}
	if layout.Revived {
		rule.RevivedAt = layout.SetEpoch
	}
	return rule
}

// ZoneGuarantee is the part of a Guarantee that concerns zones.
type ZoneGuarantee struct {
	InSync, Required int
	Suspended        bool // A revival has suspended minInSyncZones.
}

func (c *Controlled) zoneGuarantee(r replica.Role) ZoneGuarantee {
	rule := c.zoneRule()
	if !r.Rule.IsZero() {
		rule.Registered = int(r.Rule.MinZones)
	}
	return ZoneGuarantee{rule.Count(r.SyncStateSet), max(rule.Required, rule.Registered), rule.Suspended(r.SetEpoch)}
}

func (z ZoneGuarantee) belowMinimum() bool { return !z.Suspended && z.InSync < z.Required }

func (z ZoneGuarantee) describeShortfall() string {
	return fmt.Sprintf("%d of the %d required zones are in sync (minInSyncZones)", z.InSync, z.Required)
}

// suffix continues the description of a message that the whole SyncStateSet has.
func (z ZoneGuarantee) suffix() string {
	switch {
	case z.InSync == 0:
		return ""
	case z.InSync > 1:
		return fmt.Sprintf("; the copies are in %d zones, so it survives the loss of a zone", z.InSync)
	case z.Suspended:
		return "; all copies are in the revived zone until another zone is in sync"
	}
	return "; all copies are in one zone"
}

// zoneRefusal explains why sends are refused for lack of zones.
func (c *Controlled) zoneRefusal(z ZoneGuarantee) error {
	if names := c.member.ElectsByHeartbeats(); names != "" && len(c.member.Layout().Zones) == 0 {
		return code.New(code.ServiceNotAvailable,
			"minInSyncZones cannot be met with Apache's servers: replace %s", names)
	}
	return code.New(code.ServiceNotAvailable, "too few zones of %s confirm messages: %s",
		c.cfg.Conf().BrokerName, z.describeShortfall())
}

// canTakeOver reports whether this replica would be a good master by what only it knows.
func (c *Controlled) canTakeOver() bool {
	return !c.leaving.Load() && c.node.Hears() && c.cfg.Store.Pins.Lacking.Load() <= 0 && !c.cfg.Time.outvoted()
}

// returnToPreferred asks for a planned switch to this replica once the controllers have named it as
// the preferred master for preferredMasterDelay, or at once if the master's host is drained.
func (c *Controlled) returnToPreferred(ctx context.Context) error {
	var since time.Time
	for range lifecycle.Ticks(ctx, c.cfg.Clock, preferenceInterval, nil) {
		keys := c.cfg.Conf()
		id := c.member.ID()
		now := c.cfg.Clock.Now()
		masterHost, _, _ := net.SplitHostPort(c.Role().MasterAddr)
		relieves := isDrained(keys, masterHost)
		returns := keys.ReturnToPreferredMaster || keys.MasterZone != ""
		switch {
		case !returns && !relieves, c.member.Layout().Preferred != id, !c.canTakeOver():
			since = time.Time{}
		case since.IsZero() && !relieves:
			since = now
		case relieves || now.Sub(since) >= millis(keys.PreferredMasterDelay):
			since = time.Time{}
			err := c.member.Designate(ctx, id)
			c.cfg.Log.Info("this replica is preferred as master, and has asked for a planned switch to itself",
				zap.Error(err))
		}
	}
	return nil
}
