package replica

import (
	"slices"
	"time"
)

// This file holds the part of a Leader that names slow disks. Under a DiskMajority one of them delays no
// send, so nothing else would show it until a second replica fails. Nothing here decides what is confirmed.

const (
	// A disk is slow while a sync takes slowSyncMargin more than slowSyncFactor times as long as on the
	// fastest member. It is named once it has spent slowDiskAfter in such syncs.
	slowSyncMargin = 20 * time.Millisecond
	slowSyncFactor = 4
	slowDiskAfter  = 3 * time.Second
)

// disk is what a master knows of the disk of one replica, which may be itself.
type disk struct {
	syncTook time.Duration // The last sync, or 0 if that was too quick to be reported.
	// debt is the time that it has spent in slow syncs, less the time since. It is at most slowDiskAfter.
	debt time.Duration
	// slow is set from when debt reaches its limit until it is 0 again.
	slow bool
}

// track judges the time since the last tick. A disk that has nothing to sync gives no evidence against itself.
func (d *disk) track(elapsed, fastest time.Duration, syncing bool) {
	switch {
	case d.syncTook <= slowSyncMargin+slowSyncFactor*fastest:
		d.debt = max(0, d.debt-elapsed)
	case syncing:
		d.debt = min(d.debt+elapsed, slowDiskAfter)
	}
	staysSlow := d.slow && d.debt > 0
	d.slow = d.debt == slowDiskAfter || staysSlow
}

// trackDisks precedes trackSlowness, which ends the tick.
func (l *Leader) trackDisks(end int64, now time.Time) {
	fastest := l.disk.syncTook
	for _, id := range l.set {
		if p := l.peers[id]; p != nil && p.session != 0 {
			fastest = min(fastest, p.disk.syncTook)
		}
	}
	if !l.rule.DiskMajority { // A replica that reports no time may then be one that does not sync.
		fastest = time.Hour
	}
	elapsed := now.Sub(l.ticked)
	l.disk.track(elapsed, fastest, l.synced < end)
	for _, p := range l.peers {
		p.disk.track(elapsed, fastest, p.session != 0 && p.acked < p.written)
	}
}

// slowDisks returns by id how long the last sync took on each slow disk, of this replica or a connected one.
func (l *Leader) slowDisks() map[int64]time.Duration {
	all := map[int64]time.Duration{}
	if l.disk.slow {
		all[l.Self] = l.disk.syncTook
	}
	for id, p := range l.peers {
		if p.disk.slow && p.session != 0 {
			all[id] = p.disk.syncTook
		}
	}
	return all
}

// shouldYield reports whether this master's disk is slow, and the other members can do without it.
func (l *Leader) shouldYield() bool {
	if !l.disk.slow {
		return false
	}
	quick := slices.DeleteFunc(slices.Clone(l.set), func(id int64) bool {
		return id == l.Self || l.peer(id).disk.slow || l.peer(id).session == 0
	})
	return l.replaces(quick, l.set)
}

// YieldsRole reports whether another replica should be master, because this one's disk is slow. That lasts
// for a while after a switch, so that the role does not come straight back.
func (n *Node) YieldsRole() bool {
	return n.uptime() < n.yieldsUntil.Load() && n.store.Log.SyncTook() > slowSyncMargin
}
