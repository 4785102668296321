package rpc

import (
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/auth/pass"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
)

// managesUsers protects users even while access control is off, so that an account cannot be
// planted before it is switched on.
func managesUsers(action auth.Action) func(*Guard, auth.Caller) error {
	return func(g *Guard, caller auth.Caller) error {
		if g.Access.IsLocalOperator(&caller) {
			return nil
		}
		return g.Access.AuthorizeSigned(&caller, auth.Cluster(g.Config().BrokerClusterName), action)
	}
}

// requireSuper protects the requests that expose the whole store, which includes the passwords.
func (g *Guard) requireSuper(caller auth.Caller) error {
	if !g.Access.Enabled() && !g.Access.HasUsers() {
		return nil
	}
	return g.requireSuperSignature(caller)
}

// requireSuperSignature admits no caller on a broker without users.
func (g *Guard) requireSuperSignature(caller auth.Caller) error {
	if caller.IsSuper() {
		return nil
	}
	return g.Access.Refuse(&caller, "this request needs the signature of a super user")
}

// requireAdministrator is requireSuperSignature, but also admits an account of the ACL files with admin: true.
func (g *Guard) requireAdministrator(caller auth.Caller) error {
	if caller.IsAdmin() && caller.User.File() != "" {
		return nil
	}
	return g.requireSuperSignature(caller)
}

func (g *Guard) mayPerformStatedAction(r *remoting.Request, caller *auth.Caller) bool {
	stated := auth.Field(&r.Command, rocketmq.ActionField)
	if stated == "" || !caller.Verified {
		return false
	}
	action, err := auth.ParseActions([]string{stated})
	return err == nil && g.Access.Allows(caller, auth.Cluster(g.Config().BrokerClusterName), action)
}

// requireMaster is requireSuper, but a slave also admits the restricted admin of the ACL files with
// which its master signs. The master's replication port serves it the same log.
func (g *Guard) requireMaster(caller auth.Caller) error {
	if caller.IsAdmin() && caller.User == g.Access.Files.Server() && g.Config().BrokerRole == "SLAVE" {
		return nil
	}
	return g.requireSuper(caller)
}

// requireReplica is requireServer, but also admits the slave of a master whose ACL files have no admin.
func (g *Guard) requireReplica(caller auth.Caller) error {
	if caller.Verified && caller.User == g.Access.Files.Server() && !g.Config().AuthenticationEnabled {
		return nil
	}
	return g.requireServer(caller)
}

// requireServer decides a request between servers whose connection has proved nothing. Once cluster
// membership is enforced, package remoting refuses such a request before it gets here.
func (g *Guard) requireServer(caller auth.Caller) error {
	if caller.IsAdmin() || caller.Whitelisted || !g.Access.Authenticates() {
		return nil
	}
	return g.Access.Refuse(&caller, "this request is reserved for the servers of the cluster and for super users")
}

// isMember reports whether a server of the cluster sent the request on its own behalf.
func (g *Guard) isMember(r *remoting.Request) bool { return r.FromPeer() && !isForwarded(r) }

// isController also admits the controllers of a cluster without a secret.
func (g *Guard) isController(r *remoting.Request) bool {
	if g.isMember(r) {
		return true
	}
	shown, _ := r.Ext(pass.Field)
	return !isForwarded(r) && g.IsController(shown, peerAddr(r).Addr())
}

// mayFindReplicationPort admits a new replica that has only Java's keys, and so may know no user.
// In controller mode the request changes nothing, and the port has its own check.
func (g *Guard) mayFindReplicationPort(r *remoting.Request) bool {
	cfg := g.Config()
	isOpen := cfg.EnableControllerMode && cfg.InnerClientAuthenticationCredentials == ""
	return g.isMember(r) || isOpen
}
