package rpc

import (
	"errors"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// errUserNotReceived lets a client try again, where a denial would send its operator looking for a deleted user.
var errUserNotReceived = code.New(code.ServiceNotAvailable,
	"this replica does not know the user, but it is not in sync with a master, and may not have received it yet")

// identify authenticates a request, sets its User, and counts its connection for that user.
func (g *Guard) identify(r *remoting.Request) (auth.Caller, error) {
	caller, err := g.Authenticate(r)
	if err != nil {
		if caller.IsUnknown && g.IsBehind() {
			err = errUserNotReceived
		}
		return caller, err
	}
	r.User = g.userOf(r, &caller)
	user := r.User
	if g.isShared(r) {
		user = ""
	}
	if r.Conn.Identified(user) {
		return caller, nil
	}
	// A quota must not lock out the administrator who would remove it.
	administrator := caller.IsAdmin() && user == caller.Name()
	limit := 0
	if !administrator {
		limit = int(g.Quotas.Limit(user, quota.Connections))
	}
	switch err := r.Conn.Identify(user, administrator, limit); {
	case errors.Is(err, limits.ErrQuota):
		return caller, g.Quotas.Refuse(user, quota.Connections, r.Version)
	case err != nil:
		return caller, code.New(code.SystemBusy, "%v", err)
	}
	return caller, nil
}

// userOf returns the user to whom a request is accounted. A proxy that signs for a client names it.
func (g *Guard) userOf(r *remoting.Request, caller *auth.Caller) string {
	if caller.IsSuper() {
		if name := auth.Field(&r.Command, rocketmq.UserField); name != "" {
			return strings.Clone(name)
		}
	}
	return caller.Identity()
}

// isShared reports whether a replica or a proxy has passed a request on over a connection that it
// uses for many clients.
func (g *Guard) isShared(r *remoting.Request) bool {
	return isForwarded(r) && g.clientAddr(r) != peerAddr(r)
}

func (a *Adapter) ownerOf(r *remoting.Request) limits.Owner {
	return limits.OwnerOf(r.User, a.clientAddr(r).Addr())
}
