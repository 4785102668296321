package replica

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// This file holds the part of a Leader that keeps slow replicas out of the SyncStateSet. It decides
// only what is proposed, so the rule for confirming records does not depend on it.

const (
	// A replica holds up the group while an acknowledgement takes slowMargin more than slowFactor times
	// as long as those of the fastest replicas that are enough.
	slowMargin = 50 * time.Millisecond
	slowFactor = 2
	// queuedFactor takes the place of slowFactor for a replica that moves, and lacks half a window. Replicas
	// that share a full link get uneven parts of it, and most of the queue then waits for one of them. The
	// others are late too in that case, whereas they are prompt beside a replica that is slow by itself.
	// TCP can also need ten seconds to adapt to a link that has filled, so such a debt grows as slowly as
	// it is repaid.
	queuedFactor = 12
	// A member leaves when its debt reaches maxDebt. Out of the set it is at most probationDebt.
	maxDebt       = time.Second
	probationDebt = 250 * time.Millisecond
	// repayment is the time that a replica must keep up for each unit of debt.
	repayment = 20
	// The wait before a return starts at firstWait and doubles, unless the last return was maxWait ago.
	firstWait = 5 * time.Second
	maxWait   = 10 * time.Minute
	// sharedLag is the least limit on the lag while all followers are late with over 2 MiB, and the longest
	// write. A full link of 100 Mbit/s can take 3 s for a record of 4 MB. A master that dropped them would stop.
	sharedLag = 15 * time.Second
)

// slowness is the record of one replica's delays.
type slowness struct {
	latency time.Duration // The time that the last timed acknowledgement took.
	fastest time.Duration // The lowest latency so far, or 0.
	debt    time.Duration // The time for which it has held up the group, less the repayments.
	// slow means that the replica is kept out of the set until its debt is zero and returnAt has passed.
	slow     bool
	returnAt time.Time
	wait     time.Duration // The last wait that was imposed.
	// sharedAt is when it last lacked over two of the smallest windows while all followers were late.
	sharedAt time.Time
}

// waited returns how long the master has been waiting for the timed acknowledgement, or 0.
func (p *peer) waited(now time.Time) time.Duration {
	if p.session == 0 || p.mark == math.MaxInt64 {
		return 0
	}
	return now.Sub(p.marked)
}

// delay is an estimate of the time that an acknowledgement takes.
func (p *peer) delay(now time.Time) time.Duration { return max(p.latency, p.waited(now)) }

// congested reports whether the last acknowledgements of all members were later than usual, as behind a full
// link of the master. Such a link drops packets, and TCP needs a second to repair two losses in a row.
func (l *Leader) congested() bool {
	const late = 30 * time.Millisecond
	return len(l.set) > 1 && !slices.ContainsFunc(l.set, func(id int64) bool {
		p := l.peers[id]
		return p != nil && p.session != 0 && p.latency < p.fastest+late
	})
}

// maxStill returns how long a member may hold up the confirm offset without any progress.
func (l *Leader) maxStill(p *peer, now time.Time) time.Duration {
	if l.congested() || p.crowd.excuses(now) {
		return silence
	}
	return blocked
}

// maxLag returns how long a member may take to reach an earlier end of the log.
func (l *Leader) maxLag(p *peer, now time.Time) time.Duration {
	if now.Sub(p.sharedAt) <= l.MaxLag || p.crowd.excuses(now) {
		return max(l.MaxLag, sharedLag)
	}
	return l.MaxLag
}

// suffices reports whether the replicas confirm records, and in more than one copy.
func (l *Leader) suffices(ids []int64) bool {
	return len(ids) >= max(2, l.MinInSync) && l.spans(ids, l.minZones)
}

// replaces reports whether a part of the members can stand for all. It must suffice, and lie in a
// second zone if they do, because the loss of a zone would otherwise lose records.
func (l *Leader) replaces(part, members []int64) bool {
	return l.suffices(part) && l.zones.Count(part) >= min(2, l.zones.Count(members))
}

// neededDelay returns the delay of the fastest members that, with the master, can stand for all.
func (l *Leader) neededDelay(ids []int64, now time.Time) (delay time.Duration, found bool) {
	others := slices.DeleteFunc(slices.Clone(ids), func(id int64) bool {
		return id == l.Self || l.peer(id).session == 0
	})
	slices.SortFunc(others, func(a, b int64) int { return cmp.Compare(l.peer(a).delay(now), l.peer(b).delay(now)) })
	fastest := []int64{l.Self}
	for _, id := range others {
		if fastest = append(fastest, id); l.replaces(fastest, ids) {
			return l.peer(id).delay(now), true
		}
	}
	return 0, false
}

