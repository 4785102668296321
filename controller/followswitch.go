package controller

import (
	"context"
	"fmt"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
)

// This file connects follow.go to heartbeats, elections and planned switches.

// hearAddress takes the claim of a heartbeat, and returns the fields for its answer.
func (s *Server) hearAddress(r *remoting.Request, b Broker) []string {
	report := addressReport{chosenEpoch: int32(numberField(r, adminext.ChosenEpochField))}
	text, _ := r.Ext(adminext.AddressClaimField)
	claims := []adminext.AddressClaim{adminext.AddressAbsent, adminext.AddressHeld, adminext.AddressClaimed}
	for _, known := range claims {
		if text == string(known) {
			report.claim = known // The request's bytes must not be kept.
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.following[b.Group]
	if f == nil && !report.claim.HasAddress() { // Groups behind a load balancer cost nothing.
		return nil
	}
	if f == nil {
		f = &following{reports: map[int64]addressReport{}}
		s.following[b.Group] = f
	}
	if epoch := f.hear(b.ID, report); epoch != 0 {
		return []string{adminext.ChosenEpochField, strconv.Itoa(int(epoch))}
	}
	return nil
}

// keepChosenMaster keeps the address from undoing the election that an operator has just asked for.
func (s *Server) keepChosenMaster(g *Group) {
	s.mu.Lock()
	f := s.following[g.Name]
	stands := f != nil && f.keepChosen(g, s.table, s.clock.Now())
	s.mu.Unlock()
	if stands {
		s.log.Info("the master that an operator has chosen stays until it fails or the floating IP (the virtual IP "+
			"whose host normally gets the master) moves",
			zap.String("broker", g.Name), zap.Int32("masterEpoch", g.MasterEpoch))
	}
}

// nextFollowSwitch returns one switch that is due, and counts it as tried.
func (s *Server) nextFollowSwitch() (next adminext.MasterSwitch, found bool) {
	leading := s.node.current().Leading
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		now := s.clock.Now()
		for name, f := range s.following {
			g := st.Group(name)
			if g == nil {
				delete(s.following, name)
				continue
			}
			id := f.due(g, s.table, s.failed[name], now)
			firstByName := !found || name < next.Group
			if !leading {
				f.since = now // A new leader waits the whole delay.
			} else if id != noMaster && firstByName {
				from := g.Replicas[g.Master].host()
				to := g.Replicas[id].host()
				next = adminext.MasterSwitch{Group: name, From: from, To: to, Replica: id}
				found = true
			}
		}
		if found {
			s.following[next.Group].try(now)
		}
	})
	return next, found
}

// followAddress moves one master to its floating IP, if that is due.
func (s *Server) followAddress(ctx context.Context) {
	next, found := s.nextFollowSwitch()
	if !found {
		return
	}
	if err := s.switchMaster(ctx, next, fmt.Sprintf("the floating IP is on %s", next.To)); err != nil {
		s.log.Warn("the master role could not be switched to the replica on the host that has the floating IP, so "+
			"clients of that IP may not reach the master; the switch is tried again later",
			zap.String("broker", next.Group), zap.String("host", next.To), zap.Error(err))
	}
}
