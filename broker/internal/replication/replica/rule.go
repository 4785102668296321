package replica

import (
	"math"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
)

// This file holds the part of a Leader that applies the rule for confirming records.

// commit takes a set and a rule that the controllers have committed together.
func (l *Leader) commit(r *Role) {
	if r.SetEpoch >= l.setEpoch && !r.Rule.IsZero() {
		l.rule = r.Rule
	}
	l.Committed(r.SyncStateSet, r.SetEpoch)
	if invariant.Enabled && !l.rule.IsZero() {
		invariant.Check(slices.Contains(l.set, l.Self), "master %d is outside its set %v", l.Self, l.set)
	}
}

// want sets the rule that the master's keys ask for. The stricter of the minimums applies at once.
// Anything weaker, and another number of copies, applies when the controllers have committed it.
func (l *Leader) want(r election.Rule) {
	l.wanted = r
	inForce := l.rule
	proposed := l.rule
	if l.proposed != nil {
		proposed = l.proposedRule
	}
	l.MinInSync = int(max(r.MinInSync, inForce.MinInSync, proposed.MinInSync))
	l.minZones = int(max(r.MinZones, inForce.MinZones, proposed.MinZones))
	l.Copies = int(inForce.Copies)
}

// checkWatermark asserts I1 and I6 by counting the replicas that hold the log up to an offset, and those
// that have synced it, if the master's own disk has it up to own.
func (l *Leader) checkWatermark(watermark, own int64) {
	if watermark == Unknown || l.rule.IsZero() {
		return
	}
	logs := 0
	disks := 0
	for _, id := range l.set {
		if l.held(id, inLogs) >= watermark {
			logs++
		}
		if l.held(id, onDisks(own)) >= watermark {
			disks++
		}
	}
	size := len(l.set)
	laggards := l.rule.Laggards(size)
	if size-logs > laggards || size-disks > max(laggards, l.rule.Unsynced(size)) || size < int(l.rule.MinInSync) {
		invariant.Check(false, "I1: %d logs and %d disks of %v hold offset %d under %+v",
			logs, disks, l.set, watermark, l.rule)
	}
}

// proposedCopies returns the number of copies that the proposed set must hold, or 0 for all.
func (l *Leader) proposedCopies() int {
	if l.rule.IsZero() {
		return l.Copies
	}
	return int(l.proposedRule.Copies)
}

// watermarks say how far records may be confirmed. They leave the master's own log open, so that the
// gate can follow that without a lock.
type watermarks struct {
	withOwnDisk    int64 // It holds as far as the master has synced.
	withoutOwnDisk int64 // The other disks suffice up to here. It is never above withOwnDisk.
}

// at returns the offset that may be confirmed when the master has synced up to own.
func (w watermarks) at(own int64) int64 { return max(min(own, w.withOwnDisk), w.withoutOwnDisk) }

// watermarksOf returns how far a set satisfies a rule, with a number of copies that is 0 for all.
func (l *Leader) watermarksOf(ids []int64, copies int, rule election.Rule) watermarks {
	if !rule.DiskMajority {
		return watermarks{l.reach(ids, copies, onDisks(math.MaxInt64)), Unknown}
	}
	written := l.reach(ids, copies, inLogs)
	disks := rule.Disks(len(ids))
	return watermarks{
		withOwnDisk:    min(written, l.reach(ids, disks, onDisks(math.MaxInt64))),
		withoutOwnDisk: min(written, l.reach(ids, disks, onDisks(Unknown))),
	}
}

// measure says which part of each log counts.
type measure struct {
	unsynced bool  // Of a follower, all that it has written counts, and otherwise what it has acknowledged.
	own      int64 // The end of the master's part.
}

var inLogs = measure{unsynced: true, own: math.MaxInt64}

func onDisks(own int64) measure { return measure{own: own} }

// reach returns the end of the prefix that the replicas hold in a number of copies, 0 for all, and
// in the required zones. Replicas that are too few for either count with as much as they have.
func (l *Leader) reach(ids []int64, copies int, m measure) int64 {
	if copies == 0 || copies >= len(ids) {
		return l.reachOfAll(ids, m)
	}
	zones := l.minZones
	if !l.spans(ids, zones) {
		zones = 0
	}
	best := Unknown
	for _, candidate := range ids {
		end := l.held(candidate, m)
		if end <= best {
			continue
		}
		l.holders = slices.DeleteFunc(append(l.holders[:0], ids...), func(id int64) bool { return l.held(id, m) < end })
		if len(l.holders) >= copies && l.spans(l.holders, zones) {
			best = end
		}
	}
	return best
}

func (l *Leader) reachOfAll(ids []int64, m measure) int64 {
	low := int64(math.MaxInt64)
	for _, id := range ids {
		low = min(low, l.held(id, m))
	}
	return low
}

// held returns the end of a replica's log by a measure, or Unknown.
func (l *Leader) held(id int64, m measure) int64 {
	if id == l.Self {
		return m.own
	}
	switch p := l.peers[id]; {
	case p == nil:
		return Unknown
	case m.unsynced:
		return p.written
	default:
		return p.acked
	}
}

// proven reports whether the proposal may be sent. Its newcomers must have acknowledged everything that
// was confirmed before it was made, and its members must satisfy its rule for all that.
func (l *Leader) proven() bool {
	for _, id := range l.proposed {
		if !slices.Contains(l.set, id) && l.held(id, onDisks(l.synced)) < l.barrier {
			return false
		}
	}
	if l.Copies == 0 && l.proposedCopies() == 0 && !l.rule.DiskMajority { // Every member has acknowledged it.
		return true
	}
	return l.watermarksOf(l.proposed, l.proposedCopies(), l.proposedRule).at(l.synced) >= l.barrier
}
