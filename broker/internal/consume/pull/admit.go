package pull

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// admission holds the topic, group and subscription of a pull that has passed its checks.
type admission struct {
	topic    *body.TopicConfig
	group    *body.SubscriptionGroupConfig
	online   *session.Group    // nil if the group has no members
	consumer brokerapi.Session // the session with the consumer's heartbeats, as far as that is known
	sub      *session.Subscription
}

// check makes the checks of a pull, in the order that Java does. A held pull passes them again before it
// is answered, and then gives its own expression as compiled. Otherwise compiled is nil.
func (s *Service) check(
	call *brokerapi.Call, req *brokerapi.PullRequest, compiled *session.Subscription,
) (r admission, err error) {
	c := s.Config()
	switch {
	case c.BrokerPermission&rocketmq.PermRead == 0:
		return r, delivery.Forbid(brokerapi.BrokerForbidden,
			"the broker[%s] pulling message is forbidden", c.BrokerIP1)
	case req.Lite && !c.LitePullMessageEnable:
		return r, delivery.Forbid(brokerapi.BrokerForbidden,
			"the broker[%s] for lite pull consumer is forbidden", c.BrokerIP1)
	case req.Group == "":
		return r, brokerapi.MissingField("consumerGroup")
	}
	group, err := s.Meta.GroupFor(call, req.Group)
	if err != nil {
		return r, err
	}
	if s.Journal.Active() == nil && s.Meta.Group(req.Group) == nil && s.standsInForMaster() {
		return r, brokerapi.ErrNotMaster // The master creates the group.
	}
	if err := delivery.CheckEnabled(group); err != nil {
		return r, err
	}
	topic := s.Meta.Topic(req.Topic)
	switch {
	case topic == nil:
		return r, delivery.UnknownTopic(req.Topic)
	case topic.Perm&rocketmq.PermRead == 0:
		return r, delivery.Forbid(brokerapi.TopicForbidden, "the topic[%s] pulling message is forbidden", req.Topic)
	case req.QueueID < 0 || req.QueueID >= topic.ReadQueueNums:
		return r, delivery.IllegalQueue(code.InvalidParameter, call, topic, req.QueueID)
	}
	online := s.Sessions.Group(req.Group)
	consumer := call.Consumer()
	if !req.HasExpression {
		consumer, err = s.puller(consumer, online, req, group)
	}
	sub := compiled
	if err == nil && sub == nil {
		sub, err = s.subscription(consumer, online, req)
	}
	switch {
	case err != nil && s.mayAskMaster(req, err):
		return r, brokerapi.ErrNotMaster
	case err != nil:
		return r, err
	case sub.Tags == nil && !c.EnablePropertyFilter:
		return r, code.New(code.SystemError,
			"The broker does not support consumer to filter message by %s", sub.Data.ExpressionType)
	case sub.Err != nil:
		return r, code.New(code.FilterDataNotExist,
			"The broker's consumer filter data is not exist!Your expression may be wrong!: %v", sub.Err)
	}
	return admission{topic: topic, group: group, online: online, consumer: consumer, sub: sub}, nil
}

