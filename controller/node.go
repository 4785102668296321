package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/identity"
)

const (
	// raftTick is raft's unit of time; an election begins after 500–1000 ms of a leader's silence.
	raftTick      = 50 * time.Millisecond
	electionTicks = 10
	// heartbeatTicks is how often a leader speaks.
	heartbeatTicks = 2
	// answerTicks is how long a caller waits for a quorum, as in Java (WAIT_TIMEOUT_OUT).
	answerTicks = int(5 * time.Second / raftTick)
	// memberTicks is the time between two looks at the quorum's own membership.
	memberTicks = int(200 * time.Millisecond / raftTick)
	// maxInbox bounds what waits for the node's goroutine; raft messages beyond it are lost, which raft takes.
	maxInbox = 4096

	maxMessage    = 1 << 20 // bytes of entries in one raft message
	snapshotBytes = 64 << 20
)

// Errors of asking the quorum.
var (
	errNotLeader = errors.New("this controller does not lead")
	errBusy      = errors.New("too many requests wait for the quorum")
	errTimeout   = errors.New("the quorum has not answered in time; whether the request was carried out is not known")
)

// nodeConfig is what a node needs.
type nodeConfig struct {
	Self    Member
	Peers   []Member // as configured, with Self
	Group   string
	Pending int // callers that may wait at once
	Store   *storage
	Clock   clock.Clock
	Log     *zap.Logger
	Seed    uint64 // random; tells this run of the process from all others
	Tick    time.Duration
	Compact int // the log is cut after this many entries
	// JoinOnly keeps the node out of the creation of a quorum.
	JoinOnly bool
	// Send gives a message to the network. It does not block, and may lose it.
	Send func(to uint64, addr string, m *pb.Message)
	// Hello asks another member what it knows of this one.
	Hello func(ctx context.Context, m Member) (greeting, error)
	// Rejoin asks the leader to readmit this member, which has lost its log.
	Rejoin func(ctx context.Context, leader Member) (readmission, error)
	// Met records a member that holds another history. It does not block.
	Met func(identity.Conflict)
	// Applied is called after each command that this node has proposed, on the node's goroutine.
	Applied func(Result)
	// Led is called there when leadership begins or ends.
	Led func(leading bool)
	// Proposed is called there with the time that a proposal has taken.
	Proposed func(took time.Duration, err error)
}

// Status is what a node knows of the quorum.
type Status struct {
	Role            raft.StateType
	Leader          Member // empty: none is known
	Leading         bool
	Term            uint64
	Commit, Applied uint64
	Members         []Member     // in the order of their ids
	Level           format.Level // The format level of the quorum.

	trouble string // Why this member takes no part, if it does not.
	stage   identity.Stage
}

// node is one member of the quorum: one goroutine around raft.RawNode. All of its methods but run may be called from anywhere.
type node struct {
	nodeConfig
	id     uint64
	inbox  chan func()
	up     atomic.Bool // raft runs
	status atomic.Pointer[Status]
	// established means that the storage belonged to an existing quorum when it was opened or replaced.
	established atomic.Bool
	// lost means that this member has had a log and has none. It founds no quorum. See rejoin.go.
	lost atomic.Bool
	// turned is when the loop last began to do what raft asks for. It is nil outside the loop.
	turned atomic.Pointer[time.Time]
	// doubt says that a member may hold another quorum id. rival is the last one that did. See rival.go.
	doubt lifecycle.Signal
	rival atomic.Pointer[rival]

	mu    sync.RWMutex // guards state and participants; only run writes
	state *State
	// participants are the members that this process has seen take part, and how far. They cover the
	// time until a Join is committed.
	participants map[uint64]promise

	// Below, only run.
	rn       *raft.RawNode
	conf     *pb.ConfState
	active   map[uint64]activePeer
	seq      uint64
	now      int // ticks since the start
	pending  map[uint64]waiter
	newReads []waiter // for which no read index was asked yet
	reads    map[uint64][]waiter
	settled  []read // whose index is known, and not yet applied
	applied  uint64
	leading  bool
	ledAt    int   // It is now at the last change of leading, or at the last transfer for a hung disk.
	fresh    int   // entries since the last snapshot
	joining  bool  // a Join is on its way
	replayed bool  // what the disk held is applied
	marked   bool  // The folder has its memberFile.
	outdated error // Set when a message shows that the log is outdated. Raft must not go on then.

	// founding means that the quorum may start at the current level. This process has applied its log
	// from the beginning, no other process has recorded a broker group there, and no controller of an
	// earlier release was heard. It follows from the log, so it outlasts a restart.
	founding bool
	// upgrades are the requests to finish an upgrade that wait for the whole log to be applied.
	upgrades []upgradeRequest

	readPause <-chan time.Time // While it is not nil, newReads gather.
}

