package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// SettingsHandlers serves the requests with which the replicas of a group share its settings.
type SettingsHandlers struct {
	Settings *settings.Service
	Guard    *Guard
}

// proposal is the body of SYNC_GROUP_SETTINGS.
type proposal struct {
	settings.Proposal
	// History describes a change that the sender has served, and could not store itself.
	History *history.Record `json:"history,omitempty"`
}

// HistoryToMaster returns a replica's history.Service.ToMaster.
func HistoryToMaster(group string, mode ha.Mode, t cluster.Transport) func(context.Context, history.Record) error {
	return func(ctx context.Context, r history.Record) error {
		role := mode.Role()
		if role.IsMaster || role.MasterAddr == "" {
			return brokerapi.ErrNotMaster
		}
		text, _ := json.Marshal(proposal{settings.Proposal{Group: group}, &r}) // It holds only texts and numbers.
		req := cluster.Request{Code: code.SyncGroupSettings, Body: text}
		_, err := cluster.Via(t, forwardTimeout).Call(ctx, role.MasterAddr, req)
		return err
	}
}

// Sync serves SYNC_GROUP_SETTINGS. A proposal can set keys that UPDATE_BROKER_CONFIG refuses, so it
// must come from a replica even while access control is off.
func (x *SettingsHandlers) Sync(r *remoting.Request) error {
	var p proposal
	if err := fastjson.UnmarshalStandard(r.Body, &p); err != nil {
		return code.New(code.InvalidParameter, "malformed proposal of settings: %v", err)
	}
	g := x.Guard
	from := peerAddr(r).Addr()
	writes := len(p.Values) > 0 || p.History != nil
	if writes && !g.isMember(r) && !g.IsReplica(from) && !g.isPeerAt(from) {
		return code.New(code.NoPermission, "only a replica that is connected to the master can propose settings")
	}
	answer, err := x.Settings.Accept(p.Proposal)
	if err != nil {
		return err
	}
	if p.History != nil {
		if err := g.History.Accept(*p.History); err != nil {
			return err
		}
	}
	text, _ := json.Marshal(answer) // It holds only texts and numbers.
	return r.OK(nil, text)
}

// Values serves GET_REPLICA_SETTINGS.
func (x *SettingsHandlers) Values(r *remoting.Request) error {
	text, _ := json.Marshal(x.Settings.Report()) // It holds only texts.
	return r.OK(nil, text)
}

// closeIfUnfit makes a route refuse its requests while this replica has weaker protection than its
// group, or the store of another group. The replica still talks to other servers, and tells tools
// what is wrong. Requests wait while it does not know whose store it has.
func (s *Server) closeIfUnfit(row route, open remoting.Route) remoting.Route {
	if row.servedWhileUnfit {
		return open
	}
	serve := open.Serve
	p := row.permission
	betweenServers := p.isBetweenServers()
	open.Serve = func(r *remoting.Request) error {
		err := s.checkFit()
		if err == nil {
			return serve(r)
		}
		if betweenServers && p.peer(&s.Guard, r) {
			return serve(r)
		}
		if s.isOnProbation() {
			// Servers check what they get, and a starting master needs its slaves first.
			if betweenServers && s.Handlers.Settings.Settings.Exposed() == nil {
				return serve(r)
			}
			if !r.In(s.Forwarder.Lane) {
				return s.Forwarder.Lane.Redo()
			}
			for s.isOnProbation() {
				time.Sleep(probationPoll)
			}
			r.AwaitTurn(forwardTimeout - r.Age())
		}
		if err := s.checkFit(); err != nil {
			return err
		}
		return serve(r)
	}
	return open
}

// probationPoll is the pause between the checks of a request that waits for the end of ha.ProbationTime.
const probationPoll = 5 * time.Millisecond

func (s *Server) isOnProbation() bool { return errors.Is(s.Forwarder.HA.CheckGroup(), ha.ErrProbation) }

// checkFit returns the refusal of a replica that must serve no client. It does not allocate otherwise.
func (s *Server) checkFit() error {
	if err := s.Forwarder.HA.CheckGroup(); err != nil {
		return code.New(code.ServiceNotAvailable, "this replica serves no clients: %v", err)
	}
	return s.Handlers.Settings.Settings.Exposed()
}
