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
	// Strangers get the name only by Assign, or as heirs.
	Strangers []Stranger `json:"strangers,omitempty"`
}

// Stranger is a history that was seen beside the living owner of a name, or that an operator has ruled out.
type Stranger struct {
	History
	// Returned means that it has owned the name before.
	Returned bool `json:"returned,omitempty"`
	// Heir means that it is taking the owner's place, so it gets the name once the owner is absent. It has
	// returned at an address of the owner, as with a mounted disk, or the owner has yielded to it.
	Heir bool `json:"heir,omitempty"`
	// doubtedSince is the time of its first claim, until the owner is known to have lived after that.
	doubtedSince time.Time
}

// Claim is a broker's registration under a name.
type Claim struct {
	ID   uint64
	Addr string
	// Slave means that the broker has a fixed role in which it takes no sends.
	Slave bool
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
		met = n.claimAgain(len(n.Strangers)-1, claimant, owner)
	case former >= 0:
		met = append(slices.Clone(n.Former[former+1:]), n.Owner)
		n.pass(n.Former[former])
	case stranger >= 0:
		met = n.claimAgain(stranger, claimant, owner)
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

// claimAgain takes a further claim of a stranger. A host can fail without closing its connections, so
// an owner may have seemed to live at the first claim although it was gone.
func (n *Name) claimAgain(i int, claimant History, owner Presence) (met []History) {
	n.Strangers = slices.Clone(n.Strangers)
	s := &n.Strangers[i]
	if s.Returned && slices.Contains(n.Owner.Addrs, claimant.Addrs[0]) {
		s.Heir = true
	}
	silentSinceClaim := !owner.Heard.IsZero() && !owner.Heard.After(s.doubtedSince)
	succeeds := s.Heir || silentSinceClaim
	if s.Returned || s.Heir {
		met = append(met, n.Owner)
	}
	switch {
	case succeeds && !owner.Living:
		n.pass(s.History)
	case !silentSinceClaim:
		s.doubtedSince = time.Time{}
		met = append(met, claimant)
	}
	return met
}

// pass gives the name to another history. The heirs of the last owner are not its heirs.
func (n *Name) pass(to History) {
	n.Former = slices.DeleteFunc(remember(n.Former, n.Owner), func(h History) bool { return h.ID == to.ID })
	n.Strangers = slices.DeleteFunc(slices.Clone(n.Strangers), func(s Stranger) bool { return s.ID == to.ID })
	for i := range n.Strangers {
		n.Strangers[i].Heir = false
	}
	n.Owner = to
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

// Yield takes the word of one of the owner's replicas that its controllers now know another history.
func (n *Name) Yield(to uint64) {
	if !Differ(n.Owner.ID, to) {
		return
	}
	if n.stranger(to) < 0 { // It may claim the name before the owner's other replicas have left.
		n.Former = slices.DeleteFunc(slices.Clone(n.Former), func(h History) bool { return h.ID == to })
		n.Strangers = remember(n.Strangers, Stranger{History: History{ID: to}})
	}
	n.Strangers = slices.Clone(n.Strangers)
	n.Strangers[n.stranger(to)].Heir = true
}

// Assign is an operator's order that gives the name to the history at an address, and makes all others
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
