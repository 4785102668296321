package rpc

import (
	"context"
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// detourField marks a forwarded request that its receiver may forward once more. Signatures omit
// every field whose name begins with rocketmq.HopField.
const detourField = rocketmq.HopField + "Detour"

// isDetourOfPeer reports whether another replica of the group asks for a detour.
func (a *Adapter) isDetourOfPeer(r *remoting.Request) bool {
	if a.IsPeer == nil {
		return false
	}
	if _, marked := r.Ext(detourField); !marked {
		return false
	}
	return r.FromPeer() || a.IsPeer(peerAddr(r).Addr())
}

// Detoured returns the number of requests that reached the master through another replica.
func (a *Adapter) Detoured() int64 { return a.detoured.Load() }

// takeDetour passes a request to a replica that has a working master. An election does not cancel
// the attempt, because that replica may already be sending the request to the new master.
func (f *Forwarder) takeDetour(r *remoting.Request, via string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := f.forwardOnce(ctx, via, r, hop{detour: true})
	if err == nil {
		f.Adapter.detoured.Add(1)
	}
	return err
}

// continueDetour answers a request that another replica forwarded to this one, which is not master.
// It makes at most one attempt, so that only the first replica ever repeats a request.
func (f *Forwarder) continueDetour(r *remoting.Request, role *ha.Role, timeout time.Duration) error {
	if !f.Adapter.isDetourOfPeer(r) || !f.HA.HearsMaster() {
		return r.PassOn(rocketmq.HopField)
	}
	ctx, cancel := context.WithTimeout(role.Context(), timeout)
	defer cancel()
	err := f.forwardOnce(ctx, role.MasterAddr, r, hop{epoch: role.Epoch})
	if err == nil || errors.Is(err, remoting.ErrTooLarge) {
		return err
	}
	return code.New(code.ServiceNotAvailable, "%v", err)
}
