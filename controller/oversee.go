package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Plan returns the elections that are due: those of groups whose master is gone, if a replica could take over or if the loss
// is not recorded yet. It looks at what is and not at what has happened, so nothing that was missed or failed stays undone.
// A group that never had a master waits for its brokers to ask.
func Plan(s *State, l *Liveness, now time.Time, unclean bool) []*Elect {
	var out []*Elect
	for name, g := range s.groups {
		if g.awaitsReports() || g.awaitsUpgrade() != "" { // Its election is decided by reports.
			continue
		}
		if g.MasterEpoch == 0 || g.Master != noMaster && !l.Dead(Broker{name, g.Master}, now) {
			continue
		}
		e := Ballot(g, l, now)
		e.Trigger, e.MasterEpoch, e.Unclean, e.Reason = ByController, g.MasterEpoch, unclean, "there is no master"
		if g.Master != noMaster {
			e.Reason = l.Why(Broker{name, g.Master}, now)
		}
		if winner, _ := e.choose(g); winner != noMaster || g.Master != noMaster {
			out = append(out, e)
		}
	}
	return byGroup(out)
}

// byGroup sorts elections, so that equal states give equal plans.
func byGroup(due []*Elect) []*Elect {
	slices.SortFunc(due, func(a, b *Elect) int { return cmp.Compare(a.Name, b.Name) })
	return due
}

// reliefAfter is how long a master may be sick before a healthy replica replaces it. A master is
// also sick while too few replicas confirm its records, and those that have just returned may end
// that.
const reliefAfter = 300 * time.Millisecond

// recess is the time after a relief in which the master that it has brought is left alone. It doubles as long as one relief follows the other, so that
// a group none of whose members can confirm anything does not change its master all the time.
type recess struct {
	from time.Time
	time.Duration
	epoch int32 // of the master that was replaced
}

const (
	firstRecess   = 500 * time.Millisecond
	longestRecess = 10 * time.Second
	// calm is how long after a recess nothing must have happened for the next relief to count as the first one.
	calm = 2 * time.Second
)

// follows tells whether there was no other election since the relief, until the master of an epoch is to be replaced.
func (r recess) follows(epoch int32) bool { return epoch <= r.epoch+1 }

func (r recess) over(epoch int32, now time.Time) bool {
	return !r.follows(epoch) || now.Sub(r.from) >= r.Duration
}

// next is the recess after the relief, now, of the master of an epoch.
func (r recess) next(epoch int32, now time.Time) recess {
	if !r.follows(epoch) || now.Sub(r.from) > 2*r.Duration+calm {
		return recess{now, firstRecess, epoch}
	}
	return recess{now, min(2*r.Duration, longestRecess), epoch}
}

// failures holds the masters of a group that were relieved one after the other, each sick from its
// election on. A broken link between two sites has that effect, and no election mends it.
type failures struct {
	masters []int64
	epoch   int32     // Of the last of them.
	at      time.Time // When it was relieved.
}

// failuresLifetime is how long such a replica is not made master again by a relief.
const failuresLifetime = time.Minute

// current returns the masters, unless the present one has been well since or was elected otherwise.
func (f failures) current(g *Group, l *Liveness, now time.Time) []int64 {
	since := now.Sub(f.at)
	if g.MasterEpoch != f.epoch+1 || since > failuresLifetime || since-l.SickFor(Broker{g.Name, g.Master}, now) > calm {
		return nil
	}
	return f.masters
}

// next adds the present master, which is being relieved.
func (f failures) next(g *Group, l *Liveness, now time.Time) failures {
	return failures{append(slices.Clone(f.current(g, l, now)), g.Master), g.MasterEpoch, now}
}

// relief returns the elections that replace live but sick masters by healthy members. A master is
// replaced only if enough other replicas are healthy to confirm records without it. Those need not
// be in sync yet.
func relief(s *State, l *Liveness, now time.Time, failed map[string]failures) []*Elect {
	var out []*Elect
	for name, g := range s.groups {
		if g.Master == noMaster || l.SickFor(Broker{name, g.Master}, now) < reliefAfter {
			continue
		}
		e := Ballot(g, l, now)
		others := slices.DeleteFunc(without(g.electable(), []int64{g.Master}), func(id int64) bool {
			v, alive := e.Alive[id]
			return !alive || v.Sick || l.back(Broker{name, id}, now)
		})
		// A master that reaches other replicas is not the one that is cut off, so the role stays among them.
		trusted := among(others, g.SyncStateSet)
		if len(trusted) == 0 {
			trusted = among(others, g.Eligible)
		}
		trusted = without(trusted, failed[name].current(g, l, now))
		best := e.best(e.shortlist(g, trusted), noMaster)
		if best == noMaster || len(others) < int(g.Replicas[best].MinInSync) || !g.spansZones(best, others) {
			continue
		}
		e.Trigger, e.Broker, e.MasterEpoch = ByOperator, best, g.MasterEpoch
		e.Reason = fmt.Sprintf("master %d is unhealthy: its disk is full, slow or hangs, its log is damaged, "+
			"or its replicas do not confirm what it takes", g.Master)
		out = append(out, e)
	}
	return byGroup(out)
}

// among returns the ids that are in set.
func among(ids, set []int64) []int64 { return without(ids, without(ids, set)) }

// Ballot returns an election of the group with what is known of its replicas.
func Ballot(g *Group, l *Liveness, now time.Time) *Elect {
	e := &Elect{Cluster: g.Cluster, Name: g.Name, Alive: map[int64]Vitals{}}
	for id, r := range g.Replicas {
		b := Broker{g.Name, id}
		v := l.Known(b)
		if l.Alive(b, now) && !r.Replaced {
			e.Alive[id] = v
		}
		e.KnownEpoch = max(e.KnownEpoch, v.Epoch)
	}
	return e
}

// Living returns the replicas of a group that are not known to be dead.
func Living(g *Group, l *Liveness, now time.Time) (ids []int64) {
	if g == nil {
		return nil
	}
	for id := range g.Replicas {
		if !l.Dead(Broker{g.Name, id}, now) {
			ids = append(ids, id)
		}
	}
	return sorted(ids)
}
