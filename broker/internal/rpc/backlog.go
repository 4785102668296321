package rpc

import (
	"encoding/json"

	"github.com/castor-mq/castor/broker/internal/observe/backlog"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting"
)

// BacklogHandlers serves the reports on all consumer groups and topics that a user may see.
type BacklogHandlers struct {
	Backlog *backlog.Service
	Guard   *Guard
}

// Get serves GET_BACKLOGS. A groupView decides what the caller sees.
func (x *BacklogHandlers) Get(r *remoting.Request, query *adminext.BacklogQuery) error {
	view, err := x.Guard.viewOf(r)
	if err != nil {
		return err
	}
	visible := x.Guard.VisibleGroups(r)
	var denied []adminext.Backlog
	list := x.Backlog.Report(*query, func(group string) bool {
		allowed := view.seesFigures(group)
		if !allowed && visible(group) {
			denied = append(denied, adminext.Backlog{Group: group, Denied: true})
		}
		return allowed
	})
	hideKeys(list, func(topic string) bool { return view.allows(auth.Topic(topic), auth.Sub|auth.Get) })
	for i := range list {
		view.hideNames(&list[i])
	}
	list = append(list, denied...)
	data, err := json.Marshal(adminext.Backlogs{Groups: list}) // Unlike fastjson, it omits zeros.
	if err != nil {
		return err
	}
	return r.OK(nil, data)
}

// hideKeys removes the sharding keys of the topics whose messages the caller may not read.
func hideKeys(list []adminext.Backlog, mayRead func(topic string) bool) {
	for _, b := range list {
		for _, keys := range [][]adminext.StuckKey{b.StuckKeys, b.LongestKeys} {
			for i := range keys {
				if !mayRead(keys[i].Topic) {
					keys[i].Key = ""
				}
			}
		}
	}
}

// OwnTopics serves LIST_OWN_TOPICS with the names of the topics whose routes the caller may read, or
// with their usage if the request has usage.Field.
func (x *BacklogHandlers) OwnTopics(r *remoting.Request) error {
	caller, err := x.Guard.Authenticate(r)
	if err != nil {
		return err
	}
	access := x.Guard.Access
	names := []string{}
	all := access.Allows(&caller, auth.Cluster(x.Guard.Config().BrokerClusterName), auth.Get|auth.List)
	wanted, withUsage := r.Ext(usage.Field)
	for _, topic := range x.Backlog.Inspect.Tables.Topics() {
		if withUsage && wanted != usage.All && wanted != topic.TopicName {
			continue
		}
		if all || access.Allows(&caller, auth.Topic(topic.TopicName), auth.Describe) {
			names = append(names, topic.TopicName)
		}
	}
	var answer any = names
	if _, withWaiting := r.Ext(usage.WaitingField); withWaiting && len(names) == 1 {
		answer = map[string]usage.Report{names[0]: {Waiting: x.Backlog.Inspect.Waiting(names[0])}}
	} else if withUsage {
		answer = x.Backlog.Inspect.Usage(names)
	}
	data, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	return r.OK(nil, data)
}
