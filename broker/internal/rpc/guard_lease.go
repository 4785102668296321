package rpc

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/code"
)

var errUnconfirmedUsers = code.New(code.ServiceNotAvailable, "this replica is out of touch with its master, "+
	"and may lack a revocation; it trusts only the users that its own files name")

// checkLease keeps a replica from serving a request by rights that may have been revoked. A request that
// it passes on does not come here, because the master judges it.
func (g *Guard) checkLease(row *route, caller *auth.Caller, f *Forwarder) error {
	age := f.Readiness.Unconfirmed()
	if age <= auth.PassOnLimit || !g.Access.Enabled() || g.Access.LogsOnly() {
		return nil
	}
	if row.code == code.AuthListUser {
		return errUnconfirmedUsers
	}
	showsOrMendsTheGroup := row.servedWhileUnfit || row.permission.isBetweenServers()
	if age <= auth.Lease || showsOrMendsTheGroup || !g.Access.CanBeRevokedElsewhere(caller) {
		return nil
	}
	if row.placement == localFirst && f.HA.HearsMaster() {
		return brokerapi.ErrNotMaster
	}
	return errUnconfirmedUsers
}
