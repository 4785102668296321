package rpc

import (
	"github.com/castor-mq/castor/remoting/code"
)

// route is all that a broker knows of a request. The table is in routes.go.
//
// What rules must allow the sender stands apart, in auth.NeedsOf, because proxies apply it too.
type route struct {
	code code.Request
	// lane selects the goroutine on which the handler starts.
	lane laneID
	// placement selects the replica that serves the request.
	placement placement
	// permission says how the sender is checked.
	permission permission
	// serve is the handler. remoting.On gives it a typed header, and withBody a typed body.
	serve ServeFunc

	// audited is set for an administrator's request, which goes to the server's log. The audit blocks,
	// so such a route needs a lane.
	audited bool
	// subjects names what the request changes, for the history. It is nil unless audited is set, and
	// for a request that changes nothing that lasts.
	subjects description
	// changesDefinition is set if the request changes what broker groups share. It implies audited.
	changesDefinition bool

	// forMembersOnly is set if a caller outside the cluster may not send the request at all. For any
	// other request, the permission decides which users may.
	forMembersOnly bool
	// servedWhileReturning is set if the request does not wait for the definitions of the other broker
	// groups after a start. See Server.behindGate.
	servedWhileReturning bool
	// servedWhileUnfit is set if a replica that refuses its clients still serves the request. See
	// Server.closeIfUnfit.
	servedWhileUnfit bool
}

// row returns a route with the columns that every request has. The methods of route add the others.
func row(c code.Request, lane laneID, placement placement, permission permission, serve ServeFunc) route {
	return route{code: c, lane: lane, placement: placement, permission: permission, serve: serve}
}

// logged records the request in the server's log, but not in the history.
func (r route) logged() route {
	r.audited = true
	return r
}

// changing records the request in the server's log, and its effect on the subjects in the history.
func (r route) changing(subjects description) route {
	r.subjects = subjects
	return r.logged()
}

// defining is changing for a topic, a consumer group, a user or a quota, which broker groups share.
func (r route) defining(subjects description) route {
	r.changesDefinition = true
	return r.changing(subjects)
}

func (r route) membersOnly() route {
	r.forMembersOnly = true
	return r
}

func (r route) whileReturning() route {
	r.servedWhileReturning = true
	return r
}

func (r route) whileUnfit() route {
	r.servedWhileUnfit = true
	return r
}

// publicRequests returns a test for the requests that a caller outside the cluster may send.
func (h *Handlers) publicRequests() func(code.Request) bool {
	// Name servers send NOTIFY_MIN_BROKER_ID_CHANGE, which has no route.
	reserved := map[code.Request]bool{code.NotifyMinBrokerIDChange: true}
	for _, r := range h.routes() {
		if r.forMembersOnly {
			reserved[r.code] = true
		}
	}
	return func(c code.Request) bool { return !reserved[c] }
}
