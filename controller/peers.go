package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// Ext fields of every request between controllers. Controllers of level 1 omit and ignore them.
const (
	fieldLevelRange = "formatLevels"
	fieldSenderAddr = "senderAddress"
)

// peerInfo is a controller's description of itself.
type peerInfo struct {
	levels format.Range
	// addr lets a member answer a leader that joined the quorum while the member was down.
	addr string
}

// AppendFields implements header.Appender.
func (p peerInfo) AppendFields(w *header.Writer) {
	w.String(fieldLevelRange, p.levels.String())
	w.String(fieldSenderAddr, p.addr)
}

func parsePeerInfo(r *remoting.Request) (peerInfo, error) {
	addr, _ := r.Ext(fieldSenderAddr)
	if err := checkLengths(addr); err != nil {
		return peerInfo{}, err
	}
	text, _ := r.Ext(fieldLevelRange)
	levels, err := format.ParseRange(text)
	return peerInfo{levels, strings.Clone(addr)}, err
}

// activePeer is a controller that has sent a raft message within the last election timeout.
type activePeer struct {
	peerInfo
	expires int // In ticks.
}

// info describes this controller.
func (n *node) info() peerInfo {
	return peerInfo{format.Range{Min: n.status.Load().Level, Max: format.Current}, n.Self.Addr}
}

// stepFrom takes raft messages together with their sender's description.
func (n *node) stepFrom(cluster, id uint64, sender peerInfo, msgs []*pb.Message) {
	n.post(func() {
		if cluster != n.Store.cluster.Load() { // This controller has changed its id since they arrived.
			n.doubt.Send()
			return
		}
		if _, known := n.active[id]; known || len(n.active) < 2*maxMembers {
			n.active[id] = activePeer{sender, n.now + electionTicks}
		}
		n.founding = n.founding && sender.levels.Max >= format.Current
		for _, m := range msgs {
			if n.outdated == nil {
				n.outdated = n.checkHeartbeat(m)
			}
			if n.outdated != nil {
				return
			}
			n.recordParticipant(id, m)
			_ = n.rn.Step(m) // Raft rejects stale messages, and the sender retries.
		}
	})
}

// recordParticipant notes that a member has sent a message. A pre-vote binds it to nothing.
func (n *node) recordParticipant(id uint64, m *pb.Message) {
	_, member := n.state.quorum.Members[id]
	last, known := n.participants[id]
	next := last.with(m)
	unchanged := known && next == last
	if !member || unchanged || m.GetType() == pb.MsgPreVote || m.GetType() == pb.MsgPreVoteResp {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.participants[id] = next
}

// expirePeers forgets silent controllers, which may come back with another binary.
func (n *node) expirePeers() {
	maps.DeleteFunc(n.active, func(_ uint64, p activePeer) bool { return p.expires <= n.now })
}

// levelOf returns the highest level that a present or wanted member is known to support.
//
// An absent founder that has never taken part counts as current, and must be upgraded if it is of
// an earlier release. Otherwise controllers that have all lost their disks would stay at level 1,
// and elect by heartbeatRule, until the last of them starts.
func (n *node) levelOf(m Member) format.Level {
	id := raftID(m.ID)
	peer, active := n.active[id]
	if id == n.id {
		return format.Current
	}
	if !active && n.standing(id) == Expected {
		return format.Current
	}
	return peer.levels.Max
}

// outdatedMembers names the present and wanted members that keep the quorum below format.Automatic.
// Only the leader hears from all of them.
func (n *node) outdatedMembers() []string {
	if n.state.quorum.level() >= format.Automatic {
		return nil
	}
	return n.nameMembers(func(m Member) bool { return n.levelOf(m) < format.Automatic })
}

// nameMembers names the present and wanted members that match.
func (n *node) nameMembers(match func(Member) bool) (names []string) {
	all := byID(slices.Concat(n.members(), n.state.quorum.Wanted))
	for _, m := range slices.CompactFunc(all, func(a, b Member) bool { return a.ID == b.ID }) {
		if match(m) {
			names = append(names, fmt.Sprintf("controller %s at %s", m.ID, m.Addr))
		}
	}
	return names
}

// maybeRaiseLevel proposes the highest level that every member supports, but no more than
// format.Automatic unless the quorum is new. It waits for the whole log to be applied, because a
// pending entry could add a member.
func (n *node) maybeRaiseLevel() {
	if !n.leading || n.state.quorum.level() >= format.Automatic || !n.appliedAll() {
		return
	}
	if common := n.commonLevel(); common > n.state.quorum.level() {
		n.proposeLevel(common, func(error) {}) // The next call repeats a failed proposal.
	}
}

// commonLevel returns the level to which the quorum may rise without the operator.
func (n *node) commonLevel() format.Level {
	common := format.Automatic
	if n.founding {
		common = format.Current
	}
	for _, m := range slices.Concat(n.members(), n.state.quorum.Wanted) {
		common = min(common, n.levelOf(m))
	}
	return common
}

// awaitsFirstLevel reports whether a new quorum is about to record the current level. A broker that got
// its id before that would be taken for an old one, and its new group would need mqadmin finishUpgrade.
func (n *node) awaitsFirstLevel() bool {
	return n.leading && n.state.quorum.level() < format.Automatic && n.commonLevel() == format.Current
}

// appliedAll reports whether the state reflects every entry that this node has or has proposed.
func (n *node) appliedAll() bool {
	last, _ := n.Store.LastIndex() // It is in memory.
	return !n.rn.HasReady() && n.applied >= last
}

func (n *node) proposeLevel(level format.Level, done func(error)) {
	n.start(&raiseQuorum{level}, waiter{since: n.Clock.Now(), done: func(_ Result, err error) {
		if err == nil {
			n.Log.Info("quorum format level raised: the controllers may now store newer kinds of data, "+
				"which releases below this level cannot read", zap.Uint8("formatLevel", uint8(level)))
		}
		done(err)
	}})
}

// greetPeer answers a hello. A controller that is too old to read the log is told that it is no
// member. It would take an error for an absent quorum, and might found another one.
func (s *Server) greetPeer(id uint64, sender peerInfo) greeting {
	g := s.node.greet(id)
	if level := s.Status().Level; sender.levels.Max < level {
		g.Standing = Stranger
		if !s.warnedOutdated.Swap(true) {
			s.log.Warn("a controller of an older release cannot join the quorum; upgrade it",
				zap.Uint8("formatLevel", uint8(level)), zap.Stringer("supported", sender.levels))
		}
	}
	return g
}
