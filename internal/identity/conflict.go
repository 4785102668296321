package identity

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// MaxConflicts bounds the conflicts of one kind that a server keeps. It keeps the first ones.
	MaxConflicts = 32
	// maxAddrs bounds the addresses that are kept of one history. The newest ones are kept.
	maxAddrs = 8
	// QuorumName stands in a Conflict for the name of a controller quorum.
	QuorumName = "controllers"
)

// Kind says what a server has met.
type Kind string

const (
	// SecondHistory is a quorum or a broker group that has the name of another one.
	SecondHistory Kind = "history"
	// Twin is a broker that claims the place of a running replica of its own history.
	Twin Kind = "twin"
)

// History is an id, and where its servers were seen.
type History struct {
	ID    uint64   `json:"id"`
	Addrs []string `json:"addrs,omitempty"`
}

// seenAt adds addresses. It does not modify the former slice.
func (h *History) seenAt(addrs ...string) {
	for _, addr := range addrs {
		if addr != "" && !slices.Contains(h.Addrs, addr) {
			h.Addrs = append(slices.Clone(h.Addrs[max(0, len(h.Addrs)+1-maxAddrs):]), addr)
		}
	}
}

// Conflict is the record of a meeting with a server that does not belong.
type Conflict struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"` // A broker name, or QuorumName.
	// Other describes that server. The ID of a Twin is the broker id that it claims.
	Other   History `json:"other"`
	SinceMs int64   `json:"sinceMs"`
}

// Met returns the conflict with a second history.
func Met(name string, id uint64, addrs ...string) Conflict {
	return Conflict{Kind: SecondHistory, Name: name, Other: History{ID: id, Addrs: addrs}}
}

// MetTwin returns the conflict with a broker that claims the broker id of a running one.
func MetTwin(name string, brokerID int64, addrs ...string) Conflict {
	return Conflict{Kind: Twin, Name: name, Other: History{ID: uint64(brokerID), Addrs: addrs}}
}

// String describes the conflict in alerts. It has no words, because alerts are translated.
func (c Conflict) String() string {
	return strings.ToValidUTF8(fmt.Sprintf("%s/%d [%s] %s", c.Name, c.Other.ID, strings.Join(c.Other.Addrs, " "),
		time.UnixMilli(c.SinceMs).UTC().Format(time.RFC3339)), "?")
}

// Conflicts has at most one conflict for each kind, name and id. A list is never modified.
type Conflicts []Conflict

func (l Conflicts) index(c Conflict) int {
	return slices.IndexFunc(l, func(old Conflict) bool {
		return old.Kind == c.Kind && old.Name == c.Name && old.Other.ID == c.Other.ID
	})
}

// Has reports whether the list has the conflict with all its addresses.
func (l Conflicts) Has(c Conflict) bool {
	i := l.index(c)
	return i >= 0 && !slices.ContainsFunc(c.Other.Addrs, func(addr string) bool {
		return addr != "" && !slices.Contains(l[i].Other.Addrs, addr)
	})
}

// With returns the list with one more conflict, or with more addresses of a known one.
func (l Conflicts) With(c Conflict) (_ Conflicts, changed bool) {
	i := l.index(c)
	isFull := i < 0 && len(l.Of(c.Kind)) >= MaxConflicts
	hasAllAddrs := i >= 0 && len(l[i].Other.Addrs) >= maxAddrs
	if isFull || hasAllAddrs || l.Has(c) {
		return l, false
	}
	next := slices.Clone(l)
	if i < 0 {
		i = len(next)
		next = append(next, c)
		next[i].Other.Addrs = nil
	}
	next[i].Other.seenAt(c.Other.Addrs...)
	return next, true
}

// Of returns the conflicts of one kind.
func (l Conflicts) Of(kind Kind) Conflicts {
	return slices.DeleteFunc(slices.Clone(l), func(c Conflict) bool { return c.Kind != kind })
}
