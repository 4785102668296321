package session

import (
	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// MayHaveMembers reports whether a group is online, or has been so recently that a consumer may still commit. After
// a failover or a broken connection, commits arrive before the next heartbeat.
func (r *Registry) MayHaveMembers(group string) bool {
	run := r.LastRun(group)
	return run.SinceMs > 0 && r.deps.Clock.NowMs()-run.UntilMs < returnTime.Milliseconds()
}

// RunsSinceMs returns the start of a group's present or last run, or 0 if that is unknown.
func (r *Registry) RunsSinceMs(group string) int64 { return r.LastRun(group).SinceMs }

// ClientIDs returns the ids of a group's present members.
func (r *Registry) ClientIDs(group string) (ids []string) {
	for _, m := range r.Consumers(group) {
		ids = append(ids, m.ClientID)
	}
	return ids
}

// NotedClients returns the members of a group as this master and those before it have noted them.
func (r *Registry) NotedClients(group string) position.Fence {
	p, _ := r.presence(group)
	return p.Clients
}

// MayReconnect reports whether a member of a group has lately left without a goodbye. It may still run, and be unknown
// until its next heartbeat.
func (r *Registry) MayReconnect(group string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.deps.Clock.Now().Sub(r.brokenAt[group]) < awaitTime
}

// SendReset asks the members of a group to move to offsets, which are given by queue id. If only is not nil, it
// selects one member.
func (r *Registry) SendReset(only brokerapi.Session, h *header.ResetOffsetRequest, targets map[int32]int64) {
	table := r.ResetBody(h.Topic, targets)
	encoded := fastjson.Marshal(table)
	for _, m := range r.Consumers(h.Group) {
		if only != nil && m.Session != only {
			continue
		}
		event := brokerapi.Event{Code: code.ResetConsumerClientOffset, Header: h, Body: encoded}
		if m.Language == code.CPP {
			event.Body = fastjson.Marshal(resetBodyForCPP(table))
		}
		if err := m.Session.Notify(event); err != nil {
			r.deps.Log.Warn("cannot send an offset reset to a consumer, which keeps its old offsets",
				zap.String("group", h.Group), zap.String("client", m.ClientID), zap.Error(err))
		}
	}
}

// ResetBody returns the offsets of a reset as clients and tools expect them.
func (r *Registry) ResetBody(topic string, targets map[int32]int64) *body.ResetOffsetBody {
	table := make(map[body.MessageQueue]int64, len(targets))
	for id, target := range targets {
		table[body.MessageQueue{Topic: topic, BrokerName: r.deps.Config().BrokerName, QueueID: id}] = target
	}
	return &body.ResetOffsetBody{OffsetTable: table}
}

// resetBodyForCPP converts the table to the list that the C++ client expects.
func resetBodyForCPP(table *body.ResetOffsetBody) *body.ResetOffsetBodyForC {
	var list body.ResetOffsetBodyForC
	for mq, target := range table.OffsetTable {
		list.OffsetTable = append(list.OffsetTable,
			body.MessageQueueForC{BrokerName: mq.BrokerName, Topic: mq.Topic, QueueID: mq.QueueID, Offset: target})
	}
	return &list
}
