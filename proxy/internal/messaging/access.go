package messaging

import (
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// counterpart returns the remoting request whose row of auth.NeedsOf says which actions a gRPC request
// needs. It returns remoting.NoRoute for a request that it does not know, which is then refused.
func counterpart(request proto.Message) code.Request {
	switch req := request.(type) {
	case *mqv2.SendMessageRequest:
		return code.SendMessageV2
	case *mqv2.EndTransactionRequest:
		return code.EndTransaction
	case *mqv2.RecallMessageRequest:
		return code.RecallMessage
	case *mqv2.QueryRouteRequest:
		return code.GetRouteInfoByTopic
	case *mqv2.QueryAssignmentRequest:
		return code.QueryAssignment
	case *mqv2.ReceiveMessageRequest:
		return code.PopMessage
	case *mqv2.AckMessageRequest:
		return code.AckMessage
	case *mqv2.ChangeInvisibleDurationRequest:
		return code.ChangeMessageInvisibleTime
	case *mqv2.ForwardMessageToDeadLetterQueueRequest:
		return code.ConsumerSendMsgBack
	case *mqv2.PullMessageRequest:
		return code.PullMessage
	case *mqv2.QueryOffsetRequest:
		return code.GetMaxOffset
	case *mqv2.GetOffsetRequest:
		return code.QueryConsumerOffset
	case *mqv2.UpdateOffsetRequest:
		return code.UpdateConsumerOffset
	case *mqv2.SyncLiteSubscriptionRequest:
		return code.LiteSubscriptionCtl
	case *mqv2.HeartbeatRequest:
		return code.HeartBeat
	case *mqv2.NotifyClientTerminationRequest:
		return code.UnregisterClient
	case *mqv2.TelemetryCommand:
		if req.GetSettings().GetSubscription() != nil {
			return code.HeartBeat
		}
		return code.SendMessageV2 // A producer's settings name the topics to which it will send.
	}
	return remoting.NoRoute
}

// namedIn returns the topics and groups that a request, or a part of one, names. A producer's
// heartbeat has no group, and the methods that need one refuse an empty name.
func namedIn(part any) (list []auth.Resource) {
	switch p := part.(type) {
	case *mqv2.SendMessageRequest:
		for _, m := range p.Messages {
			queues := []byte(m.GetUserProperties()[message.PropMultiDispatch])
			list = append(list, auth.Topic(m.GetTopic().GetName()))
			list = append(list, auth.ListedLMQs(m.GetTopic().GetName(), queues)...)
		}
	case *mqv2.TelemetryCommand:
		for _, topic := range p.GetSettings().GetPublishing().GetTopics() {
			list = append(list, auth.Topic(topic.GetName()))
		}
		for _, entry := range p.GetSettings().GetSubscription().GetSubscriptions() {
			list = append(list, namedIn(entry)...)
		}
		list = append(list, namedIn(p.GetSettings().GetSubscription())...)
	}
	if m, ok := part.(interface{ GetTopic() *mqv2.Resource }); ok {
		list = append(list, auth.Topic(m.GetTopic().GetName()))
	}
	if m, ok := part.(interface{ GetMessageQueue() *mqv2.MessageQueue }); ok {
		list = append(list, auth.Topic(m.GetMessageQueue().GetTopic().GetName()))
	}
	if m, ok := part.(interface{ GetGroup() *mqv2.Resource }); ok && m.GetGroup().GetName() != "" {
		list = append(list, auth.Group(m.GetGroup().GetName()))
	}
	return list
}

// messagePackage precedes the name of a message in white lists, as in Apache's definition.
const messagePackage = "apache.rocketmq.v2."

// peek identifies the caller of a call, and reports whether it would pass authentication.
func (s *Service) peek(c *call) (auth.Caller, bool) {
	if !s.Guard.Identifies() {
		return auth.Caller{}, true
	}
	name := messagePackage + c.method + "Request"
	if c.method == "Telemetry" {
		name = messagePackage + "TelemetryCommand"
	}
	return s.Guard.PeekGRPC(name, c.signature(), c.caller.Addr.Addr())
}

// authorize decides c.request. A long poll is decided again before it delivers.
func (s *Service) authorize(c *call) error {
	if !s.Guard.Identifies() {
		return nil
	}
	version := s.Guard.Version()
	signed := c.metadata("authorization") != ""
	if signed && c.watch != nil && c.identity == nil {
		// A stream keeps its identity, so a new user is worth a reload even if it is not refused.
		if caller, passes := s.peek(c); passes && caller.User == nil {
			s.Guard.Outdated(c.ctx, version)
		}
	}
	err := s.decide(c)
	if err != nil && signed && s.Guard.Outdated(c.ctx, version) {
		err = s.decide(c)
	}
	if err == nil {
		return nil
	}
	if rc, remark := remoting.Verdict(err); rc == code.NoPermission {
		return mqv2.Code_UNAUTHORIZED.Errorf("%s", remark)
	}
	return err
}

// decide checks the names in a request, because the proxy acts on them before any broker hears of it.
// The link checks each request that results as it leaves.
func (s *Service) decide(c *call) error {
	g := s.Guard
	name := messagePackage + string(proto.MessageName(c.request).Name())
	caller, err := g.AuthenticateGRPC(name, c.signature(), c.caller.Addr.Addr())
	if err != nil {
		return err
	}
	actions := auth.NeedsOf(counterpart(c.request)).Actions
	if actions == 0 {
		return g.Refuse(&caller, "no permission is defined for "+name)
	}
	for _, res := range namedIn(c.request) {
		if err := g.Authorize(&caller, res, actions); err != nil {
			return err
		}
		if c.watch != nil && actions == auth.Sub {
			c.watch.Add(g.Checker, &caller, res, actions)
		}
	}
	if c.identity == nil { // Other goroutines read these fields after the first request of a stream.
		c.checked = g.Enabled() && !g.LogsOnly()
		c.identity = &caller
		c.caller.Identity = &caller
	}
	return nil
}

// currentCaller returns the caller of a lasting call with the rights that its user has now. A proxy that
// enforces nothing also serves a stream whose user it does not know yet, and signs for it as soon as it
// does. A user that no longer passes stays as it was, so that its client can still be unregistered.
func (s *Service) currentCaller(c *call) *upstream.Caller {
	if c.identity == nil {
		return c.caller
	}
	caller := *c.caller
	if now, _ := s.peek(c); now.Verified {
		caller.Identity = &now
	}
	return &caller
}

// hasSameUser reports whether two calls have the same user and password.
func hasSameUser(a, b *call) bool {
	if a.identity == nil || b.identity == nil {
		return a.identity == b.identity
	}
	if a.identity.Verified && b.identity.Verified {
		return a.identity.Credentials() == b.identity.Credentials()
	}
	return a.identity.Verified == b.identity.Verified && a.identity.Name() == b.identity.Name()
}

// mayPublish reports whether the owner of a stream may see the transactions of a topic.
func (s *Service) mayPublish(c *call, topic string) bool {
	if !s.Guard.Enabled() {
		return true
	}
	caller, ok := s.Guard.Refresh(c.identity)
	return ok && s.Guard.Allows(&caller, auth.Topic(topic), auth.Pub)
}

// sessionKey keeps a user from taking over the session of another user's client id.
func (c *call) sessionKey() string {
	if c.identity == nil || !c.checked {
		return c.caller.ClientID
	}
	return c.identity.Name() + "\n" + c.caller.ClientID
}
