package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Only brokers keep a history of administrative changes. So a controller hands each change that a
// person has asked for to a replica of its group, which stores it as it does one of its own.

// The replicas are asked in decisionRounds rounds, with decisionPause in between.
const (
	decisionRounds = 10
	decisionPause  = time.Second
)

// hasUncheckedName reports whether a request names a user that neither the gate nor a member
// vouches for.
func hasUncheckedName(r *remoting.Request) bool {
	return r.User == "" && !r.FromPeer() && auth.StatedUser(&r.Command) != ""
}

// decisionOf names the caller of a request. It blocks if the request hasUncheckedName.
func (s *Server) decisionOf(r *remoting.Request) adminext.Decision {
	d := adminext.Decision{Address: r.Conn.RemoteAddr(), Request: code.Request(r.Code).String()}
	if !hasUncheckedName(r) || s.gate.Check(r) == nil {
		d.User = strings.Clone(auth.StatedUser(&r.Command))
	}
	return d
}

// describeForHistory returns the values of a group that a person can change here.
func describeForHistory(g *Group) map[string]string {
	values := map[string]string{}
	for _, id := range g.present() {
		values[fmt.Sprint("replica ", id)] = g.Replicas[id].Addr
	}
	if g.Master != noMaster {
		values["master"] = fmt.Sprintf("replica %d at %s", g.Master, g.MasterAddr())
	}
	return values
}

// recordChange hands the difference between two states of a group to its history, in the
// background. A state is nil if the controllers do not know the group, which then has no replica to
// tell.
func (s *Server) recordChange(d adminext.Decision, before, after *Group) {
	if before == nil || after == nil {
		return
	}
	d.Before = describeForHistory(before)
	d.After = describeForHistory(after)
	if !maps.Equal(d.Before, d.After) {
		s.recordDecision(d, after.Name)
	}
}

// recordDecision hands a decision to the history of a group, in the background.
func (s *Server) recordDecision(d adminext.Decision, group string) {
	s.work.Go("history", func(ctx context.Context) error {
		err := s.offerDecision(ctx, &d, group)
		for round := 1; err != nil && round < decisionRounds && clock.Sleep(ctx, s.clock, decisionPause); round++ {
			err = s.offerDecision(ctx, &d, group)
		}
		if err != nil {
			s.log.Warn("no replica has taken an operator's change, so the history of the broker group lacks it",
				zap.String("broker", group), zap.Reflect("change", d), zap.Error(err))
		}
		return nil
	})
}

// offerDecision asks the master, and then the other replicas until one has it. Apache's brokers
// keep no history.
func (s *Server) offerDecision(ctx context.Context, d *adminext.Decision, group string) (err error) {
	g := s.groupOf(group)
	if g == nil {
		return nil
	}
	h := rocketmq.WithFields(roleChange(g), adminext.DecisionField, string(fastjson.Marshal(d)))
	request := cluster.Request{Code: code.NotifyBrokerRoleChanged, Header: h, Body: syncStateSet(g)}
	followers := slices.DeleteFunc(slices.Clone(g.present()), func(id int64) bool { return id == g.Master })
	for _, id := range append([]int64{g.Master}, followers...) {
		if replica := g.Replicas[id]; replica.Inherits {
			if err = cluster.Via(s.client, notifyTimeout).Do(ctx, replica.Addr, request); err == nil {
				break
			}
		}
	}
	return err
}