// trackSlowness charges the time since the last tick to the replicas that hold up the group, or
// would as members. present are the members that have not been left behind. With a majority, no
// replica holds it up.
func (l *Leader) trackSlowness(present []int64, end int64, now time.Time) {
	elapsed := now.Sub(l.ticked)
	l.ticked = now
	needed, found := l.neededDelay(present, now)
	isPrompt := func(id int64) bool { return id != l.Self && l.peer(id).delay(now) <= blocked }
	allLate := l.MinInSync > 1 && !slices.ContainsFunc(present, isPrompt)
	for id, p := range l.peers {
		if allLate && end-p.acked > 2*minWindow && slices.Contains(present, id) {
			p.sharedAt = now
		}
		candidate := !p.learner && end-p.acked <= near && !slices.Contains(l.set, id)
		matters := p.slow || candidate || slices.Contains(present, id)
		watched := found && l.Copies == 0 && matters && !p.unread && !p.crowd.excuses(now)
		allowed := slowMargin + slowFactor*needed
		charge := min(elapsed, p.waited(now))
		if end-p.acked >= minWindow/2 && now.Sub(p.moved) <= 2*receivingInterval {
			charge /= repayment
			allowed = slowMargin + queuedFactor*needed
		} else if l.congested() {
			charge /= repayment
		}
		if watched && charge > 0 && p.delay(now) > allowed {
			p.debt += charge
		} else {
			p.debt = max(0, p.debt-elapsed/repayment)
		}
		switch {
		case p.slow:
			p.debt = min(p.debt, probationDebt)
			mayReturn := p.debt <= 0 && !now.Before(p.returnAt)
			p.slow = l.Copies == 0 && !mayReturn
		case p.debt >= maxDebt:
			if now.Sub(p.returnAt) > maxWait {
				p.wait = 0
			}
			p.wait = min(max(2*p.wait, firstWait), maxWait)
			p.slow = true
			p.debt = probationDebt
			p.returnAt = now.Add(p.wait)
		}
	}
}

// withoutSlow removes slow replicas from the members as long as the rest can stand for all.
func (l *Leader) withoutSlow(members []int64) []int64 {
	for _, id := range members {
		if id == l.Self || !l.peer(id).slow {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(members), func(other int64) bool { return other == id })
		if l.replaces(rest, members) {
			members = rest
		}
	}
	return members
}

// fit reports whether a replica keeps up well enough to be proposed. Its delay does not matter if the
// set holds enough copies without it, or if the set needs it. Otherwise it may be only about as late
// as the members are.
func (l *Leader) fit(id int64, now time.Time) bool {
	hasEnoughCopies := 0 < l.Copies && l.Copies <= len(l.set)
	if hasEnoughCopies || !l.replaces(l.set, append(slices.Clone(l.set), id)) {
		return true
	}
	p := l.peer(id)
	needed, _ := l.neededDelay(l.set, now)
	return !p.slow && now.Sub(p.caught) <= max(recent, slowMargin+slowFactor*needed)
}

// slowReplicas returns the connected replicas that are slow, in ascending order.
func (l *Leader) slowReplicas() (ids []int64) {
	for id, p := range l.peers {
		if p.slow && p.session != 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// excuse precedes Tick. It takes the time since the last one out of the waits for some replicas, whose
// acknowledgements have arrived and are unread. A master that its clients keep busy would otherwise
// drop all its replicas, and then lose its role to a broker that gets the same clients.
func (l *Leader) excuse(ids []int64, now time.Time) {
	for id, p := range l.peers {
		p.unread = slices.Contains(ids, id)
		if p.unread {
			postpone(now.Sub(l.ticked), now, &p.moved, &p.caught)
		}
	}
}

// discount takes a time for which the master itself has stood still out of every wait, so that no
// replica is blamed for it.
func (l *Leader) discount(pause time.Duration, now time.Time) {
	times := []*time.Time{&l.start, &l.ticked, &l.hurt, &l.since}
	for _, p := range l.peers {
		times = append(times, &p.gone, &p.moved, &p.caught, &p.marked)
		p.latency = max(0, p.latency-pause)
	}
	postpone(pause, now, times...)
}

// postpone moves times that are set forward by a pause, but not beyond now.
func postpone(pause time.Duration, now time.Time, times ...*time.Time) {
	for _, t := range times {
		if !t.IsZero() {
			*t = t.Add(min(pause, max(0, now.Sub(*t))))
		}
	}
}
