package controller

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// This file decides when a master moves to the replica whose host has the group's floating IP. It
// is pure; followswitch.go feeds it and makes the switches.
//
// Each replica says in its heartbeats whether it has the IP of groupAddress, and whether it could
// take over. The leader must itself hear that from every live replica, so a broker of an earlier
// release prevents the switch. The switch is a planned one, so a master that cannot hand over
// stays.
//
// None of this is in the raft log. A new leader may therefore begin with the shortest pause. An
// operator's choice of a master does outlast the leader, because the replica with the address
// repeats the epoch of that choice in its heartbeats until it loses the address.

const (
	// followDelay is how long a switch must have been possible, with no change of the address, the
	// master or the SyncStateSet. A replica that was replaced as master for its health waits for
	// failuresLifetime first.
	followDelay = 8 * time.Second
	// The pause after a switch or a failed attempt doubles from firstFollowPause to
	// longestFollowPause. That allows five in 15 minutes, which is the most that raises no
	// CastorFrequentElections, and then one in 16.
	firstFollowPause   = 30 * time.Second
	longestFollowPause = 16 * time.Minute
	// followMemory is the time without an attempt after which the pauses begin anew.
	followMemory = time.Hour
	// noSpreadTime is how long a group's master is left out of spreading after exactly one replica
	// had the address. It bridges the moments in which the address moves.
	noSpreadTime = time.Minute
)

// addressReport is what a replica's last heartbeat has said.
type addressReport struct {
	claim       adminext.AddressClaim
	chosenEpoch int32 // See adminext.ChosenEpochField.
}

// possibleSwitch is a switch that is possible, and the state of the group in which it is.
type possibleSwitch struct {
	to                    int64
	masterEpoch, setEpoch int32
}

// following is what a controller knows of one group's floating IP.
type following struct {
	reports map[int64]addressReport
	heldAt  time.Time // When one replica alone last had the address.

	next  possibleSwitch
	since time.Time // When next became possible.

	triedAt time.Time
	pause   time.Duration
}

// hear records the claim of a heartbeat, and returns the chosen epoch that the replica should
// repeat, or 0.
func (f *following) hear(id int64, r addressReport) int32 {
	switch {
	case r.claim.HasAddress():
		r.chosenEpoch = max(r.chosenEpoch, f.reports[id].chosenEpoch)
	case r.claim == adminext.AddressAbsent:
		r.chosenEpoch = 0
	default:
		delete(f.reports, id)
		return 0
	}
	f.reports[id] = r
	return r.chosenEpoch
}

// holders returns the live replicas that have the address. It returns none unless this controller
// has heard from each replica that may be alive whether it does.
func (f *following) holders(g *Group, l *Liveness, now time.Time) (ids []int64) {
	for _, id := range g.present() {
		b := Broker{g.Name, id}
		if l.Dead(b, now) {
			continue
		}
		r, reported := f.reports[id]
		if v := l.brokers[b]; !reported || v == nil || !v.here(now) {
			return nil
		}
		if r.claim.HasAddress() {
			ids = append(ids, id)
		}
	}
	return ids
}

// claimant returns the one replica that has the address, if a planned switch can make it master.
// Otherwise it returns noMaster.
func (f *following) claimant(g *Group, l *Liveness, now time.Time) int64 {
	holders := f.holders(g, l, now)
	if len(holders) != 1 {
		return noMaster
	}
	id := holders[0]
	if id == g.Master || f.reports[id].claim != adminext.AddressClaimed {
		return noMaster
	}
	m, _ := newMovable(g, Ballot(g, l, now).Alive, nil)
	if m == nil || m.replica[g.Replicas[id].host()] != id || !g.spansZones(id, g.SyncStateSet) {
		return noMaster
	}
	return id
}

// keepChosen keeps the master of the present epoch in place until the address moves. It reports
// whether any replica has the address.
func (f *following) keepChosen(g *Group, l *Liveness, now time.Time) bool {
	holders := f.holders(g, l, now)
	for _, id := range holders {
		f.reports[id] = addressReport{f.reports[id].claim, g.MasterEpoch}
	}
	return len(holders) > 0
}

// due must be called several times a second. It returns the replica to switch to now, or noMaster.
// failed has the masters that were last relieved for their health.
func (f *following) due(g *Group, l *Liveness, failed failures, now time.Time) int64 {
	if len(f.holders(g, l, now)) == 1 {
		f.heldAt = now
	}
	id := f.claimant(g, l, now)
	wasRelieved := slices.Contains(failed.masters, id) && now.Sub(failed.at) < failuresLifetime
	if wasRelieved || f.reports[id].chosenEpoch == g.MasterEpoch {
		id = noMaster
	}
	if next := (possibleSwitch{id, g.MasterEpoch, g.SyncStateSetEpoch}); next != f.next {
		f.next = next
		f.since = now
	}
	if now.Sub(f.since) < followDelay || now.Sub(f.triedAt) < f.pause {
		return noMaster
	}
	return id
}

// try records an attempt, whether it succeeds or not.
func (f *following) try(now time.Time) {
	if now.Sub(f.triedAt) > followMemory {
		f.pause = 0
	}
	f.triedAt = now
	f.pause = min(max(2*f.pause, firstFollowPause), longestFollowPause)
}

// decidesMaster reports whether the address chooses the group's master, so that spreading must not.
func (f *following) decidesMaster(now time.Time) bool { return now.Sub(f.heldAt) < noSpreadTime }
