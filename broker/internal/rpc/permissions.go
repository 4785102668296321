package rpc

import (
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

// permission says how the sender of a request is checked.
type permission struct {
	// Needs is the request's row of auth.NeedsOf. Server.routes fills it in.
	*auth.Needs
	// role replaces Needs for requests that rules alone do not decide. It applies even while access
	// control is off.
	role func(*Guard, auth.Caller) error
	// takesStatedAction also admits a user who may perform the action of rocketmq.ActionField on the cluster.
	takesStatedAction bool
	// peer admits another server of the cluster without a user.
	peer func(*Guard, *remoting.Request) bool
	// groups returns the consumer groups that the request creates or changes. See Guard.checkParents.
	groups func(*remoting.Request) ([]body.SubscriptionGroupConfig, error)
	// creates is set if the request creates those of its topics and groups that are missing.
	creates bool
}

// Permissions that a user's rules decide.
var (
	byRules         = permission{}
	byRulesOrMember = permission{peer: (*Guard).isMember}
	creation        = permission{creates: true}
	groupCreation   = permission{creates: true, groups: groupInBody}
	groupsCreation  = permission{creates: true, groups: groupsInBody}
)

// Permissions that depend on a role. See roles.go.
var (
	getUsers      = permission{role: managesUsers(auth.Get)}
	updateUsers   = permission{role: managesUsers(auth.Update)}
	superOnly     = permission{role: (*Guard).requireSuper}
	signedBySuper = permission{role: (*Guard).requireAdministrator, takesStatedAction: true}
	memberOrSuper = permission{role: (*Guard).requireMaster, peer: (*Guard).isMember}
	peerOnly      = permission{role: (*Guard).requireServer, peer: (*Guard).isMember}
	replicaOnly   = permission{role: (*Guard).requireReplica, peer: (*Guard).mayFindReplicationPort}
	// The handler checks the proof, which can be in the body.
	ownProof       = permission{peer: func(*Guard, *remoting.Request) bool { return true }}
	settingsPeer   = permission{role: (*Guard).requireReplica, peer: (*Guard).isMember}
	controllerOnly = permission{role: (*Guard).requireServer, peer: (*Guard).isController}
)

// isBetweenServers reports whether the request is one that servers send to each other.
func (p *permission) isBetweenServers() bool { return p.peer != nil && p.role != nil }

func groupInBody(r *remoting.Request) ([]body.SubscriptionGroupConfig, error) {
	var g body.SubscriptionGroupConfig
	err := decodeBody(r, &g)
	return []body.SubscriptionGroupConfig{g}, err
}

func groupsInBody(r *remoting.Request) ([]body.SubscriptionGroupConfig, error) {
	var list body.SubscriptionGroupList
	err := decodeBody(r, &list)
	return list.GroupConfigList, err
}

// checkParents requires a right on each topic to which a request binds a group. Such a group shows the
// names of the topic's lite topics, and can keep them from expiring.
func (g *Guard) checkParents(r *remoting.Request, caller *auth.Caller, p *permission) error {
	groups, err := p.groups(r)
	if err != nil {
		return err
	}
	for i := range groups {
		for _, parent := range meta.RequestedParents(&groups[i]) {
			if err := g.Access.Authorize(caller, auth.Topic(parent), auth.Sub|auth.Create); err != nil {
				return err
			}
		}
	}
	return nil
}
