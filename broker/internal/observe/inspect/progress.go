package inspect

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// TopicsOfGroup returns the sorted topics in which a group has offsets.
func (s *Service) TopicsOfGroup(group string) (topics []string) {
	for _, o := range s.Tables.OffsetsOfGroup(group) { // sorted by topic
		topics = append(topics, o.Topic)
	}
	return slices.Compact(topics)
}

// GroupsOfTopic returns the sorted groups that subscribe to a topic, have offsets in it, are
// bound to its lite topics, or are owed what it keeps.
func (s *Service) GroupsOfTopic(topic string) []string {
	groups := append(s.Sessions.Subscribers(topic), s.Meta.BoundGroups(topic)...)
	for _, o := range s.Tables.OffsetsOfTopic(topic) {
		groups = append(groups, o.Group)
	}
	if config := s.Meta.Topic(topic); config != nil && schema.KeepsUnread(config.Attributes) {
		isMissing := func(group string) bool { return s.Meta.Group(group) == nil }
		owed := append(s.Tables.Readers(topic), schema.KeptFor(config.Attributes)...)
		groups = append(groups, slices.DeleteFunc(owed, isMissing)...)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// LockersOfTopic returns the sorted groups that have a lock on a queue of a topic.
func (s *Service) LockersOfTopic(topic string) (groups []string) {
	for _, lock := range s.Tables.Locks() {
		if lock.Topic == topic {
			groups = append(groups, lock.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// ConsumedTopics returns, by group, the sorted topics of the account. only is empty for all groups. A
// topic counts if the group has an offset or a subscription in it, if it is the parent of the group's
// lite topics, if it names the group, or if it holds retries of such a topic. A broadcasting group has none.
func (s *Service) ConsumedTopics(only []string) map[string][]string {
	all := s.Tables.OffsetTopics(only)
	if len(only) == 0 {
		only = slices.Collect(maps.Keys(all)) // The groups of LMQs have no configuration.
		for _, g := range s.Tables.Groups() {
			if all[g.GroupName] == nil {
				only = append(only, g.GroupName)
			}
		}
	}
	for _, t := range s.Tables.Topics() {
		for _, group := range schema.KeptFor(t.Attributes) {
			all[group] = append(all[group], t.TopicName)
		}
	}
	consumed := map[string][]string{}
	for _, group := range only {
		if config := s.Meta.Group(group); config != nil && !s.Sessions.Broadcasts(group) {
			topics := slices.Concat(all[group], s.Tables.SubscribedTopics(group))
			topics = slices.DeleteFunc(topics, func(t string) bool {
				return !s.Meta.IsStored(t) && s.Sessions.Unsubscribed(group, t) // An LMQ has no ledger.
			})
			slices.Sort(topics)
			consumed[group] = s.completeTopics(config, slices.Compact(topics))
		}
	}
	return consumed
}

// completeTopics adds the retry topics and the parent of a group.
func (s *Service) completeTopics(config *body.SubscriptionGroupConfig, topics []string) []string {
	group := config.GroupName
	retries := []string{message.RetryPrefix + group}
	for _, topic := range topics {
		// The first form is also the retry topic of the group with that name, if there is one.
		first := receipt.RetryV1.Topic(group, topic)
		if s.Meta.Topic(first) != nil && s.Meta.Group(group+"_"+topic) == nil {
			retries = append(retries, first)
		}
		retries = append(retries, receipt.RetryV2.Topic(group, topic))
	}
	for _, topic := range retries {
		if slices.ContainsFunc(s.Positions(group, topic), func(p kind.Position) bool { return p.End+p.Delayed > 0 }) {
			topics = append(topics, topic)
		}
	}
	if parent := meta.LiteGroupOf(config).Parent; parent != "" {
		topics = append(topics, parent)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// KeepsFor reports whether a topic keeps the messages that a group is owed.
func (s *Service) KeepsFor(group, topic string) bool {
	config := s.Meta.Topic(topic)
	return config != nil && schema.KeepsFor(config.Attributes, group)
}

// IsLag reports whether a topic counts as lag. As in Java, one that the online members lack does not, unless
// it keeps its messages for them.
func (s *Service) IsLag(group string, c Consumed) bool {
	isDropped := len(c.Positions) > 0 && c.Positions[0].Unsubscribed && s.Sessions.Unsubscribed(group, c.Topic)
	return !isDropped || s.KeepsFor(group, c.Topic)
}

// ActiveTopics returns topic, unless the group has unsubscribed from it. If topic is empty, it returns
// all such topics with offsets, also for a group that has been deleted. A broadcasting group then has none,
// because its offsets are those of an earlier time.
func (s *Service) ActiveTopics(group, topic string) []string {
	if topic == "" && s.Sessions.Broadcasts(group) {
		return nil
	}
	config := cmp.Or(s.Meta.Group(group), &body.SubscriptionGroupConfig{GroupName: group})
	if topic == "" {
		hasLeft := func(topic string) bool { return s.Sessions.Unsubscribed(group, topic) }
		return s.completeTopics(config, slices.DeleteFunc(s.TopicsOfGroup(group), hasLeft))
	}
	if topic != meta.LiteGroupOf(config).Parent && s.Sessions.Unsubscribed(group, topic) {
		return nil
	}
	return []string{topic}
}

// Progress returns a group's offsets in the topics. A queue without an offset counts as unread.
func (s *Service) Progress(group string, topics []string, isAwaited func() bool) *body.ConsumeStats {
	return s.progress(group, topics, s.storeTimes(isAwaited))
}

func (s *Service) progress(group string, topics []string, storeTime storeTimeFunc) *body.ConsumeStats {
	result := &body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{}}
	for _, name := range topics {
		topic := s.Meta.Topic(name)
		if topic == nil {
			continue
		}
		result.ConsumeTps += s.Stats.GetTPS(group, name)
		for _, p := range s.Positions(group, name) {
			if p.Unlisted {
				continue
			}
			// Tools print the differences, which must be the lag and the messages in flight.
			_, next, inFlight := p.Unconsumed()
			consumed := next - inFlight
			if p.Committed > p.End {
				consumed = p.Committed
				next = p.Committed
			}
			result.OffsetTable[s.messageQueue(topic.TopicName, p.QueueID)] = body.OffsetWrapper{
				BrokerOffset: p.End + p.Delayed, ConsumerOffset: consumed, PullOffset: next,
				LastTimestamp: storeTime(p.Queue, p.Committed-1),
			}
		}
	}
	return result
}

// AllProgress returns the progress of every group, topic by topic.
// otherTPS returns the rate at which a group reads a topic from the other replicas.
func (s *Service) AllProgress(orderedOnly bool, otherTPS func(group, topic string) float64) *body.ConsumeStatsList {
	list := &body.ConsumeStatsList{}
	storeTime := s.visibleTimes(s.Store.KnownTimeAt)
	for _, g := range s.Tables.Groups() {
		perTopic := []body.ConsumeStats{}
		for _, name := range s.ActiveTopics(g.GroupName, "") {
			topic := s.Meta.Topic(name)
			if topic == nil {
				continue
			}
			if orderedOnly && !topic.Order {
				continue
			}
			p := s.progress(g.GroupName, []string{name}, storeTime)
			p.ConsumeTps += otherTPS(g.GroupName, name)
			perTopic = append(perTopic, *p)
			for _, row := range p.OffsetTable {
				list.TotalDiff += row.BrokerOffset - row.ConsumerOffset
				list.TotalInflightDiff += row.PullOffset - row.ConsumerOffset
			}
		}
		list.ConsumeStatsList = append(list.ConsumeStatsList, map[string][]body.ConsumeStats{g.GroupName: perTopic})
	}
	return list
}

// TimeSpans returns, per queue, the store times of the first, last and last consumed message.
// A lite group has none, because it does not consume the queues of its parent.
func (s *Service) TimeSpans(group, name string, isAwaited func() bool) (spans []body.QueueTimeSpan, _ error) {
	topic := s.Meta.Topic(name)
	if topic == nil {
		return nil, meta.UnknownTopic(name)
	}
	storeTime := s.storeTimes(isAwaited)
	for _, p := range s.Positions(group, name) {
		if p.QueueID < 0 || p.QueueID >= topic.ReadQueueNums {
			continue
		}
		span := body.QueueTimeSpan{MessageQueue: s.messageQueue(topic.TopicName, p.QueueID)}
		span.MinTimeStamp = storeTime(p.Queue, p.Min)
		span.MaxTimeStamp = storeTime(p.Queue, p.End-1)
		span.ConsumeTimeStamp = span.MinTimeStamp
		if p.Started && p.Committed > 0 {
			span.ConsumeTimeStamp = storeTime(p.Queue, p.Committed-1)
		}
		if next := max(p.Committed, p.Min); next < p.End {
			if at := storeTime(p.Queue, next); at > 0 {
				span.DelayTime = max(s.Clock.NowMs()-at, 0)
			}
		}
		spans = append(spans, span)
	}
	return spans, nil
}

// CorrectionOffsets returns, per queue, the lowest offset of all groups but the excluded ones. The
// value is math.MaxInt64 where compareGroup is further behind than that.
func (s *Service) CorrectionOffsets(topic, compareGroup string, excluded []string) map[int32]int64 {
	lowest := map[int32]int64{}
	compared := map[int32]int64{}
	for _, o := range s.Tables.OffsetsOfTopic(topic) {
		if o.Group == compareGroup {
			compared[o.QueueID] = o.Offset
		}
		low, _ := s.Store.MinOffset(s.Queues.Get(topic, o.QueueID))
		if slices.Contains(excluded, o.Group) || o.Offset < low {
			continue
		}
		if low, ok := lowest[o.QueueID]; !ok || o.Offset < low {
			lowest[o.QueueID] = o.Offset
		}
	}
	for id, own := range compared {
		if low, ok := lowest[id]; ok && low > own {
			lowest[id] = math.MaxInt64
		}
	}
	return lowest
}
