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

// needsOf returns the actions that a request needs on each of its resources. It returns no actions
// for a request that it does not know, which is then refused.
func needsOf(request proto.Message) (auth.Action, []auth.Resource) {
	switch req := request.(type) {
	case *mqv2.SendMessageRequest:
		var topics []auth.Resource
		for _, m := range req.Messages {
			topics = append(topics, namedIn(m)...)
			queues := []byte(m.GetUserProperties()[message.PropMultiDispatch])
			topics = append(topics, auth.ListedLMQs(m.GetTopic().GetName(), queues)...)
		}
		return auth.Pub, topics
	case *mqv2.EndTransactionRequest, *mqv2.RecallMessageRequest:
		return auth.Pub, namedIn(req)
	case *mqv2.QueryRouteRequest, *mqv2.QueryOffsetRequest:
		return auth.Describe, namedIn(req)
	case *mqv2.QueryAssignmentRequest, *mqv2.ReceiveMessageRequest, *mqv2.AckMessageRequest,
		*mqv2.ChangeInvisibleDurationRequest, *mqv2.ForwardMessageToDeadLetterQueueRequest,
		*mqv2.PullMessageRequest, *mqv2.UpdateOffsetRequest, *mqv2.GetOffsetRequest,
		*mqv2.HeartbeatRequest, *mqv2.NotifyClientTerminationRequest, *mqv2.SyncLiteSubscriptionRequest:
		return auth.Sub, namedIn(req)
	case *mqv2.TelemetryCommand:
		return needsOfSettings(req.GetSettings())
	}
	return 0, nil
}

// namedIn returns the topic and the group of a message. A producer's heartbeat has no group, and
// the methods that need one refuse an empty name.
func namedIn(request any) (list []auth.Resource) {
	if m, ok := request.(interface{ GetTopic() *mqv2.Resource }); ok {
		list = append(list, auth.Topic(m.GetTopic().GetName()))
	}
	if m, ok := request.(interface{ GetMessageQueue() *mqv2.MessageQueue }); ok {
		list = append(list, auth.Topic(m.GetMessageQueue().GetTopic().GetName()))
	}
	if m, ok := request.(interface{ GetGroup() *mqv2.Resource }); ok && m.GetGroup().GetName() != "" {
		list = append(list, auth.Group(m.GetGroup().GetName()))
	}
	return list
}

func needsOfSettings(settings *mqv2.Settings) (_ auth.Action, list []auth.Resource) {
	if sub := settings.GetSubscription(); sub != nil {
		for _, entry := range sub.Subscriptions {
			list = append(list, namedIn(entry)...)
		}
		return auth.Sub, append(list, namedIn(sub)...)
	}
	for _, topic := range settings.GetPublishing().GetTopics() {
		list = append(list, auth.Topic(topic.GetName()))
	}
	return auth.Pub, list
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

func (s *Service) decide(c *call) error {
	g := s.Guard
	name := messagePackage + string(proto.MessageName(c.request).Name())
	caller, err := g.AuthenticateGRPC(name, c.signature(), c.caller.Addr.Addr())
	if err != nil {
		return err
	}
	actions, resources := needsOf(c.request)
	if actions == 0 {
		return g.Refuse(&caller, "no permission is defined for "+name)
	}
	for _, res := range resources {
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
		c.caller.Signer = g.SignerFor(&caller)
		c.caller.User = caller.Identity()
	}
	return nil
}

// currentCaller returns the caller of a telemetry stream. A proxy that enforces nothing also serves a
// stream whose user it does not know yet, and signs for it as soon as it does.
func (s *Service) currentCaller(c *call) *upstream.Caller {
	if c.identity == nil || c.identity.Verified || c.checked {
		return c.caller
	}
	caller := *c.caller
	if now, _ := s.peek(c); now.Verified {
		caller.Signer = s.Guard.SignerFor(&now)
		caller.User = now.Identity()
	}
	return &caller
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
