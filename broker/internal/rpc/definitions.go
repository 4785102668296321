package rpc

import (
	"context"
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/reconcile"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// DefinitionHandlers serves the requests about the definitions that broker groups share.
type DefinitionHandlers struct {
	Reconciler *reconcile.Service
	Guard      *Guard
}

// Exchange serves EXCHANGE_DEFINITIONS. An announcement is answered on the reader, so it never waits behind
// the requests that wait for it.
func (x *DefinitionHandlers) Exchange(r *remoting.Request) error {
	answer, err := x.Reconciler.Answer(r.Body, x.Guard.isMember(r), r.OnLane())
	if errors.Is(err, brokerapi.ErrWouldBlock) {
		return x.Guard.Lanes.Control.Redo()
	} else if err != nil {
		return err
	}
	return r.OK(nil, answer)
}

// Report serves GET_RECONCILIATION. Every tool needs the list of groups, but conflicts name other users' topics.
func (x *DefinitionHandlers) Report(r *remoting.Request) error {
	report := x.Reconciler.Report()
	g := x.Guard
	if caller, _ := g.Authenticate(r); !g.Access.Allows(&caller, auth.Cluster(g.Config().BrokerClusterName), auth.Get) {
		report.Conflicts = nil
	}
	return replyJSON(r, report)
}

// Forget serves FORGET_BROKER_GROUP.
func (x *DefinitionHandlers) Forget(r *remoting.Request) error {
	return replyEmpty(r, x.Reconciler.Forget(string(r.Body)))
}

// Join serves JOIN_CLUSTER, whose body names a broker group of the cluster to join. It blocks.
func (x *DefinitionHandlers) Join(r *remoting.Request) error {
	return replyEmpty(r, x.Reconciler.Join(context.Background(), string(r.Body)))
}

func reachOf(r *remoting.Request) meta.Reach {
	return auth.Field(&r.Command, adminext.ScopeField) == adminext.ClusterScope
}

// behindGate makes a request wait while the gate is closed, as it would for a master. The requests of
// servers pass, and so do those that tell an operator why the broker waits.
func (s *Server) behindGate(row route, next remoting.Route) remoting.Route {
	if row.permission.isBetweenServers() || row.servedWhileReturning {
		return next
	}
	serve := next.Serve
	next.Serve = func(r *remoting.Request) error {
		if s.Gate.IsOpen() {
			return serve(r)
		}
		if !r.In(s.Forwarder.Lane) {
			return s.Forwarder.Lane.Redo()
		}
		if !s.Gate.Wait(forwardTimeout - r.Age()) {
			return code.New(code.ServiceNotAvailable, "%s has just started, and waits for other broker groups' users "+
				"and topics, or for %v if none answers", s.Forwarder.BrokerName, reconcile.ReturnWait)
		}
		r.AwaitTurn(forwardTimeout - r.Age())
		return serve(r)
	}
	return next
}