// admit checks a pull, notes that its consumer reads, and resolves its queue and filter.
func (s *Service) admit(call *brokerapi.Call, req *brokerapi.PullRequest) (read, error) {
	a, err := s.check(call, req, nil)
	if err != nil {
		return read{}, err
	}
	c := s.Config()
	browses := req.Group == rocketmq.ToolsGroup && req.HasExpression && !req.Commit && !req.Hold
	if browses {
		a.online = nil
	} else if req.HasExpression || a.sub != session.MatchAll { // Otherwise the client filters by unknown tags.
		s.Sessions.NoteFilter(call.Owner(), a.group.GroupName, a.topic.TopicName, a.sub)
	}
	filter := a.sub.Filter(a.topic.TopicName, c)
	filter.MaxWork = call.FilterWork(a.sub.Cost(message.MaxProperties))
	s.Sessions.NoteRead(a.online, a.consumer, a.topic.TopicName, a.sub, session.Pulled)
	share := s.Sessions.Share(a.online, a.consumer, a.topic.TopicName, a.sub)
	if share != nil {
		filter = share.Filter(a.topic.TopicName, c)
		filter.MaxWork = call.FilterWork(share.Cost(message.MaxProperties))
	}
	filter = delivery.Restrict(filter, s.Owners.Retries(call, a.topic.TopicName))
	var member brokerapi.Session
	if a.online != nil && !req.HasExpression && !a.online.Broadcasting() && !c.SlaveReadEnable && call.Origin == nil {
		member = call.Session
	}
	unfinished := req.Offset
	committed := int64(-1)
	if req.Commit && req.CommitOffset >= 0 {
		unfinished = min(unfinished, req.CommitOffset)
		committed = req.CommitOffset
	}
	return read{
		browses:     browses,
		unfinished:  unfinished,
		committed:   committed,
		own:         a.sub,
		share:       share,
		member:      member,
		consumer:    a.consumer,
		key:         offset.Key{Group: a.group.GroupName, Topic: a.topic.TopicName, QueueID: req.QueueID},
		queue:       s.Queues.Get(a.topic.TopicName, req.QueueID),
		owner:       call.Owner(),
		offset:      req.Offset,
		maxMessages: req.MaxMessages,
		filter:      filter,
		topicFlag:   a.topic.TopicSysFlag,
		groupFlag:   a.group.GroupSysFlag,
	}, nil
}

// puller admits a pull that relies on heartbeats, and returns the session that has sent them.
func (s *Service) puller(
	sess brokerapi.Session, group *session.Group, req *brokerapi.PullRequest, config *body.SubscriptionGroupConfig,
) (brokerapi.Session, error) {
	switch {
	case group == nil:
		return nil, code.New(code.SubscriptionNotExist, "the consumer's group info not exist%s", meta.FAQ)
	case !config.ConsumeBroadcastEnable && group.Broadcasting():
		return nil, delivery.Forbid(brokerapi.BroadcastForbidden,
			"the consumer group[%s] can not consume by broadcast way", req.Group)
	}
	if err := delivery.CheckGroup(s.Meta, config, req.Topic); err != nil {
		return nil, err
	}
	return s.Sessions.Puller(group, sess, req.Topic, req.SubVersion)
}

// subscription returns the pull's own expression, or the one from its member's heartbeats.
func (s *Service) subscription(
	sess brokerapi.Session, group *session.Group, req *brokerapi.PullRequest,
) (*session.Subscription, error) {
	if req.HasExpression {
		sub, err := s.Sessions.ParseSubscription(req.Topic, req.Expression, req.ExpressionType, req.SubVersion)
		if err != nil {
			return nil, code.New(code.SubscriptionParseFailed, "parse the consumer's subscription failed")
		}
		return sub, nil
	}
	sub := s.Sessions.Subscription(group, sess, req.Topic)
	if sub == nil {
		sub = s.Sessions.Subscription(group, sess, rocketmq.GoverningTopic(req.Topic))
	}
	if sub == nil {
		return nil, session.ErrNoSubscription
	}
	if sub.Data.SubVersion >= req.SubVersion {
		return sub, nil
	}
	// The broker lacks the pull's subscription. It can serve the pull unfiltered only if the client
	// filters by tag, and if no other member wants a message that this client would drop.
	wasSQL := sub.Tags == nil && req.ExpressionType == ""
	mayBeSQL := !session.IsTag(req.ExpressionType) || wasSQL
	mustWait := mayBeSQL || s.Sessions.Share(group, sess, req.Topic, sub) != nil
	s.Sessions.RefreshSubscriptions(sess, req.Group, mustWait)
	if mustWait {
		return nil, code.New(code.SubscriptionNotLatest, "the consumer's subscription not latest")
	}
	return session.MatchAll, nil // Clients also filter by tag themselves.
}

// broadcaster returns the client id under which the pull's broadcast position is tracked, or "".
func (s *Service) broadcaster(sess brokerapi.Session, req *brokerapi.PullRequest) string {
	switch {
	case !s.Config().EnableBroadcastOffsetStore, req.ProxyBroadcast && len(req.ProxyClientID) > session.MaxNameLen:
		return ""
	case req.ProxyBroadcast:
		return req.ProxyClientID
	}
	if group := s.Sessions.Group(req.Group); group == nil || !group.Broadcasting() {
		return ""
	}
	return s.Sessions.MemberID(req.Group, sess)
}
