package identity

import (
	"slices"
	"time"
)

// maxRemembered bounds the former owners of a name, and its strangers. The newest ones are kept.
const maxRemembered = 16

// Name is what a name server remembers of a broker name. No id is in it twice. Its methods do not modify
// the slices, so a copy stays as it is.
type Name struct {
	Owner History `json:"owner"`
	// Former have lost the name while they were absent. The earliest comes first.
	Former []History `json:"former,omitempty"`
	// Strangers do not get the name by the owner's absence, however long that is. Assign gives it
	// to one.
	Strangers []Stranger `json:"strangers,omitempty"`
	// Replicas has the sorted addresses for which an empty broker waits before it founds another
	// group. It is empty unless controllers elect the owner's master.
	Replicas []string `json:"replicas,omitempty"`
}

// Stranger is a history that was seen beside the living owner of a name, or that an operator has ruled out.
type Stranger struct {
	History
	// Returned means that it has owned the name before.
	Returned bool `json:"returned,omitempty"`
	// doubtedSince is the time of its first claim, until the owner is known to have lived after that.
	doubtedSince time.Time
}

// Claim is a broker's registration under a name.
type Claim struct {
	ID   uint64
	Addr string
	// Slave means that the broker has a fixed role in which it takes no sends.
	Slave bool
	// RefusedFor is the owner for whose sake this name server has last refused the broker, or
	// Unknown.
	RefusedFor uint64
}

// Presence describes the owner's registered brokers, apart from one at the address of the claim. Its slaves
// count only against a slave: a master with a new store must be able to start beside them.
type Presence struct {
	// Living means that one of them has been heard recently.
	Living bool
	// Heard is the last sign of life of any. It is zero if none is registered.
	Heard time.Time
}

// Admits reports whether a broker may be in the routes of the name. The slave of a former owner may,
// because it can hold the last copy of that owner's messages.
func (n *Name) Admits(c Claim) bool {
	isFormerSlave := c.Slave && n.former(c.ID) >= 0
	return !Differ(n.Owner.ID, c.ID) || isFormerSlave
}

// Claim records a registration, after which Admits decides on it. It returns the histories to report.
func (n *Name) Claim(c Claim, owner Presence, now time.Time) (met []History) {
	claimant := History{ID: c.ID, Addrs: []string{c.Addr}}
	n.recall(c)
	former := n.former(c.ID)
	stranger := n.stranger(c.ID)
	switch {
	case c.ID == Unknown:
		return nil
	case n.Owner.ID == Unknown:
		n.Owner = claimant
	case n.Admits(c):
	case former >= 0 && owner.Living:
		n.Strangers = remember(n.Strangers, Stranger{History: n.Former[former], Returned: true})
		n.Former = slices.Concat(n.Former[:former], n.Former[former+1:])
		met = n.claimAgain(len(n.Strangers)-1, c, owner)
	case former >= 0:
		met = append(slices.Clone(n.Former[former+1:]), n.Owner)
		n.pass(n.Former[former])
	case stranger >= 0:
		met = n.claimAgain(stranger, c, owner)
	case !owner.Living:
		n.pass(claimant)
	case c.Slave: // Its master decides whether the history is a stranger.
		met = []History{claimant}
	default:
		n.Strangers = remember(n.Strangers, Stranger{History: claimant, doubtedSince: now})
	}
	n.locate(c)
	return met
}

// recall restores what a name server has lost with its files, from a broker that it has refused
// before.
func (n *Name) recall(c Claim) {
	if !Differ(c.ID, c.RefusedFor) {
		return
	}
	if n.Owner.ID == Unknown {
		n.Owner = History{ID: c.RefusedFor}
	} else if c.Slave { // Its master decides whether the history is a stranger.
		return
	}
	if c.ID != n.Owner.ID && n.former(c.ID) < 0 && n.stranger(c.ID) < 0 {
		n.Strangers = remember(n.Strangers, Stranger{History: History{ID: c.ID}})
	}
}

