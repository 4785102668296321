package rpc

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// MissedHandlers serves the account of the messages that consumer groups have missed.
type MissedHandlers struct {
	Account *account.Reporter
	Guard   *Guard
}

// Get serves GET_MISSED. It leaves out the groups that the caller may not get.
func (x *MissedHandlers) Get(r *remoting.Request) error {
	query, allowed, err := x.admit(r, auth.Get)
	if err != nil {
		return err
	}
	denied := func(m adminext.Miss) bool { return !allowed(m.Group) }
	return replyJSON(r, &adminext.Misses{Misses: slices.DeleteFunc(x.Account.Missed(query), denied)})
}

// Dismiss serves DISMISS_MISSED. Without a group it needs the right on the cluster.
func (x *MissedHandlers) Dismiss(r *remoting.Request) error {
	query, allowed, err := x.admit(r, auth.Update)
	if err != nil {
		return err
	}
	if !allowed(query.Group) {
		return code.New(code.NoPermission, "no permission to update the cluster")
	}
	list, err := x.Account.Dismiss(query)
	return replyJSONUnless(r, &adminext.Misses{Misses: list}, err)
}

// admit decodes a query, and refuses it if it names a group on which the caller lacks a right.
func (x *MissedHandlers) admit(
	r *remoting.Request, action auth.Action,
) (query adminext.MissQuery, allowed func(group string) bool, _ error) {
	if err := decodeBody(r, &query); err != nil {
		return query, nil, err
	}
	caller, err := x.Guard.Authenticate(r)
	if err != nil {
		return query, nil, err
	}
	all := x.Guard.Access.Allows(&caller, auth.Cluster(x.Guard.Config().BrokerClusterName), action)
	allowed = func(group string) bool {
		if all {
			return true
		}
		named := group != "" && group != adminext.EveryGroup
		return named && x.Guard.Access.Allows(&caller, auth.Group(group), action)
	}
	if query.Group != "" && !allowed(query.Group) {
		return query, nil, code.New(code.NoPermission, "no permission on the consumer group %s", meta.Clip(query.Group))
	}
	return query, allowed, nil
}
