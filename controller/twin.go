package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// twinAfter is how long a broker must be refused to count as a twin. One that has only moved to another
	// address is refused for no longer than its former process is lively.
	twinAfter = lively + time.Second/2
	// refusalMemory is how long the first refusal of a process is kept.
	refusalMemory = time.Minute
)

// claimant is a process that registers under a broker id.
type claimant struct {
	Broker
	addr        string
	incarnation int64
}

// admitReplica refuses a broker that would displace a running replica, and reports one that keeps trying.
// A reported twin stays out when that replica stops, unless it is at the address that first had the id.
func (s *Server) admitReplica(g *Group, c *Register) error {
	if identity.Differ(g.ID, c.Group) {
		s.conflicts.Add(identity.Met(g.Name, c.Group, c.Addr))
	}
	twin := identity.MetTwin(c.Name, c.ID, c.Addr)
	holder := g.Replicas[c.ID]
	if err := s.checkTwin(g, c); err != nil {
		if s.refusedFor(claimant{Broker{c.Name, c.ID}, c.Addr, c.Incarnation}) >= twinAfter {
			s.reportTwin(twin)
		}
		return err
	}
	hasHadID := holder.Addr == c.Addr || strings.HasPrefix(holder.CheckCode, c.Addr+";")
	if holder.Addr != "" && !hasHadID && s.conflicts.List().Has(twin) {
		return code.New(code.ControllerBrokerIDInvalid, "this store is a copy of broker %d of %s at %s: "+
			"to take that place, run mqadmin dismissConflicts", c.ID, c.Name, holder.Addr)
	}
	return nil
}

// reportTwin also tells the other members, because the leader may stop together with the original replica.
// The next refusal repeats a lost message.
func (s *Server) reportTwin(twin identity.Conflict) {
	s.conflicts.Add(twin)
	text, _ := json.Marshal(twin) // It holds only texts and numbers.
	for _, m := range s.node.current().Members {
		if m.ID != s.node.Self.ID {
			s.carrier.put(raftID(m.ID), m.Addr, parcel{what: whatTwin, data: text})
		}
	}
}

func (s *Server) takeTwin(text []byte) error {
	var twin identity.Conflict
	if err := json.Unmarshal(text, &twin); err != nil || twin.Kind != identity.Twin {
		return fmt.Errorf("%w: its report of a twin is malformed", errStranger)
	}
	s.conflicts.Add(twin)
	return nil
}

// refusedFor notes a refusal, and returns the time since the first one.
func (s *Server) refusedFor(c claimant) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	maps.DeleteFunc(s.refusals, func(_ claimant, first time.Time) bool { return now.Sub(first) > refusalMemory })
	first, known := s.refusals[c]
	if !known {
		first = now
		s.refusals[c] = now
	}
	return now.Sub(first)
}

// withOwnID adds to the refusal of a registration the id under which the group knows that store. The
// controllers of another history may have given it another, under which it would not count as a member.
func withOwnID(h header.Appender, g *Group, c *Register) header.Appender {
	if g == nil || c.Store == 0 || g.Replicas[c.ID].Store == c.Store {
		return h
	}
	var own int64
	for id, r := range g.Replicas {
		if r.Store == c.Store {
			own = max(own, id)
		}
	}
	if own == 0 {
		return h
	}
	return rocketmq.WithFields(h, election.FieldReplica, strconv.FormatInt(own, 10))
}

// dismissConflicts serves DISMISS_CONFLICTS. It blocks.
func (s *Server) dismissConflicts(r *remoting.Request) error {
	dismissed, err := s.conflicts.Dismiss()
	if err != nil {
		return err
	}
	return r.OK(nil, dismissed)
}
