package rpc

import (
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// laneID selects the goroutine on which a handler starts.
type laneID int

const (
	inline laneID = iota // the connection's reader, where a handler must not block
	parsed               // like inline, unless the handler has to decode a large body
	query
	admin
	change // Lanes.forChange
	control
	deletion
)

func hasLargeBody(r *remoting.Request) bool { return len(r.Body) > limits.MaxInlineBody }

// isGuarded reports whether every request passes the Guard.
func isGuarded(c *conf.Broker) bool {
	return c.AuthenticationEnabled || c.AuthorizationEnabled || c.AclEnable
}

// placement selects the replica that serves a request.
type placement int

const (
	// local requests are served by the replica that receives them.
	local placement = iota
	// localFirst requests go to the master if the handler returns brokerapi.ErrNotMaster.
	localFirst
	// localUnlessJoining requests go to the master while this replica's queues are incomplete.
	localUnlessJoining
	// preferMaster requests are served locally only if no master answers soon.
	preferMaster
	// preferMasterOnce is preferMaster for queries that clients send to every broker name at once.
	// With the standby route a replica pauses first, so that the master can detect the duplicate.
	preferMasterOnce
	// masterUnlessAway requests are masterOnly, except on a slave whose master is away.
	masterUnlessAway
	// masterOnly requests change replicated state, or must observe every acknowledged change.
	masterOnly
	// masterPoll is masterOnly for requests that may wait for a message.
	masterPoll
	// wholeGroup requests concern rates or clients, which each replica knows only of itself. The one that receives
	// such a request asks the others.
	wholeGroup
	// wholeGroupOnce is wholeGroup for figures that tools add up over the broker names of a route. With the standby
	// route they go to the master, which detects the duplicate.
	wholeGroupOnce
	// wholeGroupOnMaster is wholeGroup for a request that is otherwise preferMaster.
	wholeGroupOnMaster
)

// routes builds the router's table.
func (s *Server) routes(c *conf.Broker) (table []remoting.Route) {
	all := &s.Adapter.Lanes
	lanes := [...]*remoting.Lane{
		inline: nil, query: all.Query, admin: all.Admin, change: all.Change,
		control: all.Control, deletion: all.Deletion,
	}
	for _, r := range s.Handlers.routes() {
		r.permission.Needs = auth.NeedsOf(r.code)
		if r.placement == preferMasterOnce && !c.StandbyRoute {
			r.placement = preferMaster
		}
		asksAllReplicas := r.placement == wholeGroup || r.placement == wholeGroupOnce
		if asksAllReplicas && r.permission.Message == nil {
			r.permission.peer = (*Guard).isAskedByMember // Brokers with a cluster secret may have no user to sign as.
		}
		if r.placement == wholeGroupOnce && c.StandbyRoute {
			r.placement = wholeGroupOnMaster
		}
		if c.SyncFromLastFile && r.placement == localUnlessJoining { // The local queues begin later.
			r.placement = preferMaster
		}
		if isGuarded(c) || r.permission.role != nil {
			protected := s.Guard.protect(r, lanes[r.lane], &s.Forwarder)
			table = append(table, s.finishRoute(r, s.chargeBody(c, r, protected)))
			continue
		}
		if r.audited {
			r.serve = s.Guard.auditUnguarded(r)
		}
		serve := s.Forwarder.placeRow(&r, r.serve)
		if quick := serve; r.lane == parsed {
			serve = func(r *remoting.Request) error {
				if hasLargeBody(r) && !r.OnLane() {
					return all.Deferred.Redo()
				}
				return quick(r)
			}
		}
		open := remoting.Route{Code: r.code, Lane: lanes[r.lane], Serve: serve}
		table = append(table, s.finishRoute(r, s.chargeBody(c, r, open)))
	}
	return table
}

// finishRoute adds what precedes a request with and without access control.
func (s *Server) finishRoute(row route, next remoting.Route) remoting.Route {
	if serve, lanes := next.Serve, &s.Adapter.Lanes; row.lane == change {
		next.Serve = func(r *remoting.Request) error {
			if lane := lanes.forChange(r); r.In(lanes.Change) && lane != lanes.Change {
				return lane.Redo()
			}
			return serve(r)
		}
	}
	return s.closeIfUnfit(row, s.behindGate(row, next))
}

// Codes lists the request codes that a broker serves.
func Codes() (codes []code.Request) {
	var h Handlers
	for _, r := range h.routes() {
		codes = append(codes, r.code)
	}
	return codes
}

// place wraps a handler in the forwarding that its placement requires.
func (f *Forwarder) place(p placement, serve ServeFunc) ServeFunc {
	switch p {
	case localFirst:
		onMaster := f.MasterOnly(serve)
		return func(r *remoting.Request) error {
			if err := f.checkTimely(r); err != nil {
				return err
			}
			if err := serve(r); !errors.Is(err, brokerapi.ErrNotMaster) {
				return err
			}
			return onMaster(r)
		}
	case localUnlessJoining:
		return f.LocalUnlessJoining(serve)
	case preferMaster:
		return f.PreferMaster(serve)
	case preferMasterOnce:
		forward := f.PreferMaster(serve)
		return f.LocalOr(serve, func(r *remoting.Request) error {
			r.GiveTurn()
			time.Sleep(DuplicatePause)
			return forward(r)
		})
	case wholeGroup, wholeGroupOnce:
		return f.gathering(serve)
	case wholeGroupOnMaster:
		return f.gatheringOnMaster(serve)
	case masterPoll:
		return f.MasterPoll(serve)
	case masterUnlessAway:
		return f.MasterUnlessAway(serve)
	case masterOnly:
		return f.MasterOnly(serve)
	}
	return serve
}
