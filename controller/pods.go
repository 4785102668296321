package controller

import (
	"encoding/json"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/header"
)

// A pod that returns with a new volume has another store and another address, so it gets a new id
// beside its former one. The leader removes the former id as an operator would, once the new one is
// in sync. The group then has as many replicas as before the loss, and so the same default minimum.
//
// Only a quorum of level 6 records pods, so no earlier release meets dropFormer.

// hasNamesake reports whether one of ids is another replica with the pod of id.
func (g *Group) hasNamesake(id int64, ids []int64) bool {
	return slices.ContainsFunc(ids, func(other int64) bool {
		return other != id && g.Replicas[other].Pod.Is(g.Replicas[id].Pod)
	})
}

// markNamesakes sets SharesPod in an unpublished group for the members that run under one name.
func (g *Group) markNamesakes(alive []int64) {
	running := among(g.SyncStateSet, alive)
	for _, id := range running {
		if r := g.Replicas[id]; g.hasNamesake(id, running) {
			r.SharesPod = true
			g.Replicas[id] = r
		}
	}
}

// formerIDs returns the dead replicas on which no election can depend, and whose pods are in sync
// under other ids.
func (g *Group) formerIDs(alive []int64) (ids []int64) {
	if !g.confirms(g.SyncStateSet) {
		return nil
	}
	running := among(g.SyncStateSet, alive)
	for _, id := range without(g.present(), slices.Concat(alive, g.SyncStateSet, g.Eligible, g.Doubtful)) {
		if !g.Replicas[id].SharesPod && g.hasNamesake(id, running) {
			ids = append(ids, id)
		}
	}
	return ids
}

// dropFormer removes the former ids of a group's pods. It finds them when it is applied, because
// the group may have changed since the proposal.
type dropFormer struct {
	Name  string
	Alive []int64 // The replicas that are not known to be dead.
}

func (c *dropFormer) apply(s *State) Result {
	g := s.groups[c.Name]
	if g == nil {
		return Result{}
	}
	ids := g.formerIDs(c.Alive)
	if len(ids) == 0 { // Clean would remove the whole group.
		return Result{Group: g}
	}
	return s.Apply(&Clean{Name: c.Name, IDs: ids, Alive: c.Alive})
}

// planDrop returns a command that is due, or nil.
func planDrop(s *State, l *Liveness, now time.Time) *dropFormer {
	for _, g := range s.groups {
		if len(g.Replicas) == len(g.SyncStateSet) {
			continue
		}
		if alive := Living(g, l, now); len(g.formerIDs(alive)) > 0 {
			return &dropFormer{g.Name, alive}
		}
	}
	return nil
}

// dropFormerIDs proposes one dropFormer at a time.
func (s *Server) dropFormerIDs(now time.Time) {
	var due *dropFormer
	var before *Group
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if due = planDrop(st, s.table, now); due != nil {
			before = st.Group(due.Name)
		}
	})
	if due == nil || s.dropping.Swap(true) {
		return
	}
	s.node.propose(due, func(res Result, _ error) {
		s.dropping.Store(false)
		if res.Group == nil {
			return
		}
		for _, id := range without(before.formerIDs(due.Alive), res.Group.present()) {
			s.log.Info("a pod is in sync with a new volume, so its former broker id was removed",
				zap.String("broker", due.Name), zap.Int64("id", id), zap.String("pod", before.Replicas[id].Pod.Name))
		}
	})
}

// withPods adds the pods of groups to the answer to CONTROLLER_GET_SYNC_STATE_DATA.
func withPods(h header.Appender, st *State, names []string) header.Appender {
	pods := map[string]map[int64]pod.Pod{}
	for _, name := range names {
		g := st.Group(name)
		if g == nil {
			continue
		}
		own := map[int64]pod.Pod{}
		for id, r := range g.Replicas {
			if r.Pod.Name != "" {
				own[id] = r.Pod
				pods[name] = own
			}
		}
	}
	if len(pods) == 0 {
		return h
	}
	text, _ := json.Marshal(pods) // Numbers and strings always encode.
	return rocketmq.WithFields(h, adminext.PodsField, string(text))
}
