package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// noMaster is the broker id of nobody; the controller gives ids from 1 on.
	noMaster = 0
	// maxMasterEpoch is the last epoch that is given away: it is an int32 on the wire.
	maxMasterEpoch = 1<<31 - 2
	// maxGroups and maxReplicas bound what registrations can make the quorum keep.
	maxGroups   = 65_536
	maxReplicas = 256
)

// Replica is one broker of a group.
type Replica struct {
	Addr string // host:port of its remoting server
	// CheckCode is what the broker made up when it applied for its id, "address;time": the same code may apply again.
	CheckCode string
	// Inherits says that the broker can be elected with a SyncStateSet of more than itself; see doc.go.
	Inherits bool `json:",omitempty"`
	// MinInSync is the smallest SyncStateSet with which the broker, as a master, acknowledges or confirms anything; 0 where it
	// does not promise that.
	MinInSync int32 `json:",omitempty"`
	// Incarnation tells one life of the broker's process from another; 0 where it does not say. See Starts.
	Incarnation int64 `json:",omitempty"`
	Attempt     int64 `json:",omitempty"` // of this life to register
	// Learner says that the broker never joins the SyncStateSet (asyncLearner).
	Learner bool `json:",omitempty"`
	// Level is the highest format level that the broker supports; 0 stands for level 1.
	Level format.Level `json:",omitempty"`
	Placement

	// The remaining fields need a quorum of level 3.

	// Store is the id of the broker's store, and Group that of the group whose log it held when it
	// registered, or 0.
	Store uint64 `json:",omitempty"`
	Group uint64 `json:",omitempty"`
	// Copies is the number of copies that the broker's keys ask for; 0 for the whole set.
	Copies int32 `json:",omitempty"`
	// Replaced means that another store has registered at the replica's address since.
	Replaced bool `json:",omitempty"`

	// Pod is where the broker has last registered from. It needs a quorum of level 6.
	Pod pod.Pod `json:",omitzero"`
	// SharesPod means that the replica has run beside another with its pod's name, as in a group
	// that spans two Kubernetes clusters. That one is not its successor.
	SharesPod bool `json:",omitempty"`
}

// Group is all that the quorum has decided about one broker name. A published Group never changes: State replaces it.
type Group struct {
	Cluster, Name     string
	NextID            int64 // above every id that was ever given
	Replicas          map[int64]Replica
	Master            int64 // noMaster: there is none
	MasterEpoch       int32 // 0: there never was one
	SyncStateSet      []int64
	SyncStateSetEpoch int32
	// Eligible are replicas that left the set when it became too small for anything to be confirmed without them. What was
	// acknowledged they hold, so they can be elected cleanly.
	Eligible []int64 `json:",omitempty"`
	// Doubtful are replicas that were in one of these two until they lost the end of their log, and without which nothing was confirmed
	// since. They count only when nobody is left who has lost nothing.
	Doubtful []int64 `json:",omitempty"`
	// Level is the format level that the replicas may write; 0 stands for level 1. It never falls.
	Level format.Level `json:",omitempty"`
	// FoundedLevel is the level of the first broker. It is 0 while the quorum is at level 1.
	FoundedLevel format.Level `json:",omitempty"`
	// Fenced are the ids that revivals have excluded. They are never given again.
	Fenced []int64 `json:",omitempty"`
	// Revived suspends MinZones, from a revival until the SyncStateSet has enough zones again.
	Revived bool `json:",omitempty"`

	// The remaining fields need a group of level 3, which does not use Doubtful.

	// ID is drawn by the store of the first master. It is 0 until that master is elected.
	ID uint64 `json:",omitempty"`
	// Rule says when a record is confirmed. Only the master changes it, with AlterSyncStateSet.
	Rule election.Rule `json:",omitzero"`
	// Laggards bounds how many of SyncStateSet and Eligible lack a confirmed record, apart from
	// losses at a restart. It changes only with a set that confirms records.
	Laggards int `json:",omitempty"`
	// Unsynced is the same for their disks under Rule.DiskMajority, and so needs format level 8.
	Unsynced int `json:",omitempty"`
	// Seal is zero while there is a master.
	Seal Seal `json:",omitzero"`
	// LossEpoch is the last epoch whose election may have lost confirmed records, either because
	// an operator accepted that or because no member had them any more.
	LossEpoch int32 `json:",omitempty"`
	// UncleanEpoch is the last epoch whose election may have done so without an operator's acceptance.
	UncleanEpoch int32 `json:",omitempty"`
}

