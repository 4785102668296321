package rpc

import (
	"context"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ClientHandlers serves heartbeats and the queries for connected clients.
type ClientHandlers struct {
	*Adapter
	Proxies   *ProxyHandlers
	Forwarder *Forwarder
	// LeaveBroadcast forgets a member of a broadcasting group.
	LeaveBroadcast func(group, client string)
}

// Heartbeat serves HEART_BEAT.
func (x *ClientHandlers) Heartbeat(r *remoting.Request, _ *header.HeartbeatRequest) error {
	call := x.Call(r)
	_, call.Uncalled = r.Ext(adminext.UncalledField)
	_, call.Listens = r.Ext(adminext.ListensField)
	if f := x.Forwarder; r.In(f.Lane) {
		x.askForGroups(r)
	} else {
		call.MayForward = f.Journal.Active() == nil && f.HA.HearsMaster()
	}
	resend, err := x.Sessions.EncodedHeartbeat(call, r.Body)
	if call.MayForward && errors.Is(err, brokerapi.ErrNotMaster) {
		return x.Forwarder.Lane.Redo()
	} else if err != nil {
		return x.Finish(r, err, nil)
	}
	return r.OK(&header.HeartbeatResponse{SupportV2: header.Some(true), SubChange: header.Some(resend)}, nil)
}

// askForGroups has the master create the consumer groups of a heartbeat. The heartbeat is served
// even if that fails, and the consumer's next pull or heartbeat asks again.
func (x *ClientHandlers) askForGroups(r *remoting.Request) {
	role := x.Forwarder.HA.Role()
	if role.IsMaster || role.MasterAddr == "" {
		return
	}
	ctx, cancel := context.WithTimeout(role.Context(), readForwardTimeout)
	defer cancel()
	if conn, err := x.Forwarder.Client.Conn(ctx, role.MasterAddr); err == nil {
		_, _ = conn.Call(ctx, code.PrepareGroups, hop{request: r, client: x.clientAddr(r).String()}, r.Body)
	}
}

// PrepareGroups serves PREPARE_GROUPS. It needs a lane.
func (x *ClientHandlers) PrepareGroups(r *remoting.Request, d *body.HeartbeatData) error {
	return replyEmpty(r, x.Sessions.PrepareGroups(x.Call(r), d))
}

// Unregister serves UNREGISTER_CLIENT.
func (x *ClientHandlers) Unregister(r *remoting.Request, h *header.UnregisterClientRequest) error {
	_, lost := r.Ext(adminext.LostClientField)
	x.Sessions.NoteDeparture(SessionOf(r.Conn), h.ConsumerGroup, !lost)
	x.Sessions.Unregister(SessionOf(r.Conn), h.ProducerGroup, h.ConsumerGroup)
	if member, named := r.Ext(receipt.MemberField); named {
		x.LeaveBroadcast(h.ConsumerGroup, member)
	}
	return r.OK(nil, nil)
}

// CheckConfig serves CHECK_CLIENT_CONFIG.
func (x *ClientHandlers) CheckConfig(r *remoting.Request) error {
	var req body.CheckClientRequestBody
	if len(r.Body) > 0 {
		if err := fastjson.Unmarshal(r.Body, &req); err != nil {
			return fmt.Errorf("decode the body of CHECK_CLIENT_CONFIG: %w", err)
		}
	}
	return replyEmpty(r, x.Sessions.CheckSubscription(req.SubscriptionData))
}

// ConsumerIDs serves GET_CONSUMER_LIST_BY_GROUP.
func (x *ClientHandlers) ConsumerIDs(r *remoting.Request, h *header.GetConsumerListByGroupRequest) error {
	call := x.ConsumerCall(r)
	ids, err := x.Sessions.ConsumerIDs(h.ConsumerGroup, call.Consumer())
	if err != nil {
		return err
	} else if len(ids) == 0 {
		return code.New(code.SystemError, "no consumer for this group, %s", h.ConsumerGroup)
	}
	return replyJSON(r, &body.GetConsumerListByGroupResponseBody{ConsumerIDList: ids})
}

// Consumers serves GET_CONSUMER_CONNECTION_LIST.
func (x *ClientHandlers) Consumers(r *remoting.Request, h *header.GetConsumerConnectionListRequest) error {
	var list *body.ConsumerConnection
	if settings := x.Sessions.Group(h.ConsumerGroup).Settings(); settings != nil {
		table := make(map[string]body.SubscriptionData, len(settings.Subscriptions))
		for topic, s := range settings.Subscriptions {
			table[topic] = *s.Data
		}
		list = &body.ConsumerConnection{
			ConnectionSet: describeMembers(x.Sessions.DistinctConsumers(h.ConsumerGroup)), SubscriptionTable: table,
			ConsumeFromWhere: settings.From, ConsumeType: settings.ConsumeType, MessageModel: settings.Model,
		}
	}
	list, missing := x.othersFor(r).Consumers(h.ConsumerGroup, list)
	if h.ConsumerGroup == adminext.ProxyGroup {
		list = x.Proxies.addMembers(list, peerAddr(r).Addr())
	}
	if list == nil {
		return notFound(code.ConsumerNotOnline, "the consumer group["+h.ConsumerGroup+"] not online", missing)
	}
	return replyGathered(r, list, missing)
}

// Subscription serves QUERY_SUBSCRIPTION_BY_CONSUMER.
func (x *ClientHandlers) Subscription(r *remoting.Request, h *header.QuerySubscriptionByConsumerRequest) error {
	response := body.QuerySubscriptionResponseBody{Group: h.Group, Topic: h.Topic}
	if s := x.Sessions.Group(h.Group).Subscription(h.Topic); s != nil {
		response.SubscriptionData = s.Data
	} else if all, _ := x.othersFor(r).Consumers(h.Group, nil); all != nil {
		if data, ok := all.SubscriptionTable[h.Topic]; ok {
			response.SubscriptionData = &data
		}
	}
	return replyJSON(r, &response)
}

// Producers serves GET_PRODUCER_CONNECTION_LIST.
func (x *ClientHandlers) Producers(r *remoting.Request, h *header.GetProducerConnectionListRequest) error {
	list, missing := x.othersFor(r).Producers(h.ProducerGroup, describeMembers(x.Sessions.Producers(h.ProducerGroup)))
	if len(list) == 0 {
		return notFound(code.SystemError, "the producer group["+h.ProducerGroup+"] not exist", missing)
	}
	return replyGathered(r, &body.ProducerConnection{ConnectionSet: list}, missing)
}

// AllProducers serves GET_ALL_PRODUCER_INFO.
func (x *ClientHandlers) AllProducers(r *remoting.Request) error {
	table, missing := x.othersFor(r).AllProducers(x.Sessions)
	return replyGathered(r, &body.ProducerTableInfo{Data: table}, missing)
}

func describeMembers(members []session.Member) []body.Connection {
	list := make([]body.Connection, 0, len(members))
	for _, m := range members {
		list = append(list, body.Connection{
			ClientID: m.ClientID, ClientAddr: m.Session.RemoteAddr(),
			Language: m.Language.String(), Version: int32(m.Version),
		})
	}
	return list
}
