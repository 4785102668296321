package ha

import (
	"cmp"
	"fmt"
	"time"

	"github.com/castor-mq/castor/conf"
)

// Guarantee is the durability that an acknowledgement currently implies.
type Guarantee struct {
	Replicated    bool
	Master        bool // This broker is the master of a replicated group.
	InSync        int  // The size of the SyncStateSet.
	MinInSync     int
	Copies        int // The number of replicas that must hold a message; 0 for the whole set.
	Disks         int // The number of those that must have synced it; 0 unless a majority suffices.
	SyncFlush     bool
	FlushInterval time.Duration
	Zones         ZoneGuarantee
	Sealed        bool // Elections go by reports, which makes Copies safe.
	Majority      bool // MinInSync is at least a majority of dLegerPeers.

	FixedRoles   bool // The group is a master and its slaves.
	RefusesEarly bool // With fixed roles, sends are refused below the minimum.
}

func localGuarantee(c *conf.Broker) Guarantee {
	return Guarantee{
		Majority:  c.EnableDLegerCommitLog,
		SyncFlush: c.FlushDiskType == "SYNC_FLUSH", FlushInterval: millis(c.FlushIntervalCommitLog),
	}
}

// BelowMinimum reports whether this master refuses sends for lack of in-sync replicas.
func (g Guarantee) BelowMinimum() bool {
	tooFew := g.InSync < g.MinInSync || g.Zones.belowMinimum()
	return g.Master && tooFew
}

// minimumKey names the keys that set MinInSync.
func (g Guarantee) minimumKey() string {
	if g.Sealed && !g.Majority && g.Copies >= g.MinInSync {
		return "minInSyncReplicas and inSyncReplicas"
	}
	return "minInSyncReplicas"
}

// SingleCopy reports whether this master acknowledges sends while no other replica is in sync.
func (g Guarantee) SingleCopy() bool { return g.Master && g.InSync == 1 && !g.BelowMinimum() }

// String describes the guarantee to an operator.
func (g Guarantee) String() string {
	where := fmt.Sprintf("in memory, on disk about %v later", g.FlushInterval)
	if g.SyncFlush {
		where = "on disk"
	}
	power := ""
	if g.SyncFlush && g.Disks > 0 {
		power = ", or a power loss of all"
		if g.Disks < cmp.Or(g.Copies, g.InSync) {
			where = fmt.Sprintf("%d of them on disk", g.Disks)
		}
	}
	if g.Majority {
		where += " (a majority of dLegerPeers at least)"
	}
	switch {
	case !g.Replicated:
		return "one broker has the message, " + where + "; there is no other copy"
	case !g.Master:
		return "this broker is a replica: the master acknowledges"
	case g.FixedRoles:
		return g.describeFixed(where)
	case g.Zones.belowMinimum():
		return "nothing is acknowledged: " + g.Zones.describeShortfall()
	case g.BelowMinimum():
		subject := "replicas are"
		if g.InSync == 1 {
			subject = "replica is"
		}
		return fmt.Sprintf("nothing is acknowledged: %d %s in sync, %d are needed (%s)",
			g.InSync, subject, g.MinInSync, g.minimumKey())
	case g.Copies > 1 && g.Copies < g.InSync && g.Sealed:
		zones := ""
		if g.Zones.Required > 1 && !g.Zones.Suspended {
			zones = fmt.Sprintf("; the copies are in at least %d zones", g.Zones.Required)
		} else if g.Zones.InSync > 1 {
			zones = "; the copies may all be in one zone"
		}
		return fmt.Sprintf("%d of %d replicas in sync have the message, %s; it survives the loss of any %d of them",
			g.Copies, g.InSync, where, g.Copies-1) + power + zones
	case g.Copies > 0 && g.Copies < g.InSync:
		return fmt.Sprintf("%d of %d replicas in sync have the message, %s; "+
			"a switch can lose it (allAckInSyncStateSet=false)", g.Copies, g.InSync, where)
	case g.SingleCopy():
		return "the master alone has the message, " + where + ": no other replica is in sync"
	}
	return fmt.Sprintf("all %d replicas in sync have the message, %s; it survives the loss of %d of them",
		g.InSync, where, g.InSync-1) + power + g.Zones.suffix()
}

func (g Guarantee) describeFixed(where string) string {
	switch {
	case g.BelowMinimum() && g.RefusesEarly:
		return fmt.Sprintf("nothing is acknowledged: %d of the %d required replicas are in sync", g.InSync, g.MinInSync)
	case g.BelowMinimum():
		return fmt.Sprintf("sends are stored but answered FLUSH_SLAVE_TIMEOUT: %d of %d replicas are in sync "+
			"(inSyncReplicas)", g.InSync, g.MinInSync)
	case g.InSync == 1:
		return "the master alone has the message, " + where + ": no slave is in sync"
	case g.Copies == 1:
		return "the master has the message, " + where + "; slaves copy it afterwards"
	}
	return fmt.Sprintf("the master and %d of %d slaves in sync have the message, %s", g.Copies-1, g.InSync-1, where)
}