// MasterAddr is the address of the master, or empty.
func (g *Group) MasterAddr() string { return g.Replicas[g.Master].Addr }

// present returns the replicas that have not been replaced.
func (g *Group) present() []int64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.Replicas)), func(id int64) bool { return g.Replicas[id].Replaced })
}

// electable are the replicas that may ever be master.
func (g *Group) electable() []int64 {
	return slices.DeleteFunc(g.present(), func(id int64) bool { return g.Replicas[id].Learner })
}

// inherits tells whether the group has replicas that can be elected with a set of more than themselves.
func (g *Group) inherits() bool {
	for _, r := range g.Replicas {
		if r.Inherits {
			return true
		}
	}
	return false
}

func (g *Group) clone() *Group {
	c := *g
	c.Replicas = maps.Clone(g.Replicas)
	c.SyncStateSet = slices.Clone(g.SyncStateSet)
	c.Eligible = slices.Clone(g.Eligible)
	c.Doubtful = slices.Clone(g.Doubtful)
	return &c
}

// confirms tells whether a set is large enough for the master to confirm anything.
func (g *Group) confirms(set []int64) bool {
	rule := g.ruleInForce()
	return g.Master != noMaster && len(set) >= int(rule.MinInSync) && g.spans(set, rule.MinZones)
}

// keepOnly makes a set that confirms records the only one that holds them.
func (g *Group) keepOnly(set []int64) {
	g.Eligible, g.Doubtful, g.Laggards = nil, nil, g.Rule.Laggards(len(set))
	g.Unsynced = g.Rule.Unsynced(len(set))
}

// setSyncStateSet replaces the set. Who leaves it while the master cannot confirm anything without him stays eligible.
func (g *Group) setSyncStateSet(set []int64) {
	left := without(g.SyncStateSet, set)
	if g.confirms(set) {
		g.keepOnly(set)
	} else {
		g.Eligible = without(sorted(append(left, g.Eligible...)), set)
		g.Doubtful = without(g.Doubtful, set)
	}
	g.SyncStateSet = set
	g.SyncStateSetEpoch++
	g.Revived = g.Revived && g.countZones(set) < max(2, int(g.ruleInForce().MinZones))
}

// release takes a replica out of the members, unless it is the last one.
func (g *Group) release(id int64) {
	set, eligible := without(g.SyncStateSet, []int64{id}), without(g.Eligible, []int64{id})
	if len(set)+len(eligible) == 0 {
		return
	}
	g.Eligible = eligible
	if len(set) < len(g.SyncStateSet) {
		g.SyncStateSet = set
		g.SyncStateSetEpoch++
	}
}

// trusts reports whether a replica is a member. Up to Laggards members may lack a confirmed record.
func (g *Group) trusts(id int64) bool {
	return slices.Contains(g.SyncStateSet, id) || slices.Contains(g.Eligible, id)
}

// dismiss leaves the group without a master. The epoch rises as in Java: brokers see that something has changed, and ask.
func (g *Group) dismiss() {
	g.election().open(g, Seal{
		Former: g.Master, Trigger: ByController, Reason: "the master has restarted or was removed",
	})
	g.Master = noMaster
	g.MasterEpoch = min(g.MasterEpoch+1, maxMasterEpoch)
}

// Member is one controller of the quorum.
type Member struct {
	ID   string // as in controllerDLegerPeers
	Addr string
}

// State is the replicated state: the groups, and who belongs to the quorum. It is pure and not safe for concurrent use.
// Equal commands in equal order give equal states, on every member and in every replay.
type State struct {
	groups map[string]*Group // by broker name
	quorum Quorum
}

// Quorum is what the members have agreed on about themselves.
type Quorum struct {
	Members  map[uint64]Member // by raft id
	Learners []uint64          `json:",omitempty"` // those without a vote
	// Wanted is the quorum that an operator has asked for; empty when that is none but the present one.
	Wanted []Member `json:",omitempty"`
	// Joined are the raft ids that have taken part: their disks are not empty unless something was lost.
	Joined map[uint64]bool
	// Level is the format level of the raft log and its snapshots; 0 stands for level 1.
	Level format.Level `json:",omitempty"`
	// Fenced are the controllers that revivals have excluded.
	Fenced []FencedMember `json:",omitempty"`
}

// NewState returns the state of a new quorum.
func NewState() *State {
	return &State{groups: map[string]*Group{}, quorum: Quorum{Members: map[uint64]Member{}, Joined: map[uint64]bool{}}}
}

