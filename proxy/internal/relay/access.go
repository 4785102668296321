package relay

import (
	"context"
	"strconv"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// needs declares the permission of each request. A request without an entry is refused,
// except for the replies that authorize handles.
var needs = map[code.Request]auth.Needs{
	code.SendMessage:                auth.SendNeeds,
	code.SendMessageV2:              auth.SendNeeds,
	code.SendBatchMessage:           auth.SendNeeds,
	code.RecallMessage:              auth.OnTopic(auth.Pub),
	code.EndTransaction:             {Actions: auth.Pub},
	code.ConsumerSendMsgBack:        auth.OnGroups(auth.Sub, "group"),
	code.PullMessage:                auth.ConsumeNeeds,
	code.LitePullMessage:            auth.ConsumeNeeds,
	code.PopMessage:                 auth.ConsumeNeeds,
	code.Notification:               auth.ConsumeNeeds,
	code.AckMessage:                 auth.AckNeeds,
	code.ChangeMessageInvisibleTime: auth.AckNeeds,
	code.BatchAckMessage:            auth.BatchAckNeeds,
	code.UpdateConsumerOffset:       auth.OnTopic(auth.Sub|auth.Update, "consumerGroup"),
	code.QueryConsumerOffset:        auth.OnTopic(auth.Sub|auth.Get, "consumerGroup"),
	code.GetConsumerListByGroup:     auth.OnGroups(auth.Sub|auth.Get, "consumerGroup"),
	code.GetConsumerConnectionList:  auth.OnGroups(auth.Get, "consumerGroup"),
	code.GetRouteInfoByTopic:        auth.OnTopic(auth.Describe),
	code.GetMaxOffset:               auth.OnTopic(auth.Describe),
	code.GetMinOffset:               auth.OnTopic(auth.Describe),
	code.SearchOffsetByTimestamp:    auth.OnTopic(auth.Describe),
	code.GetEarliestMsgStoreTime:    auth.OnTopic(auth.Describe),
	code.LockBatchMQ:                auth.LockNeeds,
	code.UnlockBatchMQ:              auth.LockNeeds,
	code.HeartBeat:                  auth.HeartbeatNeeds,
	code.UnregisterClient:           auth.UnregisterNeeds,
	code.CheckClientConfig:          auth.CheckConfigNeeds,
	code.QueryAssignment:            auth.AssignmentNeeds,
}

// offsetFields lists the requests that also need their actions on a stored message.
var offsetFields = map[code.Request]string{code.EndTransaction: "commitLogOffset", code.ConsumerSendMsgBack: "offset"}

// authenticate identifies the sender of a request, and counts the connection for it.
func (e *exchange) authenticate(cmd *remoting.Command) (auth.Caller, error) {
	if !e.relay.Guard.Enabled() {
		return auth.Caller{}, nil
	}
	caller, err := e.relay.Guard.Authenticate(cmd, e.caller.Addr.Addr())
	if err != nil {
		return caller, err
	}
	if err := e.conn.Identify(caller.Identity(), caller.IsAdmin(), 0); err != nil {
		return caller, code.New(code.SystemBusy, "%v", err)
	}
	return caller, nil
}

// admit serves a request if it is allowed. It does not block. caller and err are what authenticate has
// returned for that version of the users.
func (e *exchange) admit(
	cmd *remoting.Command, version guard.Version, caller auth.Caller, err error, serve func(*exchange),
) {
	if !e.relay.Guard.Enabled() {
		serve(e)
		return
	}
	large := needs[e.request.Code].More != nil && len(cmd.Body) > limits.MaxInlineBody
	if !large && err == nil {
		err = e.authorize(cmd, caller)
	}
	if !large && err == nil && offsetFields[e.request.Code] == "" {
		serve(e)
		return
	}
	e.admitLater(version, caller, large && err == nil, err, serve)
}

// admitLater makes the checks that are too slow for the reader, and repeats a refusal with newer users.
func (e *exchange) admitLater(version guard.Version, caller auth.Caller, large bool, err error, serve func(*exchange)) {
	e.relay.Cluster.Go("admit", func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, holdTimeout)
		defer cancel()
		usersAreNewer := func() bool {
			return err != nil && e.fields.get("AccessKey") != "" && e.relay.Guard.Outdated(ctx, version)
		}
		if large || usersAreNewer() {
			again := &remoting.Command{Code: int32(e.request.Code)}
			err = again.Parse(remoting.AppendCommand(nil, again, e.fields, e.request.Body)[4:])
			if err == nil && !large {
				caller, err = e.authenticate(again)
			}
			if err == nil {
				err = e.authorize(again, caller)
			}
		}
		if err == nil {
			err = e.checkStored(ctx, &caller)
		}
		if err != nil {
			e.conclude(nil, err)
			return
		}
		serve(e)
	})
}

func (e *exchange) authorize(cmd *remoting.Command, caller auth.Caller) error {
	g := e.relay.Guard
	need := needs[e.request.Code]
	e.request.Caller = &upstream.Caller{Addr: e.caller.Addr, User: caller.Identity()}
	if signer := g.SignerFor(&caller); !caller.Verified || signer != caller.User.Credentials() {
		e.request.Caller.Signer = signer
	}
	switch e.request.Code {
	case code.SendReplyMessage, code.SendReplyMessageV2:
		return g.AuthorizeReply(&caller, cmd, g.ClusterName)
	case code.SendMessage, code.SendMessageV2, code.SendBatchMessage:
		if err := g.AuthorizeLMQs(&caller, cmd); err != nil {
			return err
		}
	}
	return need.Each(cmd, "", func(res auth.Resource, actions auth.Action) (err error) {
		if actions != 0 {
			err = g.Authorize(&caller, res, actions)
		}
		outlastsRequest := need.Session || e.isPoll()
		if err == nil && outlastsRequest {
			e.watch.Add(g.Checker, &caller, res, actions)
		}
		return err
	})
}

// checkStored reads the message that a request names by its offset, to learn its topic.
func (e *exchange) checkStored(ctx context.Context, caller *auth.Caller) error {
	g := e.relay.Guard
	key := offsetFields[e.request.Code]
	if key == "" || g.Unrestricted(caller) {
		return nil
	}
	offset, err := strconv.ParseInt(e.fields.get(key), 10, 64)
	if err != nil {
		return code.New(code.InvalidParameter, "the field %s is not a number", key)
	}
	broker, err := e.broker(ctx)
	if err != nil {
		return err
	}
	view := upstream.Request{Code: code.ViewMessageByID, Header: &header.ViewMessageRequest{Offset: offset}}
	reply, err := e.relay.Cluster.Shared.Do(ctx, broker, view)
	if err != nil {
		return err
	}
	var v message.View
	if err := v.Parse(reply.Body); err != nil {
		return err
	}
	return g.Authorize(caller, auth.Stored(&v, e.fields.get("group")), needs[e.request.Code].Actions)
}

// filterEvents withholds transaction checks, which contain the message, from other tenants.
func (x *Relay) filterEvents(c *client) upstream.EventFunc {
	return func(broker string, r *remoting.Request) {
		if g := x.Guard; g.Enabled() && code.Request(r.Code) == code.CheckTransactionState &&
			!c.watch.Allows(g.Checker, auth.Topic(auth.Field(&r.Command, "topic")), auth.Pub) {
			r.Reply(code.NoPermission, "the producer may not publish to the transaction's topic", nil, nil)
			return
		}
		c.onEvent(broker, r)
	}
}
