package clustersim

import (
	"cmp"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// gracePeriod is how long an election waits for all members before a majority is enough.
const gracePeriod = 10 * time.Second

// harm is a way in which a replica comes to hold less than it has acknowledged. It lasts
// until the replica holds a message that was sent afterwards and acknowledged.
type harm int

const (
	intact   harm = iota
	torn          // It has lost power under ASYNC_FLUSH.
	restored      // It runs on an old snapshot of its disk.
	emptied
)

// oracle knows what the faults so far allow. It errs on the side of allowing: after a change of a
// replication key it assumes the weaker value for the rest of the run.
type oracle struct {
	minimum  int // No send is acknowledged with a smaller SyncStateSet.
	minZones int
	quota    int // It is the number of members that acknowledge a send, or 0 for all.
	// strictest is the highest minimum so far. The controllers may have judged a smaller set unable
	// to acknowledge, and then the replicas that left it still count in an election.
	strictest int

	// members is the latest SyncStateSet that could acknowledge sends.
	members []*server
	// grown is when members last gained a replica.
	grown time.Time
	// unproven is set if the last to leave members was an emptied store, under a quota. Nothing shows
	// that the others hold its records, so an election needs as many reports as before.
	unproven bool
	// losses holds the periods whose promises may have been lost.
	losses []workload.Span
	// mayWait is set if the group may need an operator to accept a loss.
	mayWait bool
	// mayStrand is set if a replica may hold confirmed records that the group has lost.
	mayStrand bool
	// void is set if the faults were such that no promise holds.
	void bool
	// forgotten is when the controllers lost their disks, until the group works again.
	forgotten       time.Time
	forgottenMaster *server
	lastDamage      time.Time
	clockSteps      []workload.Span // The group's time may have jumped in these periods.
	// settled is when the faults and the producers had ended, and every replica knew all answers.
	settled time.Time
	deleted map[int64]time.Time // It holds the time at which each segment was first deleted.
	givenUp map[int64]*process  // It holds the process that has reported the loss of each record.
	// overlooked holds the pairs of masters of which the first has acknowledged a send although it
	// lacked an earlier one of the second.
	overlooked map[[2]*server]bool
}

func newOracle(t topology) oracle {
	o := oracle{minimum: min(2, t.replicas-1), minZones: 1, quota: t.copies, overlooked: map[[2]*server]bool{}}
	o.deleted, o.givenUp = map[int64]time.Time{}, map[int64]*process{}
	if t.fixed {
		o.minimum = 1
	}
	if t.dledger {
		o.minimum, o.quota = majority(t.replicas), majority(t.replicas)
	}
	if t.zones {
		o.minZones = 2
	}
	o.minimum = max(o.minimum, t.copies)
	o.strictest = o.minimum
	return o
}

// excused reports whether a promise that was made during p may have been lost.
func (o *oracle) excused(p workload.Span) bool { return slices.ContainsFunc(o.losses, p.Overlaps) }

func since(begin time.Time) workload.Span { return workload.Span{Begin: begin, End: time.Now()} }

// copiesInSet returns how many members hold each acknowledged message.
func (o *oracle) copiesInSet() int { return min(cmp.Or(o.quota, len(o.members)), len(o.members)) }

func (o *oracle) enough(replicas []*server) bool {
	sites := map[int]bool{}
	for _, b := range replicas {
		sites[site(b.index)] = true
	}
	return len(replicas) >= o.minimum && len(sites) >= o.minZones
}

func (o *oracle) harmed(kinds ...harm) []*server {
	return filter(o.members, func(b *server) bool { return slices.Contains(kinds, b.harm) })
}

// acknowledgedLocked checks an acknowledgement against the disks as they are when it arrives.
func (s *sim) acknowledgedLocked(m *sent) {
	if s.void || !m.Begin.After(s.lastDamage) {
		return
	}
	holders := filter(s.brokers, func(b *server) bool { return b.disk.holds(m) })
	if !s.enough(holders) {
		s.failLocked(tooFewCopies, "%s is acknowledged, and only %v hold it", m.name, holders)
	}
	for _, b := range holders {
		b.harm = intact
	}
	if len(holders) == s.replicas {
		s.mayWait = false
		if s.view.master != nil && len(s.view.set) == s.replicas {
			s.forgotten = time.Time{}
		}
	}
	// A master has every message that was acknowledged before this one was sent.
	for _, other := range s.brokers {
		if last := s.lastAckLocked(other, m.Begin); last != nil && !s.excused(last.Span) && !m.master.disk.holds(last) {
			s.overlooked[[2]*server{m.master, other}] = true
			if other != m.master && s.overlooked[[2]*server{other, m.master}] {
				s.failLocked(twoMasters, "%s and %s acknowledge sends, each without the other's", m.master, other)
			}
		}
	}
}

func (s *sim) lastAckLocked(master *server, before time.Time) *sent {
	for _, m := range slices.Backward(s.acks) {
		if m.master == master && m.End.Before(before) {
			return m
		}
	}
	return nil
}

// frontierLocked returns the time before which the replica holds all that was promised, and reports
// whether it holds every acknowledged message.
func (s *sim) frontierLocked(b *server) (frontier time.Time, complete bool) {
	log := b.disk.log()
	frontier, complete = s.began, true
	for _, m := range s.acks {
		// The log holds whatever was answered before one of its messages was sent.
		if logHolds(log, m) {
			frontier = latest(frontier, m.Begin)
		} else if !s.excused(m.Span) {
			complete = false
		}
	}
	return frontier, complete
}

// bestLocked returns the replica that holds most, and its frontier.
func (s *sim) bestLocked(replicas []*server) (best *server, frontier time.Time) {
	for _, b := range replicas {
		if f, _ := s.frontierLocked(b); best == nil || f.After(frontier) {
			best, frontier = b, f
		}
	}
	return best, frontier
}

func (s *sim) damagedLocked(h harm, replicas ...*server) {
	s.lastDamage = time.Now()
	for _, b := range replicas {
		b.harm = max(h, b.harm)
	}
	s.judgeDamageLocked()
}

// judgeDamageLocked allows a loss if all members that hold some promise may have been harmed.
func (s *sim) judgeDamageLocked() {
	harmed := s.harmed(torn, restored, emptied)
	if len(harmed) == 0 || s.lossless {
		return
	}
	// The observer can miss the removal of a member, which then lacks messages.
	survivors := filter(s.harmed(intact), func(b *server) bool {
		_, complete := s.frontierLocked(b)
		return complete || s.quota > 0
	})
	// Without the controllers' record, nothing shows that a newcomer was in the set.
	if age := s.forgotten.Sub(s.grown); !s.forgotten.IsZero() && age > -observeTimeout && age < time.Second {
		s.mayWait = true
	}
	if len(survivors) > len(s.members)-s.copiesInSet() {
		s.exerciseLocked(oneSurvives)
		return
	}
	lostDisks := len(s.harmed(restored, emptied)) > 0
	s.mayWait, s.mayStrand = s.mayWait || lostDisks, s.mayStrand || lostDisks
	if len(s.harmed(emptied)) == len(s.members) {
		// An old copy brings back a store that the controllers may still count as a member.
		for _, b := range filter(s.brokers, func(b *server) bool { return b.harm == restored }) {
			frontier, _ := s.frontierLocked(b)
			s.allowLossLocked(frontier)
		}
		s.eventLocked("oracle: all of %v have lost their disks, so the group must wait", s.members)
		s.exerciseLocked(allLoseDisks)
		return
	}
	if !lostDisks && len(harmed) == len(s.members) {
		s.exerciseLocked(allLosePower)
	}
	_, frontier := s.bestLocked(s.members)
	outside := without(s.brokers, s.members...)
	if _, other := s.bestLocked(outside); len(outside) > 0 && !other.Before(frontier) {
		s.mayStrand = true
	}
	s.allowLossLocked(frontier)
}

func (s *sim) allowLossLocked(from time.Time) {
	s.eventLocked("oracle: promises since %s may be lost", stamp(from))
	s.losses = append(s.losses, since(from))
}

func (s *sim) viewChangedLocked(old view) {
	v := s.view
	if !s.enough(v.set) || slices.Equal(s.members, v.set) {
		return
	}
	// A group that new controllers found without any intact member is not the one that made promises.
	witnesses := s.harmed(intact)
	if !s.forgotten.IsZero() && len(without(witnesses, v.set...)) == len(witnesses) {
		return
	}
	// The observer may learn only after a master's end that it had shrunk the set.
	shrunk := old.master != nil && old.time.Before(old.master.halted.Add(observeTimeout)) &&
		slices.Contains(v.set, old.master) && len(without(v.set, s.members...)) == 0 &&
		(v.master == nil || v.epoch == old.epoch)
	// It can also miss a whole term of a master, or learn that a replaced store has come back.
	missedTerm := v.epoch > old.epoch+1 || v.epoch > old.epoch && old.master == nil
	if v.master == nil && !shrunk && !missedTerm {
		s.members = filter(s.brokers, func(b *server) bool {
			return slices.Contains(s.members, b) || b.harm == restored && slices.Contains(v.set, b)
		})
	} else {
		if len(without(v.set, s.members...)) > 0 {
			s.grown = time.Now()
		}
		replaced := filter(without(s.members, v.set...), func(b *server) bool { return b.harm == emptied })
		s.unproven = len(replaced) > 0 && s.quota > 0
		s.members = v.set
	}
	// The observer may also learn of an election only after its winner has lost its power or its disk.
	if shrunk || v.master == nil || v.master.halted.After(old.time) || len(s.harmed(emptied)) == len(s.members) {
		s.judgeDamageLocked()
	}
}

// judgeAbsencesLocked voids the run if the controllers must choose among replicas that cannot know
// that they lack something, while those that know better are out of reach.
func (s *sim) judgeAbsencesLocked() {
	if s.void || s.forgotten.IsZero() && len(s.harmed(restored)) == 0 {
		return
	}
	present := filter(s.members, func(b *server) bool {
		return b.running() && !b.process.stopping.Load() && b.process.pauses.Load() == 0 &&
			!b.process.troubled.Load() && !s.net.Impaired(b.host)
	})
	if !s.forgotten.IsZero() && slices.ContainsFunc(s.quorum, (*server).running) {
		// An empty store can found a group before a restarted replica, which no name server lists, is heard.
		founder := slices.ContainsFunc(s.brokers, func(b *server) bool { return b.harm == emptied })
		witnesses := filter(present, func(b *server) bool {
			return b.harm == intact && (!founder || b.process.started.Before(s.forgotten))
		})
		master := s.forgottenMaster
		s.void = len(witnesses) <= len(s.members)-s.copiesInSet() ||
			master.running() && slices.Contains(s.members, master) && !slices.Contains(present, master)
	}
	if len(s.harmed(restored)) > 0 && len(present) < len(s.members) &&
		time.Since(s.acks[len(s.acks)-1].End) > gracePeriod-time.Second {
		unaware := len(s.harmed(restored)) + len(s.members) - s.copiesInSet()
		s.void = s.void || unaware >= electorate(len(s.members))
	}
	if s.void {
		s.eventLocked("oracle: only %v of %v can be reached, so no promise holds", present, s.members)
	}
}

// electorate returns how many members of a set elect a master after the grace period.
func electorate(members int) int {
	if members == 2 {
		return 1
	}
	return majority(members)
}

// recoversWithoutLocked reports whether the group must recover while one replica stays down.
func (s *sim) recoversWithoutLocked(absent *server) bool {
	voters, members := len(without(s.harmed(intact), absent)), len(s.members)
	if members < s.strictest {
		members = s.replicas
	}
	return !s.void && !s.mayWait && !s.unproven && s.forgotten.IsZero() &&
		voters >= electorate(members) && voters > len(s.members)-s.copiesInSet()
}

// checkFlushedLocked checks that a power loss has left what the replica's process had held for a
// whole flush interval.
func (s *sim) checkFlushedLocked(b *server, before []byte) {
	after := b.disk.log()
	for _, m := range s.acks {
		if m.master == b && m.Begin.After(b.process.started) && time.Since(m.End) > flushInterval*6/5 &&
			logHolds(before, m) && !logHolds(after, m) {
			s.failLocked(notFlushed, "%s has lost %s, which it acknowledged at %s", b, m.name, stamp(m.End))
		}
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
