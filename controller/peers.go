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

// Ext fields of every request between controllers.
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

// maybeRaiseLevel proposes the lowest level at which a quorum serves, or the current one for a new
// quorum. It waits for the whole log to be applied, which may hold such a proposal or a broker group.
func (n *node) maybeRaiseLevel() {
	if !n.awaitsLevel() || !n.appliedAll() {
		return
	}
	level := format.Oldest
	if n.founding {
		level = format.Current
	}
	n.proposeLevel(level, func(error) {}) // The next call repeats a failed proposal.
}

// maybeRaiseGroups lets the groups follow their quorum to format.Oldest, once their replicas have all
// registered with a release that supports it.
func (n *node) maybeRaiseGroups() {
	if n.awaitsLevel() || !n.appliedAll() {
		return
	}
	for _, g := range n.state.groups {
		if g.level() < format.Oldest && g.hasHistory() && len(g.outdatedReplicas(format.Oldest)) == 0 {
			n.proposeLevel(format.Oldest, func(error) {}) // The next call repeats a failed proposal.
			return
		}
	}
}

// awaitsLevel reports whether this is the leader of a quorum that has yet to rise to format.Oldest.
func (n *node) awaitsLevel() bool { return n.leading && n.state.quorum.level() < format.Oldest }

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

// checkPeer returns an error for a controller that is too old to take part, and logs the first.
func (s *Server) checkPeer(sender peerInfo) error {
	name := strings.TrimSpace("the controller " + sender.addr)
	err := sender.levels.Max.CheckPeer(name)
	if level := s.Status().Level; err == nil && sender.levels.Max < level {
		err = fmt.Errorf("the quorum is at format level %d and %s supports only level %d: upgrade it",
			level, name, sender.levels.Max)
	}
	if err != nil && !s.warnedOutdated.Swap(true) {
		s.log.Error("a controller of an older release is left out of the quorum", zap.Error(err))
	}
	return err
}
