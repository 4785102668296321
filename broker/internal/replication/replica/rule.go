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

// checkWatermark asserts I1 and I6 by counting the replicas that hold the log up to an offset.
func (l *Leader) checkWatermark(watermark int64) {
	if watermark == Unknown || l.rule.IsZero() {
		return
	}
	holders := 0
	for _, id := range l.set {
		if l.held(id) >= watermark {
			holders++
		}
	}
	if holders < len(l.set)-l.rule.Laggards(len(l.set)) || len(l.set) < int(l.rule.MinInSync) {
		invariant.Check(false, "I1: %d of %v hold offset %d under %+v", holders, l.set, watermark, l.rule)
	}
}

// proposedCopies returns the number of copies that the proposed set must hold, or 0 for all.
func (l *Leader) proposedCopies() int {
	if l.rule.IsZero() {
		return l.Copies
	}
	return int(l.proposedRule.Copies)
}

// reach returns the end of the prefix that the replicas hold in a number of copies, 0 for all, and
// in the required zones. Replicas that are too few for either count with as much as they have. The
// master counts as holding everything, because the gate looks at its own log.
func (l *Leader) reach(ids []int64, copies int) int64 {
	if copies == 0 || copies >= len(ids) {
		return l.reachOfAll(ids)
	}
	zones := l.minZones
	if !l.spans(ids, zones) {
		zones = 0
	}
	best := Unknown
	for _, candidate := range ids {
		end := l.held(candidate)
		if end <= best {
			continue
		}
		l.holders = slices.DeleteFunc(append(l.holders[:0], ids...), func(id int64) bool { return l.held(id) < end })
		if len(l.holders) >= copies && l.spans(l.holders, zones) {
			best = end
		}
	}
	return best
}

func (l *Leader) reachOfAll(ids []int64) int64 {
	low := int64(math.MaxInt64)
	for _, id := range ids {
		if id != l.Self {
			low = min(low, l.held(id))
		}
	}
	return low
}

// held returns the end of a replica's log as far as it is acknowledged, or Unknown.
func (l *Leader) held(id int64) int64 {
	if id == l.Self {
		return math.MaxInt64
	}
	if p := l.peers[id]; p != nil {
		return p.acked
	}
	return Unknown
}

// proven reports whether the proposal may be sent. Its newcomers, and the required number of its
// members, must hold everything that was confirmed before it was made.
func (l *Leader) proven() bool {
	for _, id := range l.proposed {
		if !slices.Contains(l.set, id) && l.held(id) < l.barrier {
			return false
		}
	}
	if l.Copies == 0 && l.proposedCopies() == 0 { // Every member holds it anyway.
		return true
	}
	return l.reach(l.proposed, l.proposedCopies()) >= l.barrier
}