// newNode restores the state from the storage.
func newNode(c nodeConfig) (*node, error) {
	n := &node{nodeConfig: c, id: raftID(c.Self.ID), inbox: make(chan func(), maxInbox), state: NewState(),
		pending: map[uint64]waiter{}, reads: map[uint64][]waiter{}, active: map[uint64]activePeer{},
		participants: map[uint64]promise{}, doubt: lifecycle.NewSignal()}
	if c.Store.self != 0 && c.Store.self != n.id {
		return nil, fmt.Errorf("controller storage %s: it belongs to another controller than %s",
			c.Store.file.Path, c.Self.ID)
	}
	snap, err := c.Store.Snapshot()
	if err == nil && !raft.IsEmptySnap(snap) {
		n.state, err = Restore(snap.GetData())
		n.applied, n.conf = snap.GetMetadata().GetIndex(), snap.GetMetadata().GetConfState()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start from the snapshot in controller storage %s: %w", c.Store.file.Path, err)
	}
	owner := c.Store.cluster.Load()
	n.established.Store(!c.Store.empty() || owner != 0 && !identity.SameFounders(owner, clusterID(c.Group, c.Peers)))
	status := &Status{Members: n.members(), Level: n.state.quorum.level()}
	if c.JoinOnly && !n.established.Load() {
		status.trouble = "it waits to be added to a quorum, as by castor host replace"
	}
	n.status.Store(status)
	if c.Store.hasLostLog() {
		n.established.Store(false)
		n.markLost()
	}
	return n, nil
}

