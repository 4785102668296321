package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/identity"
)

// greeting is what a member tells another one that starts without a log.
type greeting struct {
	Cluster uint64 // the quorum that the speaker belongs to; 0: none yet, it starts as well
	First   uint64 // clusterID of the quorum that the speaker would found
	Standing

	Leader  *Member        // It is empty if the speaker knows none.
	Promise promise        // What the speaker has heard from the member that asks.
	Lost    bool           // The speaker has lost its log or only joins, and founds no quorum.
	Draws   bool           // It is always true. The latest release draws no id for a new quorum without it.
	Stage   identity.Stage // How firmly it holds Cluster.
}

// Standing is the place of a controller in a quorum.
type Standing string

// The places.
const (
	Stranger Standing = "stranger"
	Learner  Standing = "learner"  // was added, and has no vote yet
	Expected Standing = "expected" // votes, and has never taken part
	Voter    Standing = "voter"    // has voted or acknowledged: without its log it cannot come back
)

const (
	// helloPeriod is the time between two rounds of greetings.
	helloPeriod = 200 * time.Millisecond
	// helloNotice is how often the wait is logged, in rounds.
	helloNotice = 50
)

// Errors of a start.
var (
	// ErrLostLog means that a member that has taken part in its quorum starts without a log.
	ErrLostLog = errors.New("the quorum knows this controller, but its log is gone")
	// ErrOtherQuorum is wrapped when the members are configured for different quorums.
	ErrOtherQuorum = errors.New("configured for another quorum: controllerDLegerGroup and the ids of controllerDLegerPeers must be the same everywhere")
)

// begin finds out how a member without a log starts: as a founder of the quorum (fresh), once a majority of the founders is
// there; or as a newcomer who gets the log from the leader. A member with a log goes on with it.
func (n *node) begin(ctx context.Context) (fresh bool, err error) {
	tick := n.Clock.NewTicker(helloPeriod)
	defer tick.Stop()
	for round := 0; ; round++ {
		if decided, fresh, err := n.tryBegin(ctx, round%helloNotice == helloNotice-1); decided || err != nil {
			return fresh, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false, nil
		}
	}
}

// tryBegin is one round of begin.
func (n *node) tryBegin(ctx context.Context, notice bool) (decided, fresh bool, err error) {
	if n.established.Load() {
		if outdated := n.checkLog(ctx); outdated != nil && !n.Store.empty() {
			return false, false, n.forget(outdated)
		}
		return true, false, nil
	}
	greetings := n.greetMembers(ctx, n.Peers)
	cluster, fresh, err := n.decide(greetings, notice)
	if errors.Is(err, ErrLostLog) {
		n.markLost()
		decided, err = n.tryRejoin(ctx, greetings)
		if !decided && notice {
			n.Log.Warn("this controller has lost its log, and waits until a leader of its quorum readmits it; " +
				"if most controllers have lost theirs, run mqadmin reviveQuorum on one that has not; " +
				"if all have, empty their folders and restart them")
		}
		return decided, false, err
	}
	if err != nil || cluster == 0 {
		return false, false, err
	}
	return true, fresh, n.Store.setOwner(cluster, n.id)
}

func (n *node) greetMembers(ctx context.Context, members []Member) map[string]greeting {
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	type heard struct {
		id string
		greeting
		err error
	}
	answers := make(chan heard, len(members))
	g := lifecycle.New(limited)
	for _, m := range members {
		g.Go("hello to "+m.ID, func(ctx context.Context) error {
			h := heard{id: m.ID, err: errSelf}
			if m.ID != n.Self.ID {
				h.greeting, h.err = n.Hello(ctx, m)
			}
			answers <- h
			return nil
		})
	}
	out := map[string]greeting{}
	for range members {
		if h := <-answers; h.err == nil {
			out[h.id] = h.greeting
		}
	}
	_ = g.Stop() // they have all answered
	return out
}

var errSelf = errors.New("self")

// decide returns the quorum to belong to, or 0 while that is not clear. It returns ErrLostLog
// for a member that must rejoin. It is pure but for the log.
func (n *node) decide(greetings map[string]greeting, notice bool) (cluster uint64, fresh bool, err error) {
	own := clusterID(n.Group, n.Peers)
	founders, drawn := 1, identity.QuorumID(own, n.Seed)
	said := map[Standing]uint64{} // in the quorum of this id
	for id, g := range greetings {
		switch {
		case g.Cluster != 0:
			said[g.Standing] = g.Cluster
		case g.Lost:
		case g.First == own:
			founders++
		case notice:
			n.Log.Warn("another controller is starting, but cannot form a quorum with this one; "+
				"it does not count towards a majority until their settings agree",
				zap.String("controller", id), zap.Error(ErrOtherQuorum))
		}
	}
	switch {
	case said[Voter] != 0 || n.lost.Load(): // even if others have not heard of it yet
		return 0, false, ErrLostLog
	case said[Learner] != 0:
		return said[Learner], false, nil
	case said[Expected] != 0 && !identity.SameFounders(said[Expected], own):
		return 0, false, ErrOtherQuorum
	case said[Expected] != 0:
		return said[Expected], true, nil
	case said[Stranger] == 0 && !n.JoinOnly && founders > len(n.Peers)/2:
		return drawn, true, nil
	case said[Stranger] != 0 && notice:
		n.Log.Warn("the quorum does not know this controller; name it in controllerDLegerPeers of the leader (mqadmin updateControllerConfig)")
	case n.JoinOnly && notice:
		n.Log.Warn("this controller creates no quorum (controllerJoinOnly), and waits for one that has it as a member")
	case notice:
		n.Log.Info("waiting for a majority of controllers to start the quorum", zap.Int("present", founders), zap.Int("of", len(n.Peers)))
	}
	return 0, false, nil
}

// greet answers the hello of a controller that starts without a log.
func (n *node) greet(id uint64) greeting {
	g := greeting{First: clusterID(n.Group, n.Peers), Standing: Stranger, Draws: true}
	if n.lost.Load() || n.JoinOnly {
		g.Lost = true
	}
	if !n.up.Load() {
		if n.established.Load() { // It must not count as a founder of a second quorum.
			g.Cluster = n.Store.cluster.Load()
		}
		return g
	}
	g.Stage = n.current().stage // It is read first, because the id of a settled controller is final.
	g.Cluster, g.Leader = n.Store.cluster.Load(), &n.current().Leader
	n.view(func(*State) { g.Standing, g.Promise = n.standing(id), n.participants[id] })
	return g
}

// standing returns the place of a controller in the quorum. Outside the node's goroutine, call it
// within view.
func (n *node) standing(id uint64) Standing {
	q := &n.state.quorum
	_, participates := n.participants[id]
	switch _, member := q.Members[id]; {
	case !member:
		return Stranger
	case slices.Contains(q.Learners, id):
		return Learner
	case q.Joined[id] || participates:
		return Voter
	}
	return Expected
}

func (g greeting) encode() []byte {
	text, err := json.Marshal(g)
	if err != nil {
		panic(fmt.Sprintf("controller: %v", err)) // plain data
	}
	return text
}
