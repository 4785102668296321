package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file connects the elections of groups at level 3 (ballot.go) to requests and to raft.

const (
	// promotionTime is how long an operator's request waits for the new master, and promotionPoll how
	// often it looks. With handOverTime it stays below the 3 s for which tools wait.
	promotionTime = 1300 * time.Millisecond
	promotionPoll = 2 * time.Millisecond
	// noticeAfter is how long an election waits before the log says why.
	noticeAfter = 2 * time.Second
)

// notice holds since when an election has been open, and the last reason for that in the log.
type notice struct {
	since  time.Time
	logged string
}

// takeReport serves a broker's CONTROLLER_ELECT_MASTER that carries a report. Reports stay in the
// leader's memory and cost no raft entry, because the replicas repeat them to a new leader.
func (s *Server) takeReport(r *remoting.Request, h *header.ElectMasterRequest, text string) error {
	report, err := election.Decode[election.Report](text)
	if err != nil {
		return code.New(code.InvalidParameter, "field %s: %v", election.FieldReport, err)
	}
	if !s.node.current().Leading {
		s.park(r).refused(errNotLeader, nil)
		return nil
	}
	g := s.groupOf(h.BrokerName)
	if g == nil || g.Cluster != h.ClusterName || !g.isCurrentProcess(h.BrokerID, report.Incarnation) {
		return code.New(code.ControllerBrokerNeedToBeRegistered, "Broker hasn't been registered")
	}
	if g.level() < reportsLevel || g.revivedElsewhere(h.BrokerID, max(report.Floor, report.Known.Epoch)) {
		return code.New(code.ControllerInvalidRequest,
			"election report for %s refused: the group elects by heartbeats, or another site was revived", g.Name)
	}
	if g.outdatedBy(&report.Known) {
		s.log.Error("the controllers' record of a broker group is older than a replica's; "+
			"they drop it and rebuild it from the replicas",
			zap.String("broker", g.Name), zap.Int64("id", h.BrokerID), zap.Int32("masterEpoch", g.MasterEpoch),
			zap.Int32("knownEpoch", report.Known.Epoch))
		return s.change(r, &forget{g.Name, report.Known}, nil, func(w call, _ Result) { w.ok(nil, nil) })
	}
	b := Broker{g.Name, h.BrokerID}
	s.observe(&Heartbeat{Broker: b, Link: r.Conn}) // Its first heartbeat may still be on the way.
	s.observe(&reportEvent{b, report})
	return r.OK(nil, nil)
}

// isCurrentProcess reports whether an incarnation is the one that a replica has registered last,
// and the replica has not been replaced.
func (g *Group) isCurrentProcess(id, incarnation int64) bool {
	r, ok := g.Replicas[id]
	return ok && !r.Replaced && r.Incarnation == incarnation
}

// tallyLocked returns the state of a group's election.
func (s *Server) tallyLocked(g *Group, now time.Time) *tally {
	policy := electionPolicy{s.cfg.Load().EnableElectUncleanMaster, int(s.candidates.Load()), s.node.runningRival()}
	return newTally(g, s.table, now, policy)
}

// advanceLocked returns the next commands of the open elections, by group. It also returns the
// reasons for waiting that have not been logged yet.
func (s *Server) advanceLocked(st *State, now time.Time) (due map[string]Command, waiting map[string]string) {
	due = map[string]Command{}
	waiting = map[string]string{}
	notices := map[string]notice{}
	var open []string
	for name, g := range st.groups {
		if g.awaitsReports() {
			open = append(open, name)
		}
	}
	slices.Sort(open)
	masters := sync.OnceValue(func() map[string]int { return s.mastersLocked(st, now) })
	for _, name := range open {
		g := st.groups[name]
		t := s.tallyLocked(g, now)
		t.masters = func(host string) int { return masters()[host] }
		n, known := s.notices[name]
		if !known {
			n.since = now
		}
		if c := t.next(); c != nil {
			due[name] = c
			if p, ok := c.(*promotion); ok && !s.electing[name] {
				s.expectLocked(g, p.Master, masters(), now)
			}
		} else if now.Sub(n.since) >= noticeAfter {
			if text := t.advise(); text != n.logged {
				waiting[name] = text
				n.logged = text
			}
		}
		notices[name] = n
	}
	s.notices = notices
	return due, waiting
}

// awaitPromotion calls answer when the election that an operator has begun is decided or overdue.
func (s *Server) awaitPromotion(sealed *Group, named int64, answer func(Result)) {
	fault := "did not prove that it holds every acknowledged message"
	s.mu.Lock()
	if Ballot(sealed, s.table, s.clock.Now()).Alive[named].Sick {
		fault = "is not healthy (castor status says why), or " + fault
	}
	s.mu.Unlock()
	s.work.Go("election", func(ctx context.Context) error {
		g := sealed
		for deadline := s.clock.Now().Add(promotionTime); g.Master == noMaster && s.clock.Now().Before(deadline); {
			if !clock.Sleep(ctx, s.clock, promotionPoll) {
				break
			}
			if next := s.groupOf(g.Name); next != nil {
				g = next
			}
		}
		res := Result{Group: g}
		switch {
		case g.Master == noMaster:
			s.mu.Lock()
			res.Err = electionFailed(s.tallyLocked(g, s.clock.Now()).advise())
			s.mu.Unlock()
		case named > noMaster && g.Master != named:
			res.Err = electionFailed(fmt.Sprintf("replica %d %s, so replica %d was elected", named, fault, g.Master))
		}
		answer(res)
		return nil
	})
}

// waitingLocked returns the header that tells tools why groups have no master, or nil.
func (s *Server) waitingLocked(st *State, names []string, now time.Time) header.Appender {
	reasons := map[string]string{}
	for _, name := range names {
		switch g := st.Group(name); {
		case g == nil:
		case g.awaitsReports():
			reasons[name] = s.tallyLocked(g, now).explain()
		case g.awaitsUpgrade() != "":
			reasons[name] = g.awaitsUpgrade()
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	text, _ := json.Marshal(reasons) // A map of strings always encodes.
	return rocketmq.WithFields(nil, election.FieldWaiting, string(text))
}