// run takes part in the quorum until ctx ends, or until the storage fails.
func (n *node) run(ctx context.Context) error {
	for ctx.Err() == nil {
		fresh, err := n.begin(ctx)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if err := n.startRaft(fresh); err != nil {
			return err
		}
		if err := n.loop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// loop drives raft until ctx ends, the storage fails, or the log turns out to be outdated.
func (n *node) loop(ctx context.Context) error {
	defer n.turned.Store(nil)
	defer n.up.Store(false)
	tick := n.Clock.NewTicker(n.Tick)
	defer tick.Stop()
	defer n.failAll(errNotLeader)
	for {
		n.turned.Store(new(n.Clock.Now()))
		if err := n.settle(); err != nil || !n.up.Load() {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			n.tick()
		case <-n.readPause:
			n.readPause = nil
		case f := <-n.inbox:
			f()
			for range len(n.inbox) { // whatever waits becomes one batch: one fsync, one read index
				(<-n.inbox)()
			}
		}
		n.askReadIndex()
	}
}

// startRaft replays the log, or with fresh writes the first entries of a new quorum.
func (n *node) startRaft(fresh bool) (err error) {
	if n.rn, err = raft.NewRawNode(n.raftConfig()); err != nil {
		return err
	}
	n.founding = n.applied == 0
	if fresh {
		if err := n.rn.Bootstrap(n.firstMembers()); err != nil {
			return err
		}
	}
	n.Store.present = n.snapshot
	if err := n.settle(); err != nil {
		return err
	}
	n.replayed = true
	n.up.Store(true) // Not earlier: greetings must not describe a partly replayed membership.
	n.checkMembers()
	n.doubt.Send()
	if v := n.conf.GetVoters(); len(v) == 1 && v[0] == n.id {
		_ = n.rn.Campaign() // The election timeout retries a failure.
	}
	return nil
}

// checkMembers says when the file names other members than there are, which does not change the quorum, and when some members
// would look for others on their own machines.
func (n *node) checkMembers() {
	known := n.state.quorum.Members
	same, local := len(known) == len(n.Peers), 0
	for _, m := range n.Peers {
		same = same && known[raftID(m.ID)].ID == m.ID
		if addr, err := netip.ParseAddrPort(m.Addr); err == nil && addr.Addr().IsLoopback() {
			local++
		}
	}
	if local > 0 && local < len(n.Peers) {
		n.Log.Warn("controllerDLegerPeers holds loopback addresses beside others: brokers and controllers on other machines will not find those members")
	}
	if !same && len(known) > 0 {
		n.Log.Warn("controllerDLegerPeers names other members than the quorum has; to change the quorum give them to the leader (mqadmin updateControllerConfig)",
			zap.Any("members", n.members()))
	}
}

// settle does all that raft asks for.
func (n *node) settle() error {
	if n.outdated != nil {
		return n.forget(n.outdated)
	}
	for n.rn.HasReady() {
		if err := n.ready(); err != nil {
			return err
		}
		n.maybeRaiseLevel()
		n.decideUpgrades()
	}
	return nil
}

func (n *node) raftConfig() *raft.Config {
	return &raft.Config{
		ID: n.id, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: n.Store, Applied: n.applied,
		MaxSizePerMsg: maxMessage, MaxCommittedSizePerReady: maxMessage, MaxUncommittedEntriesSize: snapshotBytes, MaxInflightMsgs: 256,
		CheckQuorum: true, PreVote: true, ReadOnlyOption: raft.ReadOnlySafe, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: raftLogger{n.Log.Sugar()},
	}
}

func (n *node) firstMembers() []raft.Peer {
	var peers []raft.Peer
	for _, m := range byID(n.Peers) {
		peers = append(peers, raft.Peer{ID: raftID(m.ID), Context: m.context()})
	}
	return peers
}

// post runs f on the node's goroutine, unless too much waits for it.
func (n *node) post(f func()) bool {
	if !n.up.Load() {
		return false
	}
	select {
	case n.inbox <- f:
		return true
	default:
		return false
	}
}

// view shows the state as this member knows it. f must not keep what it is given but for the groups.
func (n *node) view(f func(s *State)) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	f(n.state)
}

// transfer hands leadership to another member, if this one leads and the other is up to date soon.
func (n *node) transfer(to uint64) {
	n.post(func() {
		if n.leading && to != n.id {
			n.rn.TransferLeader(to)
		}
	})
}

// handOff transfers leadership to the most advanced other voter. It returns when this node no longer
// leads, when no other voter is active, or when ctx ends. Raft drops a transfer after an election
// timeout, so handOff repeats it.
func (n *node) handOff(ctx context.Context) {
	handing := make(chan bool, 1)
	for n.post(func() { handing <- n.abdicate() }) {
		select {
		case more := <-handing:
			if !more || !clock.Sleep(ctx, n.Clock, n.Tick/5) {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// abdicate begins to hand leadership over, and reports whether a handover is under way.
func (n *node) abdicate() bool {
	if !n.leading || n.rn.BasicStatus().LeadTransferee != raft.None {
		return n.leading
	}
	best, match := raft.None, uint64(0)
	n.rn.WithProgress(func(id uint64, typ raft.ProgressType, p tracker.Progress) {
		// Raft's RecentActive would not do, because it is cleared for all at each election timeout.
		_, active := n.active[id]
		if id != n.id && typ == raft.ProgressTypePeer && active && (best == raft.None || p.Match > match) {
			best, match = id, p.Match
		}
	})
	if best != raft.None {
		n.rn.TransferLeader(best)
	}
	return best != raft.None
}

// unreachable tells raft that a message was lost.
func (n *node) unreachable(id uint64) {
	n.post(func() { n.rn.ReportUnreachable(id) })
}

// snapshotSent tells raft what became of a snapshot on its way to a member.
func (n *node) snapshotSent(id uint64, ok bool) {
	how := raft.SnapshotFailure
	if ok {
		how = raft.SnapshotFinish
	}
	n.post(func() { n.rn.ReportSnapshot(id, how) })
}

func (n *node) tick() {
	n.now++
	n.rn.Tick()
	n.expirePeers()
	for seq, w := range n.pending {
		if n.now >= w.until {
			delete(n.pending, seq)
			n.finish(w, Result{}, errTimeout)
		}
	}
	for seq, ws := range n.reads {
		if n.now >= ws[0].until {
			delete(n.reads, seq)
			fail(ws, errTimeout)
		}
	}
	if n.leading && n.now%memberTicks == 0 {
		n.maybeRaiseGroups()
		n.tendMembers()
	}
}

// tendMembers takes the next step towards the wanted quorum, and records who has joined it.
func (n *node) tendMembers() {
	last, _ := n.Store.LastIndex() // in memory
	match := map[uint64]uint64{}
	n.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == n.id || p.RecentActive {
			match[id] = p.Match
		}
	})
	for _, id := range slices.Sorted(maps.Keys(match)) {
		if match[id] > 0 && !n.state.quorum.Joined[id] && !n.joining {
			n.joining = true
			n.start(&Join{ID: id}, waiter{done: func(Result, error) { n.joining = false }, since: n.Clock.Now()})
		}
	}
	const near = 100 // entries that a newcomer may lack when it gets its vote
	switch s := nextStep(n.state.quorum, n.conf, n.id, func(id uint64) bool { return match[id] > 0 && match[id]+near >= last }); {
	case s.change != nil:
		if err := n.rn.ProposeConfChange(s.change); err != nil {
			n.Log.Debug("change of the quorum put off", zap.Error(err))
		}
	case s.leader != 0:
		n.rn.TransferLeader(s.leader)
	}
}

// members returns who belongs to the quorum, with addresses as the configuration gives them if it does.
func (n *node) members() []Member {
	var out []Member
	for id := range n.state.quorum.Members {
		out = append(out, n.member(id))
	}
	if out == nil {
		return byID(n.Peers)
	}
	return byID(out)
}

func (n *node) member(id uint64) Member {
	for _, m := range n.Peers {
		if raftID(m.ID) == id {
			return m
		}
	}
	return n.state.quorum.Members[id]
}

func (n *node) addr(id uint64) string { return cmp.Or(n.member(id).Addr, n.active[id].addr) }

// raftLogger gives raft's own log lines to zap: what it calls information is of use only when raft itself is in question.
type raftLogger struct{ s *zap.SugaredLogger }

func (l raftLogger) Debug(v ...any)              { l.s.Debug(v...) }
func (l raftLogger) Debugf(f string, v ...any)   { l.s.Debugf(f, v...) }
func (l raftLogger) Info(v ...any)               { l.s.Debug(v...) }
func (l raftLogger) Infof(f string, v ...any)    { l.s.Debugf(f, v...) }
func (l raftLogger) Warning(v ...any)            { l.s.Warn(v...) }
func (l raftLogger) Warningf(f string, v ...any) { l.s.Warnf(f, v...) }
func (l raftLogger) Error(v ...any)              { l.s.Error(v...) }
func (l raftLogger) Errorf(f string, v ...any)   { l.s.Errorf(f, v...) }
func (l raftLogger) Fatal(v ...any)              { l.s.Panic(v...) }
func (l raftLogger) Fatalf(f string, v ...any)   { l.s.Panicf(f, v...) }
func (l raftLogger) Panic(v ...any)              { l.s.Panic(v...) }
func (l raftLogger) Panicf(f string, v ...any)   { l.s.Panicf(f, v...) }
