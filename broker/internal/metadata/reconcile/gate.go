package reconcile

import (
	"errors"
	"sync/atomic"
	"time"
)

// Gate holds the requests of clients while a returning broker may lack definitions. The zero value is open.
type Gate struct {
	opened atomic.Pointer[chan struct{}] // It is closed when the gate opens, and nil while the gate is open.
}

// IsOpen reports whether requests may be served. It does not block or allocate.
func (g *Gate) IsOpen() bool { return g.opened.Load() == nil }

var errHeld = errors.New("the broker has just started, and holds its clients until it has the users and topics " +
	"of the other broker groups")

// Check returns an error while the gate is closed.
func (g *Gate) Check() error {
	if g.IsOpen() {
		return nil
	}
	return errHeld
}

// Wait reports whether the gate opens within a time.
func (g *Gate) Wait(limit time.Duration) bool {
	if opened := g.opened.Load(); opened != nil {
		timer := time.NewTimer(limit)
		defer timer.Stop()
		select {
		case <-*opened:
		case <-timer.C:
			return false
		}
	}
	return true
}

func (g *Gate) close() { g.opened.CompareAndSwap(nil, new(make(chan struct{}))) }

func (g *Gate) open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

// sighting is what a broker has last learned of one broker group.
type sighting struct {
	member  bool // The group is on the cluster's list.
	own     bool // It is this broker's own group, whose master was asked.
	pending bool // It has not been asked yet.
	refuses bool // It has answered that it does not reconcile with this broker, so waiting would not help.
	ahead   bool // It has answered with entries that this broker lacks.
	level   bool // It has answered, and this broker lacks none of its entries.
	serving bool // Its master has answered, and serves clients.
	checked bool // It has said that it is checked.
}

// judge decides from the sightings of all groups whether a broker may serve, and whether it is checked,
// which means that it has every change that was made while it was away, as far as that can be known.
//
// A broker that serves has passed this test itself, or has given up waiting. So one of those vouches for
// the absent groups. Brokers that return together do not vouch for each other, unless no group is absent.
func judge(groups []sighting) (serves, checked bool) {
	members := 0
	all := true
	answered := true
	for _, g := range groups {
		if g.own && g.level && g.serving {
			return true, g.checked
		}
	}
	for _, g := range groups {
		if g.own {
			continue
		}
		if g.ahead || g.pending {
			return false, false
		}
		if g.member {
			members = members + 1
			all = all && g.level
			answered = answered && (g.level || g.refuses)
			serves = serves || g.level && g.serving
			checked = checked || g.level && g.serving && g.checked
		}
	}
	return serves || answered, checked || all && members > 0
}
