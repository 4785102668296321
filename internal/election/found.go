package election

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// Found decides the first election of controllers that have no record of the group. The group may
// be new, or the controllers may have lost their disks. Found returns the id that the stores know
// for the group, which is 0 for a new one.
//
// It waits for a report from every member of the newest membership that a store has kept, because
// at least one of them would know of a later membership. If no store has kept a membership, it
// waits for every broker that a name server lists.
func Found(replicas []Replica) (v Verdict, group uint64) {
	b := Ballot{Replicas: slices.Clone(replicas)}
	reporters := b.filter(func(r *Replica) bool { return r.Report != nil })
	newest, agreed := newestMembership(reporters)
	if !agreed {
		return Verdict{}, 0
	}
	b.Group = newest.Group
	b.Laggards = newest.Laggards
	b.Unsynced = newest.Unsynced
	var awaited []string
	unheard := maps.Clone(newest.Members)
	for _, r := range reporters {
		r.Member = newest.Group == 0 // In a new group, every replica that reports is a member.
		hasGroupsStore := r.Report.Known.Group == newest.Group
		for id, addr := range newest.Members {
			// A replica answers for a member if it has that member's address or store. With a
			// store that is not the group's it ends the wait, but does not count as a member.
			hasMembersStore := r.ID == id && hasGroupsStore
			answersForMember := r.Addr == addr || hasMembersStore
			if !answersForMember {
				continue
			}
			delete(unheard, id)
			r.Member = hasGroupsStore
			if hasGroupsStore && id == newest.Master {
				b.Former = r.ID
			}
		}
		if newest.Group == 0 {
			awaited = append(awaited, r.Report.Listed...)
		}
	}
	awaited = slices.DeleteFunc(awaited, func(addr string) bool { return slices.Contains(addrs(reporters), addr) })
	awaited = slices.AppendSeq(awaited, maps.Values(unheard))
	slices.Sort(awaited)
	peersUnknown := slices.ContainsFunc(reporters, func(r *Replica) bool {
		return r.Report.Log.Epoch > newest.Epoch && r.Waited < Grace
	})
	doubtful := b.Group != 0 && b.dropUnelectableAhead()
	switch {
	case len(awaited) > 0:
		return Verdict{Missing: slices.Compact(awaited)}, b.Group
	case !b.held(b.filter(func(r *Replica) bool { return r.Member && r.Report != nil })):
		return Verdict{}, b.Group
	case peersUnknown:
		return Verdict{InGrace: true}, b.Group
	}
	v = b.Highest()
	v.Lossy = v.Lossy && b.Group != 0
	v.Doubtful = doubtful
	if invariant.Enabled {
		b.check(v)
	}
	return v, b.Group
}

// newestMembership returns false if the stores belong to different groups.
func newestMembership(reporters []*Replica) (newest Membership, agreed bool) {
	for _, r := range reporters {
		switch known := &r.Report.Known; {
		case known.Group == 0:
		case newest.Group != 0 && newest.Group != known.Group:
			return Membership{}, false
		case newest.Group == 0 || known.Compare(&newest) > 0:
			newest = *known
		}
	}
	return newest, true
}
