package controller

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// revivalTerms is added to the raft term, so that queued messages of the former quorum are stale.
const revivalTerms = 1 << 20

// reviveRequest is the JSON body of REVIVE_SITE. The answer is text with one line for each group.
type reviveRequest struct {
	Zone       string // Empty if AllZones is set.
	AllZones   bool
	AcceptLoss bool
	// Assess names a zone in place of Zone. Nothing is revived then, and the answer has a line for each reason why
	// that zone may lack acknowledged messages. Earlier releases refuse the request, because it has no Zone.
	Assess string
}

var errQuorumAlive = errors.New("a majority of the controllers works: the quorum is not lost; see castor status")

// reviveSite serves REVIVE_SITE. It blocks.
func (s *Server) reviveSite(r *remoting.Request) error {
	var req reviveRequest
	if err := fastjson.UnmarshalStandard(r.Body, &req); err != nil {
		return code.New(code.InvalidParameter, "body: %v", err)
	}
	if req.Assess != "" {
		req = reviveRequest{Zone: req.Assess, Assess: req.Assess}
	}
	namesZone := !req.AllZones || req.Zone != ""
	if err := checkName(fieldZone, req.Zone); err != nil && namesZone {
		return err
	}
	if err := s.checkQuorumLost(); err != nil {
		return code.New(code.ControllerInvalidRequest, "%v", err)
	}
	decision := s.decisionOf(r)
	var plan *revival
	var err error
	done := make(chan struct{})
	if !s.node.post(func() {
		plan, err = s.revive(req)
		close(done)
	}) {
		return code.New(code.SystemBusy, "this controller is busy or has not joined a quorum")
	}
	select {
	case <-done:
	case <-s.work.Context().Done():
		return code.New(code.SystemError, "this controller is stopping")
	}
	if err != nil {
		return code.New(code.ControllerInvalidRequest, "%v", err)
	}
	if req.Assess != "" {
		return r.OK(nil, []byte(strings.Join(plan.risks, "\n")))
	}
	s.log.Warn("the lost quorum was revived: this controller is now a quorum of one; add other controllers to it",
		zap.String("zone", plan.zone),
		zap.Strings("groups", plan.report), zap.Strings("risks", plan.risks), zap.String("peer", r.Conn.RemoteAddr()))
	decision.After = map[string]string{"revived in the zone": cmp.Or(plan.zone, "any")}
	var groups []string
	s.node.view(func(st *State) { groups = slices.Collect(maps.Keys(st.groups)) })
	for _, name := range groups {
		s.recordDecision(decision, name)
	}
	return r.OK(nil, []byte(strings.Join(plan.report, "\n")))
}

// checkQuorumLost fails if a majority answers, or if another member has been revived.
func (s *Server) checkQuorumLost() error {
	members := s.Status().Members
	present := 1
	for id, g := range s.node.greetMembers(s.work.Context(), members) {
		if g.Cluster == s.store.cluster.Load() {
			present++
		} else if g.Cluster != 0 {
			return fmt.Errorf("controller %s already belongs to another quorum", id)
		}
	}
	if present > len(members)/2 {
		return errQuorumAlive
	}
	return nil
}

// revive plans a revival and carries it out. It runs on the node's goroutine.
func (s *Server) revive(req reviveRequest) (*revival, error) {
	n := s.node
	if n.rn.BasicStatus().Lead != raft.None {
		return nil, errQuorumAlive
	}
	plan, err := s.planRevival(strings.ToLower(req.Zone))
	if err != nil || req.Assess != "" {
		return plan, err
	}
	if len(plan.risks) > 0 && !req.AcceptLoss {
		const shown = 20
		return nil, fmt.Errorf("acknowledged messages may be lost, which needs --acceptLoss: %s",
			strings.Join(plan.risks[:min(shown, len(plan.risks))], "; "))
	}
	if err = n.restartAlone(plan.state); err != nil {
		s.fail(err) // The file and the memory may now disagree.
	}
	return plan, err
}

// restartAlone replaces the raft log with a snapshot of state, under a new cluster id.
func (n *node) restartAlone(state *State) error {
	last, _ := n.Store.LastIndex() // It reads memory.
	status := n.rn.BasicStatus()
	index := last + 1
	term := status.GetTerm() + revivalTerms
	snap := &pb.Snapshot{Data: state.Snapshot(), Metadata: &pb.SnapshotMetadata{
		Index: &index, Term: &term, ConfState: &pb.ConfState{Voters: []uint64{n.id}},
	}}
	if err := n.Store.replace(max(1, rand.Uint64()), &pb.HardState{Term: &term, Commit: &index}, snap); err != nil {
		return err
	}
	if err := n.restore(snap); err != nil {
		return err
	}
	return n.startRaft(false)
}

// replace moves the storage to another cluster and snapshot in one transaction.
func (s *storage) replace(cluster uint64, hard *pb.HardState, snap *pb.Snapshot) error {
	owner := tablefile.Numbers(cluster, s.self)
	err := s.update(func(meta, log *tablefile.Bucket) error {
		return errors.Join(meta.Put(keyOwner, tablefile.Seal(owner)), putMessage(meta, keySnapshot, snap),
			putMessage(meta, keyHard, hard), tablefile.DeleteRange(log, 0, math.MaxUint64))
	})
	if err != nil {
		return err
	}
	s.cluster.Store(cluster)
	s.bytes = 0
	return errors.Join(s.ApplySnapshot(snap), s.SetHardState(hard))
}
