package clustersim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	observeInterval = 100 * time.Millisecond
	observeTimeout  = 300 * time.Millisecond
)

// view is the controllers' latest answer about the group.
type view struct {
	time            time.Time
	master          *server // It is nil while there is none.
	lastMaster      *server
	set             []*server
	epoch, setEpoch int32
	ids             map[*server]int64 // It holds the id of each replica that is alive.
}

func (v view) String() string {
	return fmt.Sprintf("master %v of epoch %d, SyncStateSet %v", v.master, v.epoch, v.set)
}

func (s *sim) currentView() view {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view
}

// master returns the replica that is master, or was so last.
func (s *sim) master() *server { return s.currentView().lastMaster }

func (s *sim) allInSync() bool {
	v := s.currentView()
	return v.master != nil && len(v.set) == s.replicas && len(v.ids) == s.replicas
}

// observe asks the controllers about the group until ctx ends, and informs the oracle.
func (s *sim) observe(ctx context.Context) {
	addrs, request := s.controllerAddrs(), fastjson.Marshal([]string{groupName})
	for i := 0; clock.Sleep(ctx, clock.Real{}, observeInterval); {
		if s.retention != nil {
			s.locked(s.watchDisksLocked)
		}
		if len(addrs) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, observeTimeout)
		reply, err := s.operator.Client.Call(limited, addrs[i%len(addrs)],
			code.ControllerGetSyncStateData, nil, request)
		cancel()
		var answer body.BrokerReplicasInfo
		if err == nil && reply.Err() == nil {
			must(fastjson.Unmarshal(reply.Body, &answer))
		} else {
			i++
		}
		s.locked(func() {
			if info, ok := answer.ReplicasInfoTable[groupName]; ok {
				s.updateViewLocked(info)
			}
			s.judgeAbsencesLocked()
		})
	}
}

func (s *sim) updateViewLocked(info body.ReplicasInfo) {
	old := s.view
	v := view{
		master: s.brokerAt(info.MasterAddress), lastMaster: old.lastMaster, epoch: info.MasterEpoch,
		setEpoch: info.SyncStateSetEpoch, ids: map[*server]int64{}, time: time.Now(),
	}
	if v.master != nil {
		v.lastMaster = v.master
	}
	v.set = filter(s.brokers, func(b *server) bool {
		return slices.ContainsFunc(info.InSyncReplicas, func(r body.ReplicaIdentity) bool {
			return r.BrokerAddress == b.addr
		})
	})
	for _, r := range slices.Concat(info.InSyncReplicas, info.NotInSyncReplicas) {
		if b := s.brokerAt(r.BrokerAddress); r.Alive {
			v.ids[b] = max(v.ids[b], r.BrokerID)
		}
	}
	s.view = v
	if v.epoch != old.epoch && len(s.flips) > 0 {
		s.disturb(0) // A master that finds damage hands over.
	}
	if v.setEpoch > old.setEpoch+1 && old.setEpoch > 0 && slices.Equal(v.set, old.set) {
		s.grown = v.time // A member has left and returned between two looks.
	}
	if v.master != old.master || v.epoch != old.epoch || !slices.Equal(v.set, old.set) {
		s.eventLocked("the controllers say: %v", v)
		s.viewChangedLocked(old)
	}
}
