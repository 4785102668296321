package settings

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// tickInterval is the time between two attempts to reach the master, while this replica has
	// something to ask or propose.
	tickInterval = 500 * time.Millisecond
	// callTimeout exceeds the master's commit timeout, so that the master's error still arrives.
	callTimeout = journal.CommitTimeout + 200*time.Millisecond
	// electionWait is how long an operator's request waits for a master. Tools wait for three seconds.
	electionWait  = 2 * time.Second
	electionPause = 50 * time.Millisecond
)

var errNoMaster = errors.New("the broker group has no master now")

// Proposal is the body of SYNC_GROUP_SETTINGS. Without values it only asks for the rows.
type Proposal struct {
	// Group is the name of the sender's broker group. Another group may have taken its master's address.
	Group  string            `json:"group"`
	Values map[string]string `json:"values,omitempty"`
	// FileOf is the sender's address if the values are edits of its file, and empty if they are a command.
	FileOf string `json:"fileOf,omitempty"`
	// Waits means that the sender has an edit that needs most replicas. The master then asks them all.
	Waits bool `json:"waits,omitempty"`
}

// Answer is the body of the response to SYNC_GROUP_SETTINGS.
type Answer struct {
	// Rows are those that the group has at the log offset Offset. That is 0 if the master cannot
	// confirm its log, and so does not know them.
	Rows   map[string]string `json:"rows,omitempty"`
	Offset int64             `json:"offset,omitempty"`
	// Unlogged names the proposed keys that are in force on the master, and not logged yet.
	Unlogged []string `json:"unlogged,omitempty"`
}

// Run puts changed rows into force, and proposes this replica's changes to the master, until ctx
// ends. It runs on every replica.
func (s *Service) Run(ctx context.Context) error {
	g := lifecycle.New(ctx)
	ask := lifecycle.NewSignal()
	g.Go("proposals", func(ctx context.Context) error { // A silent master must not delay the rows.
		for range lifecycle.Ticks(ctx, clock.Real{}, tickInterval, ask) {
			s.syncWithMaster(ctx)
		}
		return nil
	})
	failed := false
	for range lifecycle.Ticks(ctx, clock.Real{}, tickInterval, s.wake) {
		if s.needsRefresh() {
			err := s.refresh()
			if err != nil && !failed {
				s.log.Error("this replica cannot apply the broker group's settings, and keeps its former "+
					"values; retrying", zap.Error(err))
			}
			failed = err != nil
		}
		ask.Send()
	}
	return g.Stop()
}

// needsRefresh reports whether a refresh has anything to do. On a replica that is no longer the
// master, it also drops unloggedAckRule.
func (s *Service) needsRefresh() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unloggedAckRule) > 0 && !s.deps.HA.Role().IsMaster {
		s.unloggedAckRule = nil
		s.imposed = nil
	}
	changed := s.deps.Tables.SettingsVersion() != s.readVersion.Load() && !s.behindLocked()
	foundJavaMaster := s.Stale() && s.followsJava()
	return changed || foundJavaMaster || s.imposed == nil || s.saveFailed
}

// syncWithMaster sends the master this replica's changes that are not logged yet. It asks for the
// rows while this replica's state may lack some, and while an edit waits.
func (s *Service) syncWithMaster(ctx context.Context) {
	if s.followsJava() {
		return
	}
	s.mu.Lock()
	waiting := s.waitingLocked()
	behind := s.behindLocked()
	ackRule := s.unloggedAckRule
	pending := len(s.local.Pending) > 0
	s.mu.Unlock()
	asks := !s.knowsRows.Load() || behind || len(waiting) > 0
	if !asks && !pending && len(ackRule) == 0 {
		return
	}
	if asks {
		// A master can refuse the requests of a replica that lacks credentials, and still send it
		// the log. Such a replica has the current rows once it has caught up.
		_, err := s.propose(ctx, Proposal{Waits: len(waiting) > 0})
		if cluster.Code(err) == code.NoPermission && s.deps.CaughtUp() {
			s.knowsRows.Store(true)
		}
	}
	var failure error
	if len(ackRule) > 0 {
		_, failure = s.propose(ctx, Proposal{Values: ackRule})
	}
	if own := s.ownEdits(); len(own) > 0 {
		_, failure = s.propose(ctx, Proposal{Values: own, FileOf: s.deps.Addr()})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proposalErr = failure
	_ = s.refreshLocked() // Run repeats it after a failure.
}

// ownEdits returns the edits that need no majority. Like votes, it returns none while the replica
// is stale.
func (s *Service) ownEdits() values {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Stale() {
		return nil
	}
	return s.local.Pending.values().without(s.waitingLocked().has)
}

// submit proposes an operator's command, and repeats that for electionWait while no master takes
// it.
func (s *Service) submit(ctx context.Context, command values) (unlogged []string, err error) {
	for deadline := time.Now().Add(electionWait); len(command) > 0; time.Sleep(electionPause) {
		unlogged, err = s.propose(ctx, Proposal{Values: command})
		refusal, refused := errors.AsType[*code.Error](err)
		refusedForGood := refused && refusal.Code != code.ServiceNotAvailable
		if err == nil || refusedForGood || time.Now().After(deadline) {
			break
		}
	}
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		return nil, refusal
	} else if err != nil {
		return nil, s.unavailable(err)
	}
	return unlogged, nil
}

func (s *Service) unavailable(cause error) error {
	return code.New(code.ServiceNotAvailable, "a setting of the broker group needs the master of %s: %v",
		s.deps.Config().BrokerName, cause)
}

// propose sends values to the master, which may be this broker, and puts its answer into force.
func (s *Service) propose(ctx context.Context, p Proposal) (unlogged []string, err error) {
	var answer Answer
	p.Group = s.deps.Config().BrokerName
	switch role := s.deps.HA.Role(); {
	case role.IsMaster:
		answer, err = s.accept(p)
	case role.MasterAddr == "":
		err = errNoMaster
	default:
		text, _ := json.Marshal(p) // It holds only texts.
		err = s.call(ctx, role.MasterAddr, cluster.Request{Code: code.SyncGroupSettings, Body: text}, &answer)
	}
	if err != nil || answer.Offset == 0 {
		return answer.Unlogged, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.FileOf == "" && len(answer.Unlogged) == 0 { // A command ends an edit even if it leaves the row as it is.
		s.local.Pending.drop(values(p.Values).has)
	}
	s.local.setRows(answer.Rows, answer.Offset)
	s.local.Offset = answer.Offset // The state may still pass through other values on its way there.
	s.knowsRows.Store(true)
	return answer.Unlogged, s.refreshLocked()
}

func (s *Service) call(ctx context.Context, addr string, req cluster.Request, answer any) error {
	reply, err := cluster.Via(s.deps.Client, callTimeout).Call(ctx, addr, req)
	if err != nil {
		return err
	}
	return json.Unmarshal(reply.Body, answer)
}
