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

var errHeld = errors.New(
	"the broker has just started, and holds its clients until it has the cluster's users and topics")

// Check returns an error while the gate is closed.
func (g *Gate) Check() error {
	if g.IsOpen() {
		return nil
	}
	return errHeld
}

// Wait reports whether the gate opens within limit.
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

// groupView is what this broker has last learned about one broker group.
type groupView struct {
	member   bool // The group is on the cluster's list.
	own      bool // It is this broker's own group, whose master was asked.
	pending  bool // It has not been asked yet.
	refuses  bool // It has answered that it does not reconcile with this broker, so waiting would not help.
	hasNews  bool // It has answered with entries that this broker lacks.
	caughtUp bool // It has answered, and this broker lacks none of its entries.
	serving  bool // Its master has answered, and serves clients.
	checked  bool // It has answered that it has every change that was made while it was away.
}

// decideGate decides whether a broker may serve clients. checked reports that the broker also has
// every change that was made while it was away, as far as that can be known.
//
// A broker may serve if it has all entries of its own master, and that master serves. Otherwise it
// must have asked every group, and lack no entry of those that answer. Then one of two things
// suffices: a member serves, or all members have answered. A member that serves has passed this
// test itself or has given up waiting, so its entries are taken to include those of the absent
// members. Brokers that return together do not serve yet, so they cannot rely on each other in this
// way.
func decideGate(groups []groupView) (serves, checked bool) {
	for _, g := range groups {
		if g.own && g.caughtUp && g.serving {
			return true, g.checked
		}
	}
	var members, answered, caughtUp int
	for _, g := range groups {
		if g.own {
			continue
		}
		if g.hasNews || g.pending {
			return false, false
		}
		if !g.member {
			continue
		}
		members++
		if g.caughtUp || g.refuses {
			answered++
		}
		if g.caughtUp {
			caughtUp++
		}
		if g.caughtUp && g.serving {
			serves = true
			checked = checked || g.checked
		}
	}
	hasEntriesOfAll := members > 0 && caughtUp == members
	return serves || answered == members, checked || hasEntriesOfAll
}
