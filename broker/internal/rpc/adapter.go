// Package rpc adapts the remoting protocol to the broker's services. It is the only part of the
// broker that handles remoting requests, tickets, connections and lanes.
//
// Each file holds one group of handlers: a struct with the few services that the group needs. A
// handler decodes the request, calls a service and encodes the reply. It runs on the connection's
// reader and must not block, unless its route names a lane. Start reading at routes.go.
//
// A route also has a permission and a placement, so that no handler can forget either. The deciding
// check of the permission runs just before the handler (guard.go). The placement says whether a
// replica serves the request itself, or forwards it to the master (placement.go, forward.go). A
// replica repeats or refuses a forwarded request only when no master can still begin an earlier
// copy of it (forward_once.go).
package rpc

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/broker/internal/observe/gather"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
)

// Adapter holds the state that all handlers share.
type Adapter struct {
	Lanes    Lanes
	Replies  ReplyBatch
	Woken    ReplyBatch // It collects the replies to the pulls that have been woken together.
	Quotas   *quota.Table
	Refusals *limits.Refusals
	Decoding *remoting.Decoding
	Static   *static.Service // It may be nil.
	Group    *gather.Group
	delayed  delayedReplies
	// Throttled counts the bytes of the requests that wait for a quota, and ForwardedPolls the long polls
	// that this replica is forwarding.
	Throttled, ForwardedPolls limits.Budget
	Sessions                  *session.Registry
	// IsReplica reports whether a replica of this broker connects from the address. Only replicas
	// and members of the cluster may name another client in rocketmq.HopField. It may be nil.
	IsReplica func(netip.Addr) bool
	// IsPeer reports whether a replica of the group is registered at the address. Only those and
	// members of the cluster may ask for a detour. It may be nil.
	IsPeer func(netip.Addr) bool
	// NeedsProof reports whether a replica at an address would have proved its membership. It may be nil.
	NeedsProof func(netip.Addr) bool

	detoured atomic.Int64
}

// NewAdapter returns an adapter whose lanes are not running yet.
func NewAdapter(c *conf.Broker, refusals *limits.Refusals) *Adapter {
	return &Adapter{
		Lanes: newLanes(c), Refusals: refusals, Decoding: remoting.NewDecoding(refusals),
		ForwardedPolls: limits.NewBudget(limits.ForwardedPollKind, maxForwardedPolls, refusals),
		Throttled:      limits.NewBudget(limits.ThrottledKind, limits.Memory(16, 256<<20), refusals),
	}
}

// Call describes the sender of a request. It does not allocate.
func (a *Adapter) Call(r *remoting.Request) brokerapi.Call {
	return brokerapi.Call{
		Peer: a.clientAddr(r), User: r.User, Session: SessionOf(r.Conn), Language: r.Language, Version: r.Version,
		MayBlock: r.OnLane() && !r.In(a.Lanes.Deferred), MayCompute: r.In(a.Lanes.Filter),
	}
}

// ConsumerCall is Call for a request whose answer depends on the member that sends it.
func (a *Adapter) ConsumerCall(r *remoting.Request) brokerapi.Call {
	call := a.Call(r)
	if name, ok := r.Ext(rocketmq.ConsumerField); ok {
		call.Origin = a.Sessions.Resolve(name)
	}
	return call
}

// departure returns a function that reports whether the consumer of a request has since closed its
// connection, or left its group.
func (a *Adapter) departure(r *remoting.Request, group string) func() bool {
	s := SessionOf(r.Conn)
	membership := a.Sessions.Membership(group, s)
	return func() bool { return a.Sessions.HasEnded(membership) || !s.Alive() }
}

// Finish turns the error of a service into the return value of a handler. After an error the
// request is no longer parked. A request that would block is repeated in a lane: in coldLane for a
// disk read, in the lane of changes for a creation, and otherwise in the admin lane.
func (a *Adapter) Finish(r *remoting.Request, err error, coldLane *remoting.Lane) error {
	if err == nil {
		return nil
	}
	r.Unpark()
	switch {
	case errors.Is(err, brokerapi.ErrCostlyRead):
		return a.Lanes.Filter.Redo()
	case a.Lanes.Archive != nil && errors.Is(err, brokerapi.ErrArchiveRead):
		return a.Lanes.Archive.Redo()
	case coldLane != nil && errors.Is(err, brokerapi.ErrColdRead):
		return coldLane.Redo()
	case errors.Is(err, brokerapi.ErrWouldCreate):
		return a.Lanes.forChange(r).Redo()
	case errors.Is(err, brokerapi.ErrWouldBlock):
		return a.Lanes.Admin.Redo()
	}
	return err
}

func (a *Adapter) isReplicaAt(addr netip.Addr) bool { return a.IsReplica != nil && a.IsReplica(addr) }

func (a *Adapter) isPeerAt(addr netip.Addr) bool { return a.IsPeer != nil && a.IsPeer(addr) }

// isReplicaByAddress reports whether its address suffices to take the sender of a request for a replica.
func (a *Adapter) isReplicaByAddress(r *remoting.Request, from netip.Addr) bool {
	if a.NeedsProof != nil && a.NeedsProof(from) {
		return false
	}
	return a.isReplicaAt(from) || a.isDetourOfPeer(r)
}

// clientAddr returns the peer's address, or that of the client for which a replica forwarded r.
func (a *Adapter) clientAddr(r *remoting.Request) netip.AddrPort {
	peer := peerAddr(r)
	text, forwarded := r.Ext(rocketmq.HopField)
	if !forwarded {
		return peer
	}
	if !r.FromPeer() && !a.isReplicaByAddress(r, peer.Addr()) {
		return peer
	}
	if client, err := netip.ParseAddrPort(text); err == nil && client.Addr().Zone() == "" {
		return message.Unmapped(client)
	}
	return peer
}

func peerAddr(r *remoting.Request) netip.AddrPort {
	if a, ok := r.Conn.Peer().(*net.TCPAddr); ok {
		return message.Unmapped(a.AddrPort())
	}
	return netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
}

// replyJSON answers SUCCESS with v as the body.
func replyJSON(r *remoting.Request, v any) error { return r.OK(nil, fastjson.Marshal(v)) }

// replyEmpty answers SUCCESS if err is nil, and otherwise returns err.
func replyEmpty(r *remoting.Request, err error) error {
	if err != nil {
		return err
	}
	return r.OK(nil, nil)
}
