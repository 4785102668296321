package messaging

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// copyTimeout bounds the attempts to give a broker the subscriptions that it has missed.
	copyTimeout  = 2 * time.Second
	copyAttempts = 3
)

// liteMember records which brokers know a client's lite topics. Only the brokers store the names.
type liteMember struct {
	mu            sync.Mutex
	group, parent string // Empty until the client's first change or receive.
	// informed lists the brokers that were sent every change since the last complete set, or since the first
	// change that this proxy has seen. It is replaced, never modified.
	informed []string
	// begun and ended count the changes.
	begun, ended int
}

// begin notes that a change is being sent to brokers.
func (m *liteMember) begin(change *body.LiteSubscriptionDTO, brokers []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.begun++
	if m.group != change.Group || m.parent != change.Topic || len(m.informed) == 0 {
		m.group = change.Group
		m.parent = change.Topic
		m.informed = brokers
	}
	skipped := func(broker string) bool { return !slices.Contains(brokers, broker) }
	m.informed = slices.DeleteFunc(slices.Clone(m.informed), skipped)
}

// end notes that a change is over. complete lists the brokers if all of them now have the whole set.
func (m *liteMember) end(complete []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended++
	if complete != nil {
		m.informed = complete
	}
}

// view returns the brokers that know the subscriptions in a group, and the number of finished changes.
func (m *liteMember) view(group, parent string) (informed []string, ended int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.group != group || m.parent != parent {
		m.group = group
		m.parent = parent
		m.informed = nil
	}
	return m.informed, m.ended
}

// copied notes that a broker has got a copy, unless a change may have overlapped it.
func (m *liteMember) copied(broker string, ended int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.begun == ended && !slices.Contains(m.informed, broker) {
		m.informed = append(slices.Clone(m.informed), broker)
	}
}

// syncLite sends a change of subscriptions to every group of the parent, since a lite topic has
// messages on each group to which its name has ever hashed.
func (s *Service) syncLite(c *call, req *mqv2.SyncLiteSubscriptionRequest) (response, error) {
	if err := convert.CheckNames(req.Topic, req.Group); err != nil {
		return nil, err
	}
	brokers, change, err := s.planLiteChange(c, req, false)
	if err != nil { // The operator may just have changed the group.
		brokers, change, err = s.planLiteChange(c, req, true)
	}
	if err != nil {
		return nil, err
	}
	limit := s.Config.MaxLiteSubscribeRate
	if req.Action == mqv2.LiteSubscriptionAction_PARTIAL_ADD && !s.subscribes.take(c.owner.User, limit, time.Now()) {
		return nil, mqv2.Code_TOO_MANY_REQUESTS.Errorf(
			"Too many syncLiteSubscription requests: the limit is %d a second (maxSyncLiteSubscriptionRate)", limit)
	}
	client, err := s.openSession(c)
	if err != nil {
		return nil, err
	}
	defer client.release()
	client.lite.begin(&change, brokers)
	err = sendLiteChange(c, client.link(), change, brokers...)
	if err != nil || req.Action != mqv2.LiteSubscriptionAction_COMPLETE_ADD {
		brokers = nil
	}
	client.lite.end(brokers)
	return &mqv2.SyncLiteSubscriptionResponse{Status: statusOK}, err
}

func (s *Service) planLiteChange(
	c *call, req *mqv2.SyncLiteSubscriptionRequest, fresh bool,
) (brokers []string, change body.LiteSubscriptionDTO, _ error) {
	topic, err := s.Cluster.Topic(c.ctx, req.Topic.Name, false)
	if err != nil {
		return nil, change, err
	}
	for _, shard := range topic.Shards {
		brokers = append(brokers, shard.Broker)
	}
	group, err := s.Cluster.ConsumerGroup(c.ctx, s.Cluster.FirstHealthy(brokers), req.Group.Name, fresh)
	if upstream.HasCode(err, code.SubscriptionGroupNotExist) {
		err = mqv2.Code_ILLEGAL_CONSUMER_GROUP.Errorf("group not found: %s", req.Group.Name)
	}
	if err == nil {
		change, err = convert.LiteChange(req, group, &s.Config.ProxyMessaging)
	}
	return brokers, change, err
}

// sendLiteChange succeeds if all the brokers have made a change. They announce evictions on that link.
func sendLiteChange(c *call, link *upstream.Link, change body.LiteSubscriptionDTO, brokers ...string) error {
	change.ClientID = c.caller.ClientID
	data := fastjson.Marshal(&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []body.LiteSubscriptionDTO{change}})
	errs := make([]error, len(brokers))
	inParallel(len(brokers), func(i int) {
		_, errs[i] = link.Do(c.ctx, brokers[i],
			upstream.Request{Caller: c.caller, Code: code.LiteSubscriptionCtl, Body: data})
	})
	return cmp.Or(errs...)
}

