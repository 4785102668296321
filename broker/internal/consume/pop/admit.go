package pop

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// source is one queue that a request reads.
type source struct {
	key   lease.Key
	queue *queue.Queue // nil if the queue never held a message
}

func (s *source) end() int64 {
	if s.queue == nil {
		return 0
	}
	return s.queue.Max()
}

// checkAccess checks that a group may pop from a queue, in the order that Java does.
func (s *Service) checkAccess(
	call *brokerapi.Call, k brokerapi.GroupQueue,
) (*body.TopicConfig, *body.SubscriptionGroupConfig, error) {
	if err := s.CheckBroker(); err != nil {
		return nil, nil, err
	}
	topic := s.Meta.Topic(k.Topic)
	switch {
	case topic == nil:
		return nil, nil, delivery.UnknownTopic(k.Topic)
	case topic.Perm&rocketmq.PermRead == 0:
		return nil, nil, code.New(code.NoPermission, "the topic[%s] peeking message is forbidden", k.Topic)
	case k.QueueID >= topic.ReadQueueNums:
		return nil, nil, delivery.IllegalQueue(code.InvalidParameter, call, topic, k.QueueID)
	}
	group, err := s.Meta.GroupFor(call, k.Group)
	if err != nil {
		return nil, nil, err
	}
	return topic, group, delivery.CheckGroup(s.Meta, group, k.Topic)
}

// checkLimits checks the parts of a request that do not depend on topics and groups.
func (s *Service) checkLimits(req *brokerapi.PopRequest) error {
	switch {
	case req.MaxMessages > rocketmq.MaxPopMessages:
		return code.New(code.InvalidParameter, "the broker[%s] pop message's num is large than %d",
			s.Config().BrokerIP1, rocketmq.MaxPopMessages)
	case req.MaxMessages < 1:
		return code.New(code.InvalidParameter, "maxMsgNums is %d, but must be at least 1", req.MaxMessages)
	}
	return s.CheckLease(req.AttemptID, req.InvisibleMs)
}

// Admit implements delivery.Source. It also lists the queues to read.
func (r *request) Admit() error {
	m := r.master
	r.basis = m.Store.Dispatched()
	topic, group, err := m.checkAccess(&r.Call, r.GroupQueue)
	if err != nil {
		return err
	}
	r.Topic = topic.TopicName
	r.Group = group.GroupName
	if !isRetry(lease.Key(r.GroupQueue)) && len(receipt.RetryV1.Topic(r.Group, r.Topic)) > meta.MaxGroupTopicLen {
		return code.New(code.InvalidParameter, "the retry topic of group %s for topic %s would exceed %d characters",
			r.Group, r.Topic, meta.MaxGroupTopicLen)
	}
	if err := m.Meta.AdmitRetries(r.Group); err != nil {
		return err
	}
	if m.Meta.IsImplied(r.Topic) && !fitsRetryTopic(r.Topic) {
		return code.New(code.InvalidParameter, "the LMQ %q cannot be popped: "+
			"its name must be UTF-8 without slash, backslash or control character", r.Topic)
	}
	if r.subscription == nil {
		r.subscription, err = m.Sessions.ParseSubscription(r.Topic, r.Expression, r.ExpressionType, 0)
		if err != nil {
			return code.New(code.SubscriptionParseFailed, "parse the consumer's subscription failed: %v", err)
		}
		// Both strings point into the request's bytes, which a waiting pop does not keep.
		r.Expression = ""
		r.ExpressionType = ""
		r.listTopics()
		if r.mode == popping {
			m.Sessions.NoteFilter(r.Call.Owner(), group.GroupName, topic.TopicName, r.subscription)
		}
		if r.mode == popping || r.mode == notifying {
			m.notePop(r.Call.User, r.Group, r.Topic)
		}
	}
	if !r.ReadOnly && r.hasFormerFilter() {
		return delivery.ErrOutdated
	}
	if r.mode == broadcasting {
		return r.admitMember(topic, group)
	}
	if r.mode == popping {
		m.Sessions.NoteRead(m.Sessions.Group(r.Group), r.Call.Consumer(), r.Topic, r.subscription, session.Popped)
	}
	r.share = nil
	if r.mode != peeking {
		r.share = m.Sessions.PopShare(r.Group, r.Call.Consumer(), r.Topic, r.subscription, r.QueueID < 0)
	}
	r.Key = pollKey{r.GroupQueue, r.mode, r.Ordered, r.share != nil && r.share.Yields, ""}
	r.byKey = r.Ordered && schema.OrdersByKey(group.Attributes)
	r.maxAttempts = int64(rocketmq.MaxAttempts(group.RetryMaxTimes))
	clear(r.yieldsAt)
	r.listSources(topic, group)
	return nil
}

