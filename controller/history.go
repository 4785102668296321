package controller

import (
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
)

const maxElectionHistory = 256

// electionHistory holds the latest elections that this process decided as the leader. It is not
// replicated, so tools merge the histories of all controllers.
type electionHistory struct {
	mu   sync.Mutex
	list []adminext.Election
}

func (h *electionHistory) record(nowMs int64, g *Group, e *Election) {
	if e.Outcome != NewMaster && e.OldMaster == g.Master {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == maxElectionHistory {
		h.list = h.list[1:]
	}
	h.list = append(h.list, adminext.Election{
		TimeMs: nowMs, Group: g.Name, MasterEpoch: g.MasterEpoch, Master: g.MasterAddr(), Reason: e.Reason,
		Planned: e.Trigger == ByOperator, Unclean: e.Basis.unclean(), Accepted: e.Accepted,
	})
}

// all returns the elections, oldest first. record changes none of them, so they need no copy.
func (h *electionHistory) all() []adminext.Election {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.list)
}

func (s *Server) recentElections(r *remoting.Request) error {
	s.history.mu.Lock()
	data := fastjson.Marshal(&adminext.Elections{Elections: s.history.list})
	s.history.mu.Unlock()
	return r.OK(nil, data)
}