// Group returns a group, or nil.
func (s *State) Group(name string) *Group { return s.groups[name] }

// Names returns the names of all groups in order.
func (s *State) Names() []string { return slices.Sorted(maps.Keys(s.groups)) }

// Result is what a command has come to.
type Result struct {
	// Err is why the command was refused, nil if it was not. MASTER_STILL_EXIST is a refusal too.
	Err *code.Error
	// Group is the group after the command, nil if there is none.
	Group *Group
	// Election is set by an Elect that decided something.
	Election *Election
	// Late: a Register was made before the one that is known, and has changed nothing.
	Late bool
	// Sealed: the group is at level 3, and its replicas must learn that its epoch has no master.
	Sealed bool
}

func refuse(c code.Response, format string, args ...any) Result {
	return Result{Err: code.New(c, format, args...)}
}

// Command is one entry of the raft log.
type Command interface {
	apply(s *State) Result
}

// Apply executes a command.
func (s *State) Apply(c Command) Result { return c.apply(s) }

// publish makes g the present state of its group.
func (s *State) publish(g *Group) Result {
	g.raiseLevel(min(s.quorum.level(), reportsLevel))
	g.dropReplaced()
	if invariant.Enabled {
		g.election().check(g)
	}
	old := s.groups[g.Name]
	s.groups[g.Name] = g
	return Result{Group: g, Sealed: g.awaitsReports() && old != nil && old.Master != noMaster}
}

// ApplyID reserves a broker id, CONTROLLER_APPLY_BROKER_ID. Asking again with the same check code succeeds.
type ApplyID struct {
	Cluster, Name string
	ID            int64
	CheckCode     string
	// Level is the highest format level that the broker supports.
	Level format.Level `json:",omitempty"`
}

func (c *ApplyID) apply(s *State) Result {
	g := s.groups[c.Name]
	// At level 3 the replicas of a group that the controllers have lost may return in any order.
	level := min(s.quorum.level(), c.Level)
	anyID := level >= reportsLevel && c.ID <= maxReclaimedID
	switch {
	case g == nil && c.ID != 1 && !anyID:
		return refuse(code.ControllerBrokerIDInvalid, "Broker-set: %s hasn't been registered in controller, but broker try to apply brokerId: %d", c.Name, c.ID)
	case g == nil && len(s.groups) >= maxGroups:
		return refuse(code.ControllerBrokerIDInvalid, "%d broker names are registered, no more are taken", maxGroups)
	case g == nil:
		g = &Group{Cluster: c.Cluster, Name: c.Name, NextID: 1, Replicas: map[int64]Replica{}}
	case g.Cluster != c.Cluster:
		return refuse(code.ControllerBrokerIDInvalid, "broker name %s belongs to cluster %s", c.Name, g.Cluster)
	}
	if err := g.admit(c.ID, c.Level); err != nil {
		return Result{Err: err}
	}
	r, taken := g.Replicas[c.ID]
	switch {
	case taken && r.CheckCode == c.CheckCode:
		return Result{Group: g}
	case taken, c.ID < 1, c.ID > g.NextID && !anyID, slices.Contains(g.Fenced, c.ID):
		return refuse(code.ControllerBrokerIDInvalid, "Fail to apply brokerId: %d in broker-set: %s", c.ID, c.Name)
	case len(g.Replicas) >= maxReplicas:
		return refuse(code.ControllerBrokerIDInvalid, "broker name %s has %d replicas, no more are taken", c.Name, maxReplicas)
	}
	g = g.clone()
	addr, _, _ := strings.Cut(c.CheckCode, ";")
	if r = (Replica{Addr: addr, CheckCode: c.CheckCode}); level >= reportsLevel {
		r.Level = level // A new group is at level 3 from its first election on.
	}
	g.Replicas[c.ID] = r
	g.NextID = max(g.NextID, c.ID+1)
	return s.publish(g)
}

// Register records what a broker says of itself at its start, CONTROLLER_REGISTER_BROKER.
type Register struct {
	Cluster, Name string
	ID            int64
	Addr          string
	Inherits      bool  `json:",omitempty"`
	MinInSync     int32 `json:",omitempty"`
	Incarnation   int64 `json:",omitempty"`
	Attempt       int64 `json:",omitempty"` // rises with each registration of a life
	Learner       bool  `json:",omitempty"`
	// Torn says that the broker may lack the end of what it had acknowledged in its former life.
	Torn bool `json:",omitempty"`
	// Level is the highest format level that the broker supports.
	Level format.Level `json:",omitempty"`
	Placement
	// Store, Group, Copies and Pod are described at Replica.
	Store  uint64  `json:",omitempty"`
	Group  uint64  `json:",omitempty"`
	Copies int32   `json:",omitempty"`
	Pod    pod.Pod `json:",omitzero"`
}