// hasFormerFilter reports whether the consumer has changed its filter since it has sent the request.
func (r *request) hasFormerFilter() bool {
	var overtaking time.Duration
	if r.wasParked {
		overtaking = session.Overtaking
	}
	changed := r.master.Sessions.ChangedAfter(r.Group, r.Call.Consumer(), r.Topic, r.began, overtaking)
	return changed != nil && !changed.SameFilter(r.subscription)
}

func (r *request) listTopics() {
	r.topics = append(r.topicArray[:0],
		r.Topic, receipt.RetryV1.Topic(r.Group, r.Topic), receipt.RetryV2.Topic(r.Group, r.Topic))
}

// admitPosition applies the limit on popped queues to a group that has not popped the topic yet.
func (r *request) admitPosition() error {
	m := r.master
	m.mu.Lock()
	first := m.table.Progress(lease.Key{Group: r.Group, Topic: r.Topic, QueueID: max(r.QueueID, 0)})
	queues := int(m.table.WeightOfQueues())
	m.mu.Unlock()
	if first.Cursor != lease.NotStarted {
		return nil
	}
	return m.Meta.AdmitPopped(r.Group, r.Topic, queues)
}

// fitsRetryTopic reports whether a name can be part of a retry topic's, which is that of a folder.
func fitsRetryTopic(name string) bool {
	return utf8.ValidString(name) && !strings.ContainsAny(name, `/\`) && !strings.ContainsFunc(name, unicode.IsControl)
}

// listSources decides in which order the queues are read. The first queue is random, except in a
// priority topic, whose queue ids are the priorities.
func (r *request) listSources(topic *body.TopicConfig, group *body.SubscriptionGroupConfig) {
	c := r.master.Config()
	rotation := rand.Int32N(1 << 30)
	retryPercent := c.PopFromRetryProbability
	if topic.Attributes[meta.MessageTypeAttribute] == "PRIORITY" && !r.Ordered && chance(priorityFactor(group)) {
		rotation = 0
		retryPercent = c.PopFromRetryProbabilityForPriority
	}
	retriesFirst := chance(retryPercent)
	r.sources = r.sources[:0]
	if retriesFirst {
		r.addRetryTopics(rotation)
	}
	if r.QueueID < 0 {
		r.addTopic(topic, rotation)
	} else {
		r.addQueue(r.Topic, r.QueueID)
	}
	if !retriesFirst {
		r.addRetryTopics(rotation)
	}
}

func (r *request) addRetryTopics(rotation int32) {
	for _, name := range r.retryTopics() {
		if topic := r.master.Meta.Topic(name); topic != nil {
			r.addTopic(topic, rotation)
		}
	}
}

// retryTopics names the retry topics that the request reads, whether or not they exist.
func (r *request) retryTopics() []string {
	if readsRetryV1(r.master.Config()) {
		return r.topics[1:]
	}
	return r.topics[2:]
}

func readsRetryV1(c *conf.Broker) bool {
	return !c.EnableRetryTopicV2 || c.RetrieveMessageFromPopRetryTopicV1
}

func (r *request) addTopic(topic *body.TopicConfig, rotation int32) {
	n := topic.ReadQueueNums
	highestFirst := r.master.Config().PriorityOrderAsc
	for i := range n {
		if highestFirst {
			i = n - 1 - i
		}
		r.addQueue(topic.TopicName, (i+rotation)%n)
	}
}

func (r *request) addQueue(topic string, id int32) {
	key := lease.Key{Group: r.Group, Topic: topic, QueueID: id}
	r.sources = append(r.sources, source{key, r.master.Queues.Get(topic, id)})
}

func chance(percent int32) bool { return rand.Int32N(100) < percent }

// priorityFactor returns the percentage of a group's pops that follow the priorities.
func priorityFactor(group *body.SubscriptionGroupConfig) int32 {
	if n, err := strconv.ParseInt(group.Attributes[meta.PriorityFactorAttribute], 10, 32); err == nil {
		return int32(n)
	}
	return 100
}
