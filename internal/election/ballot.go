package election

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// Grace is how long an election among restarted replicas waits for those that are still absent.
const Grace = 10 * time.Second

// Replica is a registered replica that may become master.
type Replica struct {
	ID   int64
	Addr string
	// Member means that the replica is in the SyncStateSet or eligible.
	Member bool
	// Report is nil unless the replica lives and has reported.
	Report *Report
	// Waited is the time since its first report in this election.
	Waited time.Duration
}

// Ballot holds the facts from which an election is decided.
type Ballot struct {
	Group    uint64
	Replicas []Replica
	// Laggards is the number of members that may lack a confirmed record. A member whose store has
	// been replaced is missing from Replicas, and does not lower this number.
	Laggards int
	// Unsynced is the same for the members' disks. It is 0, or at least Laggards (Rule.Unsynced).
	Unsynced int
	// Former is the last master, which held every confirmed record.
	Former int64
}

// Verdict is the outcome of a Ballot.
type Verdict struct {
	// Complete are the replicas that may become master. If there is none, the group waits.
	Complete []int64
	// Lossy means that every replica which had to hold the last confirmed records is torn, or has
	// lost power before it synced them. The controllers also set it when they override the rule.
	Lossy bool
	// Doubtful means that a member which cannot be elected has a longer log, and that the others would
	// lack confirmed records if just one of them ran on an old copy of its disk.
	Doubtful bool
	// Missing are the addresses of the replicas for whose reports the group waits.
	Missing []string
	// InGrace means that the election will take place after Grace, even without the Missing
	// replicas.
	InGrace bool
}

// Decide applies the rule to reports that are all for the sealed epoch.
func (b *Ballot) Decide() Verdict {
	v := b.decide()
	if invariant.Enabled {
		b.check(v)
	}
	return v
}

// check asserts that a verdict names only replicas that have reported an electable store, and none
// while the group waits.
func (b *Ballot) check(v Verdict) {
	waits := len(v.Missing) > 0 || v.InGrace
	invariant.Check(!waits || len(v.Complete) == 0, "%v are complete while the group waits", v.Complete)
	for _, id := range v.Complete {
		isElectable := func(r Replica) bool { return r.ID == id && r.Report != nil && r.Report.Electable() }
		invariant.Check(slices.ContainsFunc(b.Replicas, isElectable), "replica %d is complete, but not electable", id)
	}
}

// decide applies step 2 of the rule, and step 3 if that finds no complete member.
func (b *Ballot) decide() Verdict {
	if complete := b.proven(); len(complete) > 0 {
		return Verdict{Complete: complete}
	}
	// The rest works on a copy, in which a member whose report is dropped counts as missing.
	b = new(*b)
	b.Replicas = slices.Clone(b.Replicas)
	doubtful := b.dropUnelectableAhead()
	members := b.filter(func(r *Replica) bool { return r.Member })
	heard := b.filter(func(r *Replica) bool { return r.Member && r.Report != nil })
	intact := b.intactMembers(0)
	missing := b.filter(func(r *Replica) bool { return r.Member && r.Report == nil })
	if len(missing) > 0 {
		// Fewer than Laggards + 1 members might all lack a confirmed record.
		quorum := max(majority(len(members)), b.Laggards+1)
		suffice := func(members []*Replica) bool { return len(members) >= quorum && b.covers(members) }
		if !suffice(b.intactMembers(Grace)) {
			return Verdict{Missing: addrs(missing), InGrace: suffice(intact)}
		}
	} else if !b.held(heard) {
		return Verdict{} // The stores of too many members were replaced, so waiting cannot help.
	}
	// If the intact members do not cover the confirmed records, a replica outside the members may
	// have the last copy of one. The election then waits up to Grace for every absent replica.
	absent := b.filter(func(r *Replica) bool { return r.Report == nil })
	inGrace := slices.ContainsFunc(heard, func(r *Replica) bool { return r.Waited < Grace })
	if !b.covers(intact) && len(absent) > 0 && inGrace {
		return Verdict{Missing: addrs(absent), InGrace: true}
	}
	v := b.Highest()
	v.Doubtful = doubtful
	return v
}

