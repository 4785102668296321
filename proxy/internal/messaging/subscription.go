package messaging

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// A consumer subscribes to a topic with the first call that names it. For a topic that an
// application adds later, that is the query of its route: settings follow up to five minutes later.
//
// From then on, and while the client is present, the proxy asks the topic's masters to keep what the
// client has there: its place in a broadcast, or its ordered leases. The request names no message,
// so any proxy can continue for one that is lost.

// subscription has an empty group until the client's role is known.
type subscription struct{ group, topic string }

// noteTopic records that a call has named a topic. An empty group stands for the client's own.
func (s *Service) noteTopic(c *call, group, topic string) {
	client := s.findSession(c)
	if client == nil {
		var err error
		if client, err = s.openSession(c); err != nil {
			return // The client's settings and receives are refused for the same reason.
		}
		defer client.release()
	}
	client.subscribe(group, topic)
}

// subscribe returns the time from which a broadcast of the topic is owed to the client.
func (s *session) subscribe(group, topic string) *joinTime {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subscribeLocked(subscription{cmp.Or(group, s.role.group), topic})
}

func (s *session) subscribeLocked(sub subscription) *joinTime {
	if joined := s.subscriptions[sub]; joined != nil {
		return joined
	}
	early := subscription{topic: sub.topic}
	isCharged := s.subscriptions[early] != nil
	joined := cmp.Or(s.subscriptions[early], &joinTime{ms: time.Now().UnixMilli()})
	delete(s.subscriptions, early)
	produces := s.role.kind == mqv2.ClientType_PRODUCER && sub.group == ""
	pulls := s.role.kind == mqv2.ClientType_PULL_CONSUMER
	if produces || pulls || len(s.subscriptions) >= maxTopics {
		return joined
	}
	if isCharged || s.chargeNameLocked(len(sub.group)+len(sub.topic)) {
		s.subscriptions[sub] = joined
		s.keepLocked(sub, joined)
	}
	return joined
}

// setRoleLocked also gives the role's group the topics that the client has named so far.
func (s *session) setRoleLocked(r role) {
	s.role = r
	for sub := range s.subscriptions {
		if sub.group == "" {
			s.subscribeLocked(subscription{r.group, sub.topic})
			delete(s.subscriptions, sub)
		}
	}
}

// keepInterval lets two requests fail before a lease ends.
func (s *Service) keepInterval() time.Duration { return min(s.renewInterval()/2, registerInterval) }

func (s *session) keepDueLocked(now time.Time) {
	if now.Before(s.keepAt) || s.isAbsentLocked(now) {
		return
	}
	s.keepAt = now.Add(s.service.keepInterval())
	for sub, joined := range s.subscriptions {
		s.keepLocked(sub, joined)
	}
}

// keepLocked asks all masters of the topic at once, so that a lost one delays no other.
func (s *session) keepLocked(sub subscription, joined *joinTime) {
	if sub.group == "" {
		return
	}
	service := s.service
	caller := s.caller
	service.Cluster.Go("keep consumer", func(context.Context) {
		ctx, cancel := context.WithTimeout(s.ctx, service.keepInterval())
		defer cancel()
		brokers := service.Cluster.BrokersOf(ctx, sub.topic)
		inParallel(len(brokers), func(i int) {
			if err := service.keep(&call{ctx: ctx, caller: caller}, brokers[i], sub, joined); err != nil {
				service.Log.Debug("cannot tell a broker that a consumer is alive; this is tried again",
					zap.String("clientId", caller.ClientID), zap.String("broker", brokers[i]), zap.Error(err))
			}
		})
	})
}

// keep sends KEEP_CONSUMER if the group needs it.
func (s *Service) keep(c *call, broker string, sub subscription, joined *joinTime) error {
	group, err := s.Cluster.ConsumerGroup(c.ctx, broker, sub.group, false)
	if err != nil {
		return err
	}
	broadcasts := schema.Broadcasts(group.Attributes) && convert.BoundTopic(group) == ""
	joined.noteModel(broadcasts)
	renews := isOrdered(group) && s.Config.AutoRenew
	if !broadcasts && !renews {
		return nil
	}
	pop := &popRequest{member: c.caller.ClientID, joined: joined, fields: header.PopMessageRequest{
		ConsumerGroup: sub.group, Topic: sub.topic, QueueID: allQueues,
		InvisibleTime: int64(s.Config.DefaultInvisibleMs),
	}}
	reply, err := s.Cluster.Shared.Do(c.ctx, broker, upstream.Request{
		Caller: c.caller, Code: code.KeepConsumer,
		Header: rocketmq.WithFields(pop, receipt.KeepForField, strconv.FormatInt(s.Config.RenewMaxMs, 10)),
	})
	joined.learn(reply)
	return err
}

// isOrdered reports whether a group gets its messages in order. One of lite topics always does.
func isOrdered(group *body.SubscriptionGroupConfig) bool {
	return group.ConsumeMessageOrderly || convert.BoundTopic(group) != ""
}
