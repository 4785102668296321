package rpc

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// MissedHandlers serves the account of the messages that consumer groups have missed.
type MissedHandlers struct {
	Account *account.Reporter
	Surveys *inspect.Surveyor
	Guard   *Guard
}

// Get serves GET_MISSED. A groupView decides what the caller sees.
func (x *MissedHandlers) Get(r *remoting.Request, query *adminext.MissQuery) error {
	view, err := x.Guard.viewOf(r)
	if err != nil {
		return err
	}
	if query.Group != "" && !view.seesFigures(query.Group) {
		return errForeignGroup(query.Group)
	}
	var list []adminext.Miss
	for _, m := range x.missed(*query) {
		m.Topic = view.topicName(m.Group, m.Topic)
		confirmsName := query.Topic != "" && m.Topic == hiddenName
		if view.seesFigures(m.Group) && !confirmsName {
			list = append(list, m)
		}
	}
	return replyJSON(r, &adminext.Misses{Misses: list})
}

// missed answers a query for all groups from the survey that the alerts and the backlog report share.
func (x *MissedHandlers) missed(query adminext.MissQuery) []adminext.Miss {
	if query == (adminext.MissQuery{}) {
		return x.Account.MissedAmong(x.Surveys.Recent(time.Time{}).Each)
	}
	return x.Account.Missed(query)
}

// Dismiss serves DISMISS_MISSED. Without a group it needs the right on the cluster.
func (x *MissedHandlers) Dismiss(r *remoting.Request, query *adminext.MissQuery) error {
	view, err := x.Guard.viewOf(r)
	switch {
	case err != nil:
		return err
	case view.allows(auth.Cluster(x.Guard.Config().BrokerClusterName), auth.Update):
	case query.Group == "":
		return code.New(code.NoPermission, "no permission to update the cluster")
	case query.Group == adminext.EveryGroup || !view.allows(auth.Group(query.Group), auth.Update):
		return errForeignGroup(query.Group)
	}
	list, err := x.Account.Dismiss(*query)
	return replyJSONUnless(r, &adminext.Misses{Misses: list}, err)
}
func errForeignGroup(group string) error {
	return code.New(code.NoPermission, "no permission on the consumer group %s", meta.Clip(group))
}