// leaveLite removes the subscriptions of a client that has terminated. A broken stream does not remove
// them, because the client would get nothing from its next proxy until it sends its whole set again.
func (s *Service) leaveLite(c *call, client *session) {
	client.lite.mu.Lock()
	change := body.LiteSubscriptionDTO{
		Action: mqv2.LiteSubscriptionAction_COMPLETE_REMOVE.String(),
		Group:  client.lite.group, Topic: client.lite.parent,
	}
	client.lite.mu.Unlock()
	if change.Group != "" {
		_ = sendLiteChange(c, s.Cluster.Shared, change, s.Cluster.BrokersOf(c.ctx, change.Topic)...) // Or they expire.
	}
}

// admitLitePop checks a receive of a lite group, and makes sure that its broker knows the subscriptions.
func (s *Service) admitLitePop(c *call, client *session, p *popRequest, group *body.SubscriptionGroupConfig) error {
	if err := convert.CheckBinding(p.fields.ConsumerGroup, group, p.fields.Topic); err != nil {
		return err
	}
	client.mu.Lock()
	held := len(client.renewals)
	client.mu.Unlock()
	switch limit := s.Config.MaxLiteRenewals; {
	case p.selector.IsSQL():
		return mqv2.Code_ILLEGAL_FILTER_EXPRESSION.Errorf("lite topics can be filtered only by tag")
	case held > int(limit):
		return mqv2.Code_FORBIDDEN.Errorf(
			"too many unacked messages: %d, and the limit is %d (maxLiteRenewNumPerChannel)", held, limit)
	}
	if err := s.inform(c, client, p, convert.IsWildcard(group)); err != nil {
		s.Log.Debug("cannot copy a client's lite subscriptions to a broker; the client sends them again within 30 s",
			zap.String("broker", p.broker), zap.Error(err))
	}
	return nil
}

// inform gives the broker of a pop the subscriptions that it has missed, or makes the client a member of a
// wildcard group. Otherwise the client waits until it sends its whole set, which it does every 30 s.
func (s *Service) inform(c *call, client *session, p *popRequest, wildcard bool) (err error) {
	c = &call{ctx: c.ctx, caller: c.caller}
	defer c.limit(copyTimeout)()
	change := body.LiteSubscriptionDTO{
		Action: mqv2.LiteSubscriptionAction_COMPLETE_ADD.String(), Group: p.fields.ConsumerGroup, Topic: p.fields.Topic,
		LiteTopicSet: []string{},
	}
	for range copyAttempts {
		informed, ended := client.lite.view(change.Group, change.Topic)
		nothingToCopy := len(informed) == 0 && !wildcard
		if slices.Contains(informed, p.broker) || nothingToCopy {
			break
		}
		if !wildcard {
			change.LiteTopicSet, err = s.liteTopicsOn(c, s.Cluster.FirstHealthy(informed), p)
			if err != nil {
				return err
			}
		}
		if err := sendLiteChange(c, client.link(), change, p.broker); err != nil {
			return err
		}
		client.lite.copied(p.broker, ended)
	}
	return nil
}

// liteTopicsOn returns the lite topics to which the client of a pop has subscribed on a broker.
func (s *Service) liteTopicsOn(c *call, broker string, p *popRequest) ([]string, error) {
	reply, err := s.Cluster.Shared.Do(c.ctx, broker, upstream.Request{
		Code: code.GetLiteClientInfo, Header: &header.GetLiteClientInfoRequest{
			ParentTopic: p.fields.Topic, Group: p.fields.ConsumerGroup, ClientID: c.caller.ClientID,
			MaxCount: header.Some[int32](math.MaxInt32),
		},
	})
	if err != nil {
		return nil, err
	}
	var known body.GetLiteClientInfoResponseBody
	if err := fastjson.UnmarshalTrusted(reply.Body, &known); err != nil {
		return nil, err
	}
	names := []string{}
	for _, queue := range known.LiteTopicSet {
		if _, name, ok := rocketmq.SplitLiteQueue(queue); ok {
			names = append(names, name)
		}
	}
	if len(names) != int(known.LiteTopicCount) {
		return nil, fmt.Errorf("the broker %s lists only %d of the client's %d lite topics",
			broker, len(names), known.LiteTopicCount)
	}
	return names, nil
}

// rateLimit counts each user's requests in periods of a second.
type rateLimit struct {
	mu     sync.Mutex
	since  time.Time
	counts map[string]int32
}

func (r *rateLimit) take(user string, limit int32, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.since) >= time.Second {
		r.since = now
		r.counts = map[string]int32{}
	}
	if r.counts[user] >= limit {
		return false
	}
	r.counts[user]++
	return true
}
