package controller

import (
	"cmp"
	"strconv"

	"github.com/castor-mq/castor/remoting/code"
)

// Vitals are what a broker last said of its log.
type Vitals struct {
	Epoch     int32 // the last master epoch in its log; -1: none
	MaxOffset int64 // the end of its log
	Priority  int32 // the smaller number is preferred
	// Sick: the broker's disk is full or hangs, its log is damaged or does not reach its state yet, or it is a master whose replicas do not confirm what it takes.
	// Whoever is not goes before it.
	Sick bool `json:",omitempty"`
}

// unheard are the vitals of a broker that lives but has not spoken of its log yet.
var unheard = Vitals{Epoch: -1, MaxOffset: -1, Priority: 1<<31 - 1}

// Trigger says who wants an election.
type Trigger string

// The three triggers.
const (
	ByController Trigger = "controller" // the master is gone
	ByBroker     Trigger = "broker"     // a broker asks who is master and would be it
	ByOperator   Trigger = "operator"   // a broker was named
)

// Elect settles who is master of a group. It carries all that the leader knew when it asked, so that every member comes to the
// same decision.
type Elect struct {
	Cluster, Name string
	Trigger       Trigger
	Broker        int64 // who asks, or who was named
	// MasterEpoch is the epoch whose master is to be replaced, 0 for any; a command that comes too late changes nothing.
	MasterEpoch int32
	Alive       map[int64]Vitals
	KnownEpoch  int32 // the largest epoch that any replica, alive or not, has reported
	// Unclean lets a replica win that may lack acknowledged messages. Below level 3 it does so when
	// no member lives. From level 3 on, enableElectUncleanMaster applies whenever the rule has no
	// winner yet (tally.verdict), and this field only lets such a replica be named.
	Unclean bool
	Reason  string
	// AcceptLoss becomes Seal.AcceptLoss in a group at level 3.
	AcceptLoss bool `json:",omitempty"`
}

// Basis says why a replica may become master.
type Basis string

// The bases, from the best to the worst.
const (
	InSync   Basis = "in the SyncStateSet"
	FromELR  Basis = "left the SyncStateSet after the last message that could be confirmed"
	First    Basis = "first master of the group"
	FromRest Basis = "unclean: acknowledged messages may be lost"
)

// unproven is the basis of a member that is elected although it may lack acknowledged messages.
const unproven Basis = "unclean: no replica that can be elected is known to hold every acknowledged message"

func (b Basis) unclean() bool { return b == FromRest || b == unproven }

// Election is the outcome of an Elect, for the log and the metrics.
type Election struct {
	Trigger   Trigger
	Reason    string
	Outcome   string // one of the election_result labels of Java's ControllerMetricsConstant
	OldMaster int64
	Basis     Basis // of the new master
	Accepted  bool  // An operator has agreed to the loss that the basis allows.
}

// The outcomes.
const (
	NewMaster  = "new_master_elected"
	KeepMaster = "keep_current_master"
	NoMaster   = "no_master_elected"
)

func (c *Elect) apply(s *State) Result {
	g := s.groups[c.Name]
	if g == nil || c.Cluster != "" && g.Cluster != c.Cluster {
		return refuse(code.ControllerBrokerNeedToBeRegistered, "Broker hasn't been registered")
	}
	if _, known := g.Replicas[c.Broker]; c.Trigger == ByBroker && !known {
		return refuse(code.ControllerBrokerNeedToBeRegistered, "Broker hasn't been registered")
	}
	if c.MasterEpoch != 0 && c.MasterEpoch != g.MasterEpoch {
		return Result{Group: g} // somebody else has elected meanwhile
	}
	return g.election().elect(s, g, c)
}

// keepMaster is the result of an election that finds the master alive.
func keepMaster(g *Group, e *Election) Result {
	e.Outcome = KeepMaster
	return Result{Group: g, Election: e, Err: code.New(code.ControllerMasterStillExist,
		"The old master %d is still alive, not need to elect new master for broker %s", g.Master, g.Name)}
}

// best returns the best living replica. It prefers, in turn, one that is not sick, the highest
// epoch, the longest log, the smallest priority number, the one that asks, and the smallest id.
// If a replica is named, no other is returned.
func (c *Elect) best(ids []int64, named int64) int64 {
	winner := int64(noMaster)
	for _, id := range ids {
		v, alive := c.Alive[id]
		if !alive || named != noMaster && id != named {
			continue
		}
		w := c.Alive[winner]
		if winner == noMaster || cmp.Or(
			cmp.Compare(healthy(w), healthy(v)), cmp.Compare(w.Epoch, v.Epoch), cmp.Compare(w.MaxOffset, v.MaxOffset), cmp.Compare(v.Priority, w.Priority),
			cmp.Compare(c.rank(id), c.rank(winner)), cmp.Compare(id, winner)) < 0 {
			winner = id
		}
	}
	return winner
}

func healthy(v Vitals) int {
	if v.Sick {
		return 0
	}
	return 1
}

// rank puts the broker that asks before the others.
func (c *Elect) rank(id int64) int {
	if c.Trigger == ByBroker && id == c.Broker {
		return 0
	}
	return 1
}

// name writes an id as Java writes one that may be null.
func name(id int64) string {
	if id == noMaster {
		return "null"
	}
	return strconv.FormatInt(id, 10)
}