// Starts is the upper half of an incarnation, in which a broker counts, on its disk, how often it has started. The lower half is drawn.
func Starts(incarnation int64) int64 { return incarnation >> 32 }

// before tells whether the registration was made before the one that is known: by a former process, or earlier by the same one. It has been on its
// way for long.
func (c *Register) before(r Replica) bool {
	switch c.Incarnation {
	case 0:
		return false
	case r.Incarnation:
		return c.Attempt < r.Attempt
	}
	return Starts(c.Incarnation) < Starts(r.Incarnation)
}

func (c *Register) apply(s *State) Result {
	g := s.groups[c.Name]
	if g == nil || g.Cluster != c.Cluster {
		return refuse(code.ControllerBrokerNeedToBeRegistered, "Broker-set: %s hasn't been registered in controller", c.Name)
	}
	r, ok := g.Replicas[c.ID]
	if !ok {
		return refuse(code.ControllerBrokerNeedToBeRegistered, "BrokerId: %d hasn't been registered in broker-set: %s", c.ID, c.Name)
	}
	next := Replica{Addr: c.Addr, CheckCode: r.CheckCode, Inherits: c.Inherits, MinInSync: c.MinInSync, Incarnation: c.Incarnation, Attempt: c.Attempt, Learner: c.Learner}
	if err := g.checkStore(c); err != nil {
		return Result{Err: err}
	}
	if c.before(r) {
		return Result{Group: g, Late: true}
	}
	if err := g.admit(c.ID, c.Level); err != nil {
		return Result{Err: err}
	}
	next.Level, next.Store, next.Group, next.Copies = c.Level, c.Store, c.Group, c.Copies
	next.Pod = c.Pod
	next.SharesPod = r.SharesPod && r.Pod.Is(c.Pod)
	var err *code.Error
	if next.Placement, err = c.place(r.Placement); err != nil {
		return Result{Err: err}
	}
	if next == r {
		return Result{Group: g}
	}
	g = g.clone()
	if c.Learner {
		if g.release(c.ID); g.trusts(c.ID) {
			return refuse(code.ControllerBrokerIDInvalid, "broker %d of %s alone has every acknowledged message: "+
				"it cannot become a learner before another replica is in the syncStateSet", c.ID, c.Name)
		}
	}
	g.Replicas[c.ID] = next
	g.replace(c)
	switch {
	case c.ID != g.Master:
	case r.Incarnation != 0 && next.Incarnation != r.Incarnation:
		g.dismiss() // It has restarted and may lack what it had confirmed, so an election decides.
	}
	if next.Placement != r.Placement && g.confirms(g.SyncStateSet) {
		g.keepOnly(g.SyncStateSet) // The set satisfies the zone rule now.
	}
	g.election().register(g, c, r)
	return s.publish(g)
}

// AlterSyncStateSet is a master's wish to change its set, CONTROLLER_ALTER_SYNC_STATE_SET: compare and set on both epochs.
// The checks stand in Java's order (ReplicasInfoManager.alterSyncStateSet), since brokers act on the code.
type AlterSyncStateSet struct {
	Name                string
	Master              int64
	MasterEpoch         int32
	SyncStateSetEpoch   int32
	SyncStateSet, Alive []int64
	// Lives are the incarnations in which members have acknowledged what the master counts, as far as they say.
	Lives map[int64]int64 `json:",omitempty"`
	// Rule, unless it is zero, replaces the rule of a group at level 3.
	Rule election.Rule `json:",omitzero"`
}

