package rpc

import (
	"context"
	"time"

	"github.com/castor-mq/castor/remoting"
)

// offerToReplicas passes a reply from the master to each replica in turn, until one has pushed it to its
// requester. A requester stays connected to a former master until its next route. A replica without the
// requester passes the request back. The caller must serve the request unless it is taken.
func (f *Forwarder) offerToReplicas(r *remoting.Request) (taken bool, _ error) {
	replicas := f.Readiness.Peers()
	switch {
	case len(replicas) == 0 || !f.isMaster():
		return false, nil
	case !r.In(f.Lane):
		return true, f.Lane.Redo()
	}
	for _, addr := range replicas {
		ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout/time.Duration(len(replicas)+1))
		err := f.forwardOnce(ctx, addr, r, hop{})
		cancel()
		if err == nil {
			return true, nil
		}
	}
	return false, nil
}
