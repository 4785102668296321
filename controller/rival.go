package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/identity"
)

// A controller drops every raft message that carries another quorum id than its own, and then asks its
// members what they hold. Founders agree on one id in this way. A member that has a history under another
// id is a rival: it is reported, and the two never merge.

// rivalMemory is how long a rival counts as running after it has answered.
const rivalMemory = 3 * time.Second

var errFoundedTwice = errors.New("this controller has begun a new quorum, but is a member of an earlier one")

// rival is a member that holds the log of another quorum.
type rival struct {
	Member
	seen time.Time
}

// stage runs on the node's goroutine.
func (n *node) stage() identity.Stage {
	const foundingTerm = 1 // Raft gives it to the entries that name the founders, and to no leader.
	last, _ := n.Store.LastIndex()
	term, _ := n.Store.Term(last) // Both read memory.
	switch status := n.rn.BasicStatus(); {
	case term != foundingTerm || status.Lead != 0: // A log is empty only in a member that was added.
		return identity.Settled
	case status.GetTerm() > foundingTerm:
		return identity.Voted
	}
	return identity.Drawn
}

// watchRivals compares ids whenever there is a reason to, until ctx ends.
func (n *node) watchRivals(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.doubt:
			n.compareIDs(ctx)
			clock.Sleep(ctx, n.Clock, helloPeriod)
		}
	}
}

func (n *node) compareIDs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	members := n.status.Load().Members
	greetings := n.greetMembers(ctx, members)
	n.post(func() {
		for _, m := range members {
			if g, answered := greetings[m.ID]; answered && g.Standing != Stranger && n.outdated == nil {
				n.meet(m, g)
			}
		}
	})
}

// meet acts on the greeting of a member whose quorum has this controller as a member too.
func (n *node) meet(m Member, g greeting) {
	own := identity.Quorum{ID: n.Store.cluster.Load(), Stage: n.stage()}
	other := identity.Quorum{ID: g.Cluster, Stage: g.Stage}
	isFenced := slices.ContainsFunc(n.state.quorum.Fenced, func(f FencedMember) bool { return f.Cluster == g.Cluster })
	switch {
	case own.ConflictsWith(other) && !isFenced:
		n.rival.Store(&rival{m, n.Clock.Now()})
		n.Met(identity.Met(identity.QuorumName, other.ID, m.Addr))
	case !own.YieldsTo(other):
	case other.Stage == identity.Settled && g.Standing != Expected:
		n.outdated = errFoundedTwice
	default: // Its log is a prefix of the other's, and it keeps its term and its vote.
		_ = n.Store.setOwner(other.ID, n.id) // The next message of that member repeats a failed write.
	}
}

// runningRival returns the address of a rival that has answered recently, or "".
func (n *node) runningRival() string {
	if r := n.rival.Load(); r != nil && n.Clock.Now().Sub(r.seen) < rivalMemory {
		return r.Addr
	}
	return ""
}