func (c *AlterSyncStateSet) apply(s *State) Result {
	const rejecting = "Rejecting alter syncStateSet request because the "
	g := s.groups[c.Name]
	if g == nil {
		return refuse(code.ControllerAlterSyncStateSetFailed, "Broker metadata is not existed")
	}
	set := sorted(c.SyncStateSet)
	rule, mustLive := g.election().alter(g, c)
	switch {
	case slices.Equal(set, g.SyncStateSet) && rule == g.Rule:
		return refuse(code.ControllerAlterSyncStateSetFailed, "The newSyncStateSet is equal with oldSyncStateSet, no needed to update syncStateSet")
	case g.Master == noMaster || g.Master != c.Master:
		return refuse(code.ControllerInvalidMaster, rejecting+"current leader is:{%s}, not {%d}", name(g.Master), c.Master)
	case g.MasterEpoch != c.MasterEpoch:
		return refuse(code.ControllerFencedMasterEpoch, rejecting+"current master epoch is:{%d}, not {%d}", g.MasterEpoch, c.MasterEpoch)
	case g.SyncStateSetEpoch != c.SyncStateSetEpoch:
		return refuse(code.ControllerFencedSyncStateSetEpoch, rejecting+"current syncStateSet epoch is:{%d}, not {%d}", g.SyncStateSetEpoch, c.SyncStateSetEpoch)
	}
	for _, id := range set {
		switch r, ok := g.Replicas[id]; {
		case !ok:
			return refuse(code.ControllerInvalidReplicas, rejecting+"replicas {%d} don't exist", id)
		case r.Learner:
			return refuse(code.ControllerInvalidReplicas, rejecting+"replicas {%d} are learners", id)
		}
		if !slices.Contains(mustLive, id) {
			continue
		}
		if !slices.Contains(c.Alive, id) || g.Replicas[id].Replaced {
			return refuse(code.ControllerBrokerNotAlive, rejecting+"replicas {%d} don't alive", id)
		}
		life, said := c.Lives[id]
		if now := g.Replicas[id].Incarnation; said && now != life && now != 0 && !slices.Contains(g.SyncStateSet, id) {
			return refuse(code.ControllerBrokerNotAlive,
				rejecting+"replicas {%d} have restarted since they acknowledged the log", id)
		}
	}
	if !slices.Contains(set, g.Master) {
		return refuse(code.ControllerAlterSyncStateSetFailed, rejecting+"newSyncStateSet don't contains origin leader {%d}", g.Master)
	}
	g = g.clone()
	g.Rule = rule
	g.setSyncStateSet(set)
	g.markNamesakes(c.Alive)
	return s.publish(g)
}

// Clean removes replicas, or without IDs the whole group, CLEAN_BROKER_DATA.
type Clean struct {
	Cluster string // empty: any
	Name    string
	IDs     []int64
	Living  bool    // also those that live
	Alive   []int64 // of the group
}

func (c *Clean) apply(s *State) Result {
	g := s.groups[c.Name]
	if g == nil || c.Cluster != "" && g.Cluster != c.Cluster {
		return refuse(code.ControllerInvalidCleanBrokerMetadata, "Broker %s is not existed,clean broker data failure.", c.Name)
	}
	for _, id := range c.IDs {
		if !c.Living && slices.Contains(c.Alive, id) {
			return refuse(code.ControllerInvalidCleanBrokerMetadata, "Broker [%s,  %d] is still alive, clean up failure", c.Name, id)
		}
	}
	if !c.Living && len(c.IDs) == 0 && len(c.Alive) > 0 {
		return refuse(code.ControllerInvalidCleanBrokerMetadata, "Broker %s is still alive, clean up failure", c.Name)
	}
	g = g.clone()
	for _, id := range c.IDs {
		delete(g.Replicas, id)
	}
	if len(c.IDs) == 0 || len(g.Replicas) == 0 {
		delete(s.groups, c.Name)
		return Result{}
	}
	if slices.Contains(c.IDs, g.Master) {
		g.dismiss()
	}
	g.Eligible, g.Doubtful = without(g.Eligible, c.IDs), without(g.Doubtful, c.IDs)
	if set := without(g.SyncStateSet, c.IDs); len(set) < len(g.SyncStateSet) {
		g.SyncStateSet = set
		g.SyncStateSetEpoch++
	}
	return s.publish(g)
}

// WantMembers records the quorum that an operator asks for. The leader then brings it about, one change at a time.
type WantMembers struct{ Members []Member }

func (c *WantMembers) apply(s *State) Result {
	s.quorum.Wanted = c.Members
	return Result{}
}

// Join records that a member has taken part in the quorum.
type Join struct{ ID uint64 }

func (c *Join) apply(s *State) Result {
	s.quorum.Joined[c.ID] = true
	return Result{}
}

// sorted returns the ids in order, each once.
func sorted(ids []int64) []int64 {
	out := slices.Clone(ids)
	slices.Sort(out)
	return slices.Compact(out)
}

// without returns the ids that are not in gone; nil if there are none.
func without(ids, gone []int64) (out []int64) {
	for _, id := range ids {
		if !slices.Contains(gone, id) {
			out = append(out, id)
		}
	}
	return out
}
