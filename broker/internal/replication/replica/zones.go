package replica

import (
	"cmp"
	"slices"
	"time"
)

// ZoneRule decides in how many zones the SyncStateSet must have members. The zero value accepts
// every set.
type ZoneRule struct {
	Zones map[int64]string // By replica id.
	// Required is the number of zones that a send needs, and Registered the largest number that the
	// controllers may believe every confirmed record to need.
	Required, Registered int
	// RevivedAt is the last SyncStateSet epoch at which the group was known to run on a revived
	// site, or 0. The rule is suspended there until a second zone joins the set.
	RevivedAt int32
}

// Suspended reports whether a revival suspends the rule for the set of an epoch. One change after
// RevivedAt, either the suspension still holds or that change has added the second zone.
func (z ZoneRule) Suspended(setEpoch int32) bool { return z.RevivedAt > 0 && setEpoch <= z.RevivedAt+1 }

// Count returns the number of zones in which the replicas run. It does not allocate.
func (z ZoneRule) Count(ids []int64) (n int) {
	for i, id := range ids {
		zone := z.Zones[id]
		if zone != "" && !slices.ContainsFunc(ids[:i], func(other int64) bool { return z.Zones[other] == zone }) {
			n++
		}
	}
	return n
}

// spans reports whether the replicas cover a number of zones.
func (l *Leader) spans(ids []int64, zones int) bool {
	return zones == 0 || l.zones.Suspended(l.setEpoch) || l.zones.Count(ids) >= zones
}

// zonesBehind returns for each other zone how long ago one of its replicas was last known to have the whole log.
// For a zone that has not connected in this epoch, that is the time since the epoch began.
func (l *Leader) zonesBehind(end int64, now time.Time) map[string]time.Duration {
	connected := l.Behind(end, now)
	all := map[string]time.Duration{}
	for id, zone := range l.zones.Zones {
		p := cmp.Or(l.peers[id], &peer{})
		if zone == l.zones.Zones[l.Self] || p.learner {
			continue
		}
		behind, isConnected := connected[id]
		if !isConnected {
			behind = now.Sub(cmp.Or(p.caught, l.start))
		}
		if least, found := all[zone]; !found || behind < least {
			all[zone] = behind
		}
	}
	return all
}