// claimAgain takes a further claim of a stranger. A host can fail without closing its connections, so
// an owner may have seemed to live at the first claim although it was gone.
func (n *Name) claimAgain(i int, c Claim, owner Presence) (met []History) {
	n.Strangers = slices.Clone(n.Strangers)
	s := &n.Strangers[i]
	if s.Returned {
		met = append(met, n.Owner)
	}
	silentSinceClaim := !owner.Heard.IsZero() && !owner.Heard.After(s.doubtedSince)
	if !silentSinceClaim {
		s.doubtedSince = time.Time{}
		met = append(met, History{ID: c.ID, Addrs: []string{c.Addr}})
	}
	wasGone := silentSinceClaim && !owner.Living
	// An owner whose addresses have all gone to others is not just restarting. So it is when the
	// disks of a former owner return one by one.
	isElsewhere := func(addr string) bool { return addr != c.Addr }
	isReplaced := s.Returned && !c.Slave && !owner.Living && !slices.ContainsFunc(n.Owner.Addrs, isElsewhere)
	if wasGone || isReplaced {
		n.pass(s.History)
	}
	return met
}

// pass gives the name to another history.
func (n *Name) pass(to History) {
	n.Former = slices.DeleteFunc(remember(n.Former, n.Owner), func(h History) bool { return h.ID == to.ID })
	n.Strangers = slices.DeleteFunc(slices.Clone(n.Strangers), func(s Stranger) bool { return s.ID == to.ID })
	n.Owner = to
	n.Replicas = nil
}

// NoteReplica follows an admitted claim of a broker that controllers lead. present has the addresses
// of the name's other registered brokers. A master has the whole log, so nobody need wait for a
// replica that is absent beside it, and may have been replaced long ago.
func (n *Name) NoteReplica(c Claim, isMaster bool, present []string) {
	if c.ID == Unknown || c.ID != n.Owner.ID {
		return
	}
	if !isMaster {
		present = n.Replicas
	}
	n.Replicas = slices.Compact(slices.Sorted(slices.Values(slices.Concat(present, []string{c.Addr}))))
}

// histories returns all that the name remembers, after it has made them its own to modify.
func (n *Name) histories() []*History {
	n.Former = slices.Clone(n.Former)
	n.Strangers = slices.Clone(n.Strangers)
	all := []*History{&n.Owner}
	for i := range n.Former {
		all = append(all, &n.Former[i])
	}
	for i := range n.Strangers {
		all = append(all, &n.Strangers[i].History)
	}
	return all
}

// locate records the address of a claim. An address belongs to the history that was last seen at it.
func (n *Name) locate(c Claim) {
	for _, h := range n.histories() {
		if h.ID == c.ID {
			h.seenAt(c.Addr)
		} else if i := slices.Index(h.Addrs, c.Addr); i >= 0 {
			h.Addrs = slices.Concat(h.Addrs[:i], h.Addrs[i+1:])
		}
	}
}

// Assign is an operator's command that gives the name to the history at an address, and makes all others
// strangers. It reports whether there is such a history.
func (n *Name) Assign(addr string) bool {
	all := n.histories()
	i := slices.IndexFunc(all, func(h *History) bool { return slices.Contains(h.Addrs, addr) })
	if i < 0 {
		return false
	}
	n.pass(*all[i])
	for _, h := range n.Former {
		n.Strangers = remember(n.Strangers, Stranger{History: h})
	}
	for i := range n.Strangers {
		n.Strangers[i] = Stranger{History: n.Strangers[i].History}
	}
	n.Former = nil
	return true
}

func (n *Name) former(id uint64) int {
	return slices.IndexFunc(n.Former, func(h History) bool { return h.ID == id })
}

func (n *Name) stranger(id uint64) int {
	return slices.IndexFunc(n.Strangers, func(s Stranger) bool { return s.ID == id })
}

func remember[T any](list []T, newest T) []T {
	return append(slices.Clone(list[max(0, len(list)+1-maxRemembered):]), newest)
}
