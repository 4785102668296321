package controller

import (
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

// A broker that has restarted since the quorum was lost cannot register its new incarnation. Its heartbeats are then
// refused, and count for no election, because the controllers do not know what the restart has done to its log. A
// revival must still know that it runs, and how long its log is.

// restartedReplica is the last heartbeat of a replica whose incarnation is not registered.
type restartedReplica struct {
	Vitals
	seen time.Time
	// mayLackRecords is set if the log is torn, or the store is an old copy.
	mayLackRecords bool
}

// noteRestarted keeps a heartbeat of another incarnation than the registered one.
func (s *Server) noteRestarted(r *remoting.Request, h *header.BrokerHeartbeatRequest, g *Group, v Vitals) {
	replica := g.Replicas[h.BrokerID.V]
	if replica.Replaced || replica.Addr != h.BrokerAddr {
		return
	}
	text, _ := r.Ext(fieldIncarnation)
	life, _ := strconv.ParseInt(text, 10, 64) // Anything else counts as an old copy.
	_, isTorn := r.Ext(fieldTorn)
	isOldCopy := Starts(life) <= Starts(replica.Incarnation)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	maps.DeleteFunc(s.restarted, func(_ Broker, r restartedReplica) bool { return now.Sub(r.seen) >= lively })
	s.restarted[Broker{g.Name, h.BrokerID.V}] = restartedReplica{v, now, isTorn || isOldCopy}
}

// restartedReplicas returns those replicas of a group that run without a registration.
func (s *Server) restartedReplicas(g *Group) map[int64]restartedReplica {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := map[int64]restartedReplica{}
	for id := range g.Replicas {
		if r, ok := s.restarted[Broker{g.Name, id}]; ok && s.clock.Now().Sub(r.seen) < lively {
			running[id] = r
		}
	}
	return running
}

// planRevival plans with all replicas that run, registered or not. It runs on the node's goroutine.
func (s *Server) planRevival(zone string) (*revival, error) {
	var risks []string
	running := func(g *Group) map[int64]Vitals {
		all := s.liveVitals(g)
		for id, r := range s.restartedReplicas(g) {
			all[id] = r.Vitals
			if r.mayLackRecords && g.Replicas[id].Zone == zone {
				risks = append(risks, fmt.Sprintf("replica %d of %s may have lost the end of its log", id, g.Name))
			}
		}
		return all
	}
	plan, err := planRevival(s.node.state, s.store.cluster.Load(), s.node.Self, zone, running)
	if err == nil {
		plan.risks = append(plan.risks, risks...)
	}
	return plan, err
}