// dropUnelectableAhead drops the reports of intact members that cannot be elected, and whose logs
// are ahead of all electable logs. Such a member may hold the last copy of a confirmed record, so
// its report must not count towards electing a shorter log. The result is Verdict.Doubtful for an
// election among the rest.
func (b *Ballot) dropUnelectableAhead() (doubtful bool) {
	v := b.Highest()
	// These electable logs all end at one position, so the first stands for all.
	highest := b.filter(func(r *Replica) bool { return slices.Contains(v.Complete, r.ID) })
	dropped := false
	for _, r := range b.intactMembers(0) {
		if len(highest) > 0 && !r.Report.Electable() && r.Report.Log.Compare(v.position(highest[0].Report)) > 0 {
			r.Report = nil
			dropped = true
		}
	}
	// Laggards + 1 members have only one sure copy of a confirmed record among them.
	return dropped && len(b.intactMembers(0)) <= b.Laggards+1
}

// proven returns the members whose logs are known to hold every confirmed record.
func (b *Ballot) proven() (complete []int64) {
	witnesses := b.filter(func(r *Replica) bool {
		return r.Member && r.Report != nil && r.Report.Continuous && r.Report.Electable()
	})
	for _, candidate := range witnesses {
		support := slices.DeleteFunc(slices.Clone(witnesses), func(w *Replica) bool {
			return w.Report.Log.Compare(candidate.Report.Log) > 0
		})
		if b.covers(support) {
			complete = append(complete, candidate.ID)
		}
	}
	return complete
}

// held reports whether one of these members must have held every confirmed record.
func (b *Ballot) held(members []*Replica) bool {
	return len(members) > b.Laggards || slices.ContainsFunc(members, func(r *Replica) bool { return r.ID == b.Former })
}

// covers reports whether one of these intact members must still hold every confirmed record. If they are
// too few to include a disk that has it, those that have lost power do not count.
func (b *Ballot) covers(members []*Replica) bool {
	if len(members) <= b.Unsynced {
		members = slices.DeleteFunc(slices.Clone(members), func(r *Replica) bool { return r.Report.LostPower })
	}
	return b.held(members)
}

// Highest returns the electable replicas with the highest log, whether or not the rule is met. Where
// intact members hold every confirmed record, a torn log counts only as far as it was synced, because
// the rest may have holes.
func (b *Ballot) Highest() Verdict {
	v := Verdict{Lossy: !b.covers(b.intactMembers(0))}
	candidates := b.filter(func(r *Replica) bool {
		if r.Report == nil || !r.Report.Electable() {
			return false
		}
		return r.Member || r.Report.Known.Group == b.Group
	})
	compare := func(x, y *Replica) int {
		if order := v.position(x.Report).Compare(v.position(y.Report)); order != 0 || x.Report.Torn == y.Report.Torn {
			return order
		}
		if x.Report.Torn {
			return -1
		}
		return 1
	}
	for _, r := range candidates {
		if compare(r, slices.MaxFunc(candidates, compare)) == 0 {
			v.Complete = append(v.Complete, r.ID)
		}
	}
	return v
}

func (v *Verdict) position(r *Report) Position {
	if r.Torn && !v.Lossy {
		return r.Synced
	}
	return r.Log
}

// intactMembers returns the members that are not torn and have reported for at least this long.
func (b *Ballot) intactMembers(waited time.Duration) []*Replica {
	return b.filter(func(r *Replica) bool {
		return r.Member && r.Report != nil && !r.Report.Torn && r.Waited >= waited
	})
}

// majority returns the number of members that are a majority. Of two members one suffices, because a
// pair could otherwise never go on without a member.
func majority(members int) int {
	if members == 2 {
		return 1
	}
	return members/2 + 1
}

func (b *Ballot) filter(match func(*Replica) bool) (matches []*Replica) {
	for i := range b.Replicas {
		if match(&b.Replicas[i]) {
			matches = append(matches, &b.Replicas[i])
		}
	}
	return matches
}

func addrs(replicas []*Replica) (list []string) {
	for _, r := range replicas {
		list = append(list, r.Addr)
	}
	return list
}
