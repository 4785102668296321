package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/remoting/code"
)

// A member whose file is lost, damaged or outdated has forgotten votes and acknowledgements on which
// others rely. It sends no raft message until it has rejoined:
//
//  1. It asks the leader, which commits a new entry. The member is silent, so a majority without it
//     has stored that entry in the leader's term.
//  2. The leader answers with its term and with a snapshot that includes the entry.
//  3. The member stores both in one transaction, with a vote for that leader.
//
// Every entry that the member had acknowledged precedes the new one, so the snapshot has it unless it
// was replaced. Its votes up to that term are void, because it votes again only in a later one. A
// candidate of a later term that holds a forgotten vote has campaigned without the new entry. The
// majority of step 1 had not voted for it then, and refuses it now, so it cannot win.

const (
	// rejoinTimeout bounds one request to rejoin. The leader answers within answerTicks.
	rejoinTimeout = 6 * time.Second
	// checkTimeout is how long a member with a log waits to hear that this log is outdated.
	checkTimeout = 300 * time.Millisecond
)

const troubleLost = "its log is lost, and it rejoins when the other controllers have a leader"

// promise is the highest term, vote and entry that a member's raft messages have shown. Raft stores
// those before it sends the messages, so a file that holds less is an outdated copy.
type promise struct {
	Term  uint64
	Voted bool   // It has voted in Term.
	Index uint64 // It has acknowledged the entries up to this one in Term.
}

// with returns the promise after a message.
func (p promise) with(m *pb.Message) promise {
	kind := m.GetType()
	if kind == pb.MsgPreVote || kind == pb.MsgPreVoteResp || m.GetTerm() < p.Term {
		return p
	}
	if m.GetTerm() > p.Term {
		p = promise{Term: m.GetTerm()}
	}
	switch {
	case m.GetReject():
	case kind == pb.MsgAppResp:
		p.Index = max(p.Index, m.GetIndex())
	case kind == pb.MsgApp:
		p.Voted = true
		p.Index = max(p.Index, m.GetIndex()+uint64(len(m.GetEntries())))
	case kind == pb.MsgVote, kind == pb.MsgVoteResp:
		p.Voted = true
	}
	return p
}

// check returns an error if the storage has less than was promised. Once a member is in a later term,
// that term's leader may have replaced its entries.
func (p promise) check(s *storage) error {
	hard, _, _ := s.InitialState() // Both read memory.
	last, _ := s.LastIndex()
	switch term := hard.GetTerm(); {
	case term < p.Term:
		return fmt.Errorf("the raft log has lost data: it ends in term %d, but this controller has been in term %d",
			term, p.Term)
	case term == p.Term && last < p.Index:
		return fmt.Errorf("the raft log has lost data: it ends at entry %d, but this controller has had entry %d",
			last, p.Index)
	case term == p.Term && p.Voted && hard.GetVote() == 0:
		return fmt.Errorf("the raft log has lost data: it lacks this controller's vote in term %d", term)
	}
	return nil
}

// checkHeartbeat returns an error if a leader knows more of this member than its storage does. A
// heartbeat commits only entries that its receiver has acknowledged in that term.
func (n *node) checkHeartbeat(m *pb.Message) error {
	if m.GetType() != pb.MsgHeartbeat || m.GetCommit() == 0 {
		return nil
	}
	return promise{Term: m.GetTerm(), Index: m.GetCommit()}.check(n.Store)
}

// checkLog asks the running members whether the log is outdated, before this member can vote with it.
func (n *node) checkLog(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	for _, g := range n.greetMembers(ctx, n.Peers) {
		if g.Cluster == n.Store.cluster.Load() {
			if err := g.Promise.check(n.Store); err != nil {
				return err
			}
		}
	}
	return nil
}

// forget stops raft and sets the file aside, so that the node begins again as a member without a log.
func (n *node) forget(reason error) error {
	n.up.Store(false)
	n.Log.Error("the outdated raft.db is set aside, and this controller will rejoin its quorum",
		zap.String("path", n.Store.file.Path), zap.Error(reason))
	n.failAll(errNotLeader)
	if err := n.Store.setAside(); err != nil {
		return err
	}
	n.mu.Lock()
	n.state = NewState()
	n.mu.Unlock()
	n.rn = nil
	n.conf = nil
	n.applied = 0
	n.fresh = 0
	n.outdated = nil
	n.replayed = false
	n.leading = false
	n.markLost()
	n.established.Store(false)
	return nil
}

func (n *node) markLost() {
	n.lost.Store(true)
	n.status.Store(&Status{Members: n.members(), Level: n.state.quorum.level(), trouble: troubleLost})
}

// readmission is the leader's answer to a member that rejoins.
type readmission struct {
	Cluster, Term, Leader uint64
	Snapshot              []byte // A raft snapshot as protobuf.
}

// readmit is the leader's part. It calls done as propose does.
func (n *node) readmit(id uint64, done func(readmission, error)) {
	member := false
	n.view(func(s *State) { _, member = s.quorum.Members[id] })
	if !member || id == n.id {
		done(readmission{}, code.New(code.ControllerInvalidRequest, "only another member of the quorum can rejoin it"))
		return
	}
	// Any new entry would do.
	term := n.current().Term
	n.propose(&Join{ID: id}, func(_ Result, err error) {
		if err == nil && n.rn.BasicStatus().GetTerm() != term { // A later leader may have committed it.
			err = errNotLeader
		}
		if err != nil {
			done(readmission{}, err)
			return
		}
		snap, err := n.snapshot()
		var data []byte
		if err == nil {
			data, err = proto.Marshal(snap)
		}
		done(readmission{n.Store.cluster.Load(), term, n.id, data}, err)
	})
}

// tryRejoin is one round of begin for a member that has lost its log.
func (n *node) tryRejoin(ctx context.Context, greetings map[string]greeting) (rejoined bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	for _, leader := range n.leadersIn(greetings) {
		answer, err := n.Rejoin(ctx, leader)
		if err == nil {
			return true, n.install(answer)
		}
		n.Log.Debug("the leader has not readmitted this controller to the quorum yet; retrying", zap.Error(err))
	}
	return false, nil
}

// leadersIn returns the leaders that the greetings name for this member, with their addresses as
// configured here.
func (n *node) leadersIn(greetings map[string]greeting) (leaders []Member) {
	for _, m := range n.Peers {
		g, answered := greetings[m.ID]
		if !answered || g.Standing == Stranger || g.Leader == nil {
			continue
		}
		leader := *g.Leader
		if i := slices.IndexFunc(n.Peers, func(p Member) bool { return p.ID == leader.ID }); i >= 0 {
			leader = n.Peers[i]
		}
		if leader.ID != "" && leader.ID != n.Self.ID {
			leaders = append(leaders, leader)
		}
	}
	return leaders
}

func (n *node) install(r readmission) error {
	snap := new(pb.Snapshot)
	if err := proto.Unmarshal(r.Snapshot, snap); err != nil {
		return fmt.Errorf("decode the leader's snapshot: %w", err)
	}
	if err := n.restore(snap); err != nil {
		return fmt.Errorf("install the leader's snapshot: %w", err)
	}
	n.Store.self = n.id
	hard := &pb.HardState{Term: &r.Term, Vote: &r.Leader, Commit: new(n.applied)}
	if err := n.Store.replace(r.Cluster, hard, snap); err != nil {
		return err
	}
	n.established.Store(true)
	n.lost.Store(false)
	n.Log.Warn("this controller has rejoined its quorum with the leader's state", zap.Uint64("term", r.Term))
	return nil
}
