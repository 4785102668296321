package rpc

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/observe/gather"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// isForReplica reports whether the sender wants the answer of this replica, rather than that of its group.
func isForReplica(r *remoting.Request) bool {
	return auth.Field(&r.Command, rocketmq.ReplicaField) != ""
}

// othersFor returns the replicas whose parts belong in the answer to r, which may be nil.
func (a *Adapter) othersFor(r *remoting.Request) *gather.Group {
	if isForReplica(r) {
		return nil
	}
	return a.Group
}

// isAskedByMember reports whether another server of the cluster wants the answer of this replica.
func (g *Guard) isAskedByMember(r *remoting.Request) bool { return g.isMember(r) && isForReplica(r) }

// gathering wraps a handler that asks the other replicas. It waits for them outside the admin lane, which serves
// their questions: replicas that ask each other would otherwise fill their lanes and wait for each other.
func (f *Forwarder) gathering(serve ServeFunc) ServeFunc {
	return func(r *remoting.Request) error {
		if isForReplica(r) {
			if err := f.Adapter.Group.CheckAddressee(auth.Field(&r.Command, rocketmq.ReplicaField)); err != nil {
				return err
			}
		} else if r.In(f.Adapter.Lanes.Admin) && f.HA.Replicated() {
			return f.Adapter.Lanes.Gather.Redo()
		}
		return serve(r)
	}
}

// gatheringOnMaster is gathering for a request that prefers the master.
func (f *Forwarder) gatheringOnMaster(serve ServeFunc) ServeFunc {
	here := f.gathering(serve)
	onMaster := f.PreferMaster(here)
	return func(r *remoting.Request) error {
		if isForReplica(r) {
			return here(r)
		}
		return onMaster(r)
	}
}

// hostOf returns the address of another replica that should serve a request for a consumer, or for all members of a
// group if id is empty. It returns "" if this one should.
func (a *Adapter) hostOf(r *remoting.Request, group, id string) string {
	here := 0
	for _, m := range a.Sessions.Consumers(group) {
		if id == "" || m.ClientID == id {
			here++
		}
	}
	if id != "" && here > 0 {
		return ""
	}
	return a.othersFor(r).Host(group, id, here)
}

// passOn has the replica at addr serve a request for its consumers.
func (a *Adapter) passOn(r *remoting.Request, addr string, h header.Appender) error {
	reply, err := a.Group.Call(addr, code.Request(r.Code), h, relayTimeout+time.Second)
	if reply == nil {
		return code.New(code.SystemError,
			"the consumer is connected to the replica at %s, which does not answer: %v", addr, err)
	}
	r.Reply(code.Response(reply.Code), string(reply.Remark), nil, reply.Body)
	return nil
}

// replyGathered is replyJSON with a remark that names the replicas whose part is missing.
func replyGathered(r *remoting.Request, v any, missing gather.Missing) error {
	r.Reply(code.Success, missing.String(), nil, fastjson.Marshal(v))
	return nil
}

// notFound is the refusal for something that none of the replicas that have answered knows.
func notFound(rc code.Response, remark string, missing gather.Missing) error {
	if len(missing) > 0 {
		remark += "; " + missing.String()
	}
	return code.New(rc, "%s", remark)
}
