package rpc

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// GroupHandlers serves the administration of consumer groups.
type GroupHandlers struct {
	Meta   *meta.Catalog
	Tables *state.Tables
	// Visible returns a test for the groups that the sender of a request may see.
	Visible func(*remoting.Request) func(group string) bool
	// LimitedOwner is Guard.LimitedOwner.
	LimitedOwner func(*remoting.Request) *limits.Owner
}

// Update serves UPDATE_AND_CREATE_SUBSCRIPTIONGROUP.
func (x *GroupHandlers) Update(r *remoting.Request, g *body.SubscriptionGroupConfig) error {
	return replyEmpty(r, x.Meta.UpdateGroups([]body.SubscriptionGroupConfig{*g}, x.LimitedOwner(r)))
}

// UpdateList serves UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST.
func (x *GroupHandlers) UpdateList(r *remoting.Request, list *body.SubscriptionGroupList) error {
	return replyEmpty(r, x.Meta.UpdateGroups(list.GroupConfigList, x.LimitedOwner(r)))
}

// Delete serves DELETE_SUBSCRIPTIONGROUP.
func (x *GroupHandlers) Delete(r *remoting.Request, h *header.DeleteSubscriptionGroupRequest) error {
	return replyEmpty(r, x.Meta.DeleteGroup(h.GroupName, h.CleanOffset, reachOf(r)))
}

// Get serves GET_SUBSCRIPTIONGROUP_CONFIG. As in Java, it creates a missing group if allowed.
func (x *GroupHandlers) Get(r *remoting.Request, h *header.GetSubscriptionGroupConfigRequest) error {
	g, err := x.Meta.EnsureGroup(h.Group, true)
	if rc, _ := responseCode(err); rc == code.SubscriptionGroupNotExist {
		return code.New(rc, "No group in this broker")
	}
	if err != nil {
		return err
	}
	return replyJSON(r, g)
}

// List serves GET_ALL_SUBSCRIPTIONGROUP_CONFIG.
func (x *GroupHandlers) List(r *remoting.Request, h *header.GetAllSubscriptionGroupRequest) error {
	if name, ok := r.Ext(adminext.OneGroupField); ok {
		return x.listOne(r, name)
	}
	table := x.Tables.GroupTable()
	all := x.Tables.Groups()
	visible := x.Visible(r)
	all = slices.DeleteFunc(all, func(g *body.SubscriptionGroupConfig) bool { return !visible(g.GroupName) })
	for name := range table.SubscriptionGroupTable {
		if !visible(name) {
			delete(table.SubscriptionGroupTable, name)
		}
	}
	for name := range table.ForbiddenTable {
		if !visible(name) {
			delete(table.ForbiddenTable, name)
		}
	}
	from, to := page(len(all), h.GroupSeq, h.MaxGroupNum, h.DataVersion, table.DataVersion)
	for i, g := range all {
		if i < from || i >= to {
			delete(table.SubscriptionGroupTable, g.GroupName)
		}
	}
	return replyGroups(r, &header.GetAllSubscriptionGroupResponse{TotalGroupNum: int32(len(all))}, table)
}

// listOne answers with a table that has one consumer group, or none.
func (x *GroupHandlers) listOne(r *remoting.Request, name string) error {
	groups := map[string]body.SubscriptionGroupConfig{}
	if config, ok := x.Tables.Group(name); ok && x.Visible(r)(name) {
		groups[name] = *config
	}
	return replyJSON(r, &body.SubscriptionGroupWrapper{SubscriptionGroupTable: groups})
}

// Forbidden serves UPDATE_AND_GET_GROUP_FORBIDDEN. Without the readable field it is only a query.
func (x *GroupHandlers) Forbidden(r *remoting.Request, h *header.UpdateGroupForbiddenRequest) error {
	if x.Meta.Group(h.Group) == nil {
		return meta.UnknownGroup(h.Group)
	}
	if err := meta.ValidateTopic(h.Topic); err != nil {
		return err
	}
	if h.Readable.Ok {
		if err := x.Meta.SetReadable(h.Group, h.Topic, h.Readable.V, x.LimitedOwner(r)); err != nil {
			return err
		}
	}
	readable := x.Meta.Readable(h.Group, h.Topic)
	return replyJSON(r, &body.GroupForbidden{Group: h.Group, Topic: h.Topic, Readable: readable})
}

// SetRequestMode serves SET_MESSAGE_REQUEST_MODE.
func (x *GroupHandlers) SetRequestMode(r *remoting.Request, mode *body.SetMessageRequestModeRequestBody) error {
	return replyEmpty(r, x.Meta.SetRequestMode(mode, x.LimitedOwner(r)))
}

// RequestModes serves GET_ALL_MESSAGE_REQUEST_MODE.
func (x *GroupHandlers) RequestModes(r *remoting.Request) error {
	return replyRequestModes(r, x.Tables.RequestModeTable())
}
