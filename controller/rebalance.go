package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// This file counts masters for elections, and makes the planned switches that spread them.

const (
	// rebalancePeriod is how often a leader looks for a switch.
	rebalancePeriod = 250 * time.Millisecond
	// retryTime is how long a switch does not choose a replica again. One that fails as master would
	// otherwise get the role back as soon as it is in sync.
	retryTime = time.Minute
	// maxPlanned bounds the switches of one answer.
	maxPlanned = 1000
	// expectTime is how long a chosen master counts for its host before it is elected.
	expectTime = 5 * time.Second
)

// expectedMaster is a master that is chosen but not yet elected. It already counts for its host, so
// that the groups which lose their masters together do not all choose the same host.
type expectedMaster struct {
	host  string
	until time.Time
}

// mastersLocked counts the masters of each host, with the expected ones.
func (s *Server) mastersLocked(st *State, now time.Time) map[string]int {
	masters := mastersByHost(maps.Values(st.groups))
	for name, e := range s.expected {
		if g := st.Group(name); g == nil || now.After(e.until) || g.Replicas[g.Master].host() == e.host {
			delete(s.expected, name)
		} else {
			masters[e.host]++
		}
	}
	return masters
}

// expectLocked records a group's next master, and corrects the result of mastersLocked for it.
func (s *Server) expectLocked(g *Group, id int64, masters map[string]int, now time.Time) {
	if earlier, ok := s.expected[g.Name]; ok {
		masters[earlier.host]--
	}
	host := g.Replicas[id].host()
	masters[host]++
	s.expected[g.Name] = expectedMaster{host, now.Add(expectTime)}
}

// chooseSuccessor returns the replica to elect for a master that stops and has named one.
func (s *Server) chooseSuccessor(r *remoting.Request, g *Group, named int64) int64 {
	var complete []int64
	text, _ := r.Ext(election.FieldAlternatives)
	if g.level() < reportsLevel || json.Unmarshal([]byte(text), &complete) != nil {
		return named
	}
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		now := s.clock.Now()
		masters := s.mastersLocked(st, now)
		named = bestSuccessor(g, Ballot(g, s.table, now).Alive, masters, named, complete)
		if f := s.following[g.Name]; f != nil { // This spares the group a second switch.
			if id := f.claimant(g, s.table, now); slices.Contains(complete, id) {
				named = id
			}
		}
		s.expectLocked(g, named, masters, now)
	})
	return named
}

func (s *Server) planSwitches(limit int) adminext.MasterPlan {
	var p *spread
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		now := s.clock.Now()
		maps.DeleteFunc(s.tried, func(_ Broker, at time.Time) bool { return now.Sub(at) >= retryTime })
		p = newSpread(st, s.table, s.tried, now)
		for name, f := range s.following {
			if f.decidesMaster(now) {
				p.fix(name, "its master follows the floating IP")
			}
		}
	})
	return p.plan(limit)
}

// markTried keeps switches from choosing these replicas for retryTime.
func (s *Server) markTried(group string, ids ...int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.tried[Broker{group, id}] = s.clock.Now()
	}
}

// rebalanceMasters serves REBALANCE_MASTERS.
func (s *Server) rebalanceMasters(r *remoting.Request) error {
	if !s.node.current().Leading {
		s.park(r).refused(errNotLeader, nil)
		return nil
	}
	plan := s.planSwitches(maxPlanned)
	if text, _ := r.Ext(adminext.FieldSwitch); text == "true" && len(plan.Switches) > 0 {
		first := plan.Switches[0]
		decision := s.decisionOf(r)
		before := s.groupOf(first.Group)
		if err := s.spreadMaster(s.work.Context(), first); err != nil {
			return code.New(code.ControllerElectMasterFailed, "%s: %v", first.Group, err)
		}
		s.recordChange(decision, before, s.groupOf(first.Group))
	}
	return r.OK(nil, fastjson.Marshal(&plan))
}

// pendingSwitch is the first switch of the plan, and the time since which it has been the first.
type pendingSwitch struct {
	next  adminext.MasterSwitch
	since time.Time
}

func (s *Server) rebalance(ctx context.Context) error {
	var p pendingSwitch
	for now := range lifecycle.Ticks(ctx, s.clock, rebalancePeriod, nil) {
		s.followAddress(ctx)
		s.switchIfDue(ctx, &p, now)
	}
	return nil
}

// switchIfDue makes a switch that has stayed the next one for masterRebalanceInterval.
func (s *Server) switchIfDue(ctx context.Context, p *pendingSwitch, now time.Time) {
	cfg := s.cfg.Load()
	var due []adminext.MasterSwitch
	if cfg.EnableMasterRebalance && s.node.current().Leading {
		due = s.planSwitches(1).Switches
	}
	switch {
	case len(due) == 0:
		*p = pendingSwitch{}
	case due[0] != p.next:
		*p = pendingSwitch{due[0], now}
	case now.Sub(p.since) >= time.Duration(cfg.MasterRebalanceInterval)*time.Millisecond:
		err := s.spreadMaster(ctx, p.next)
		p.since = s.clock.Now()
		if err != nil {
			s.log.Warn("a planned switch to spread the masters over the hosts has failed",
				zap.String("broker", p.next.Group), zap.Error(err))
		}
	}
}

func (s *Server) spreadMaster(ctx context.Context, to adminext.MasterSwitch) error {
	return s.switchMaster(ctx, to, fmt.Sprintf("masters are spread from %s to %s", to.From, to.To))
}

// switchMaster makes one planned switch, and waits for its election. Unlike an operator's election,
// it leaves a master in place that cannot finish its pending requests first.
func (s *Server) switchMaster(ctx context.Context, to adminext.MasterSwitch, reason string) error {
	if !s.switching.TryLock() {
		return errors.New("the master is not moved now: another switch is in progress")
	}
	defer s.switching.Unlock()
	g := s.groupOf(to.Group)
	if g == nil || g.Replicas[g.Master].host() != to.From || !s.canHandOver(g, to.Replica) {
		return errors.New("the master is not moved now: the master or the SyncStateSet of the broker group has just " +
			"changed")
	}
	s.markTried(g.Name, to.Replica)
	if err := s.handOver(g, to.Replica, handOverTime); err != nil {
		s.markTried(g.Name, g.SyncStateSet...) // The other groups must get their turn.
		return fmt.Errorf("the master at %s does not hand over, and stays master: %w", g.MasterAddr(), err)
	}
	s.mu.Lock()
	e := Ballot(g, s.table, s.clock.Now())
	s.mu.Unlock()
	e.Trigger = ByOperator
	e.Broker = to.Replica
	e.MasterEpoch = g.MasterEpoch
	e.Reason = reason
	done := make(chan error, 1)
	settle := func(res Result) {
		if res.Err != nil {
			done <- res.Err
		} else {
			done <- nil
		}
	}
	s.node.propose(e, func(res Result, err error) {
		switch {
		case err != nil:
			done <- err
		case res.Sealed:
			s.awaitPromotion(res.Group, to.Replica, settle)
		default:
			settle(res)
		}
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
