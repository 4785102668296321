package inspect

import (
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/lmq"
	"github.com/castor-mq/castor/broker/internal/meta"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

// TopicsOfGroup returns the sorted topics in which a group has offsets.
func (s *Service) TopicsOfGroup(group string) (topics []string) {
	for _, o := range s.Store.State.OffsetsOfGroup(group) { // sorted by topic
		topics = append(topics, o.Topic)
	}
	return slices.Compact(topics)
}

// GroupsOfTopic returns the sorted groups that subscribe to a topic, have offsets in it, or are
// bound to its lite topics.
func (s *Service) GroupsOfTopic(topic string) []string {
	groups := s.Sessions.Subscribers(topic)
	for _, o := range s.Store.State.OffsetsOfTopic(topic) {
		groups = append(groups, o.Group)
	}
	if config := s.Meta.Topic(topic); config != nil && meta.IsLiteParent(config) {
		for _, g := range s.Store.State.Groups() {
			if meta.LiteGroupOf(g).Parent == topic {
				groups = append(groups, g.GroupName)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// ActiveTopics returns topic or, if that is empty, the topics in which a group has offsets. It
// omits topics from which the group has unsubscribed. A lite group's parent is always active.
func (s *Service) ActiveTopics(group, topic string) []string {
	topics := []string{topic}
	parent := meta.LiteGroupOf(s.Meta.Group(group)).Parent
	if topic == "" {
		if topics = s.TopicsOfGroup(group); parent != "" && !slices.Contains(topics, parent) {
			topics = append(topics, parent)
		}
	}
	return slices.DeleteFunc(topics, func(t string) bool { return t != parent && s.Sessions.Unsubscribed(group, t) })
}

// Progress returns a group's offsets in the topics. A queue without an offset counts as unread.
func (s *Service) Progress(group string, topics []string) *body.ConsumeStats {
	return s.progress(group, topics, s.storeTimes())
}

func (s *Service) progress(group string, topics []string, storeTime storeTimeFunc) *body.ConsumeStats {
	result := &body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{}}
	for _, name := range topics {
		topic := s.Meta.Topic(name)
		if topic == nil {
			continue
		}
		result.ConsumeTps += s.Stats.GetTPS(group, name)
		s.eachOffset(group, topic, storeTime, func(id int32, row body.OffsetWrapper) {
			result.OffsetTable[s.messageQueue(topic.TopicName, id)] = row
		})
	}
	return result
}

// EachOffset calls f with the rows of Progress for one topic. It reads no store times.
func (s *Service) EachOffset(group, name string, f func(queueID int32, row body.OffsetWrapper)) {
	if topic := s.Meta.Topic(name); topic != nil {
		s.eachOffset(group, topic, func(*queue.Queue, int64) int64 { return 0 }, f)
	}
}

func (s *Service) eachOffset(
	group string, topic *body.TopicConfig, storeTime storeTimeFunc, f func(int32, body.OffsetWrapper),
) {
	name := topic.TopicName
	if lite := meta.LiteGroupOf(s.Meta.Group(group)); lite.Parent == name {
		f(-1, s.liteProgress(group, lite, topic))
		return
	}
	isStatic, indebted := s.Meta.QueueMapping(name) != nil, map[int32]bool{}
	if isStatic {
		for _, debt := range s.Static.Debts(name) {
			indebted[debt.QueueID] = true
			f(debt.QueueID, body.OffsetWrapper{
				BrokerOffset: debt.End, ConsumerOffset: debt.Carried, PullOffset: debt.Carried,
			})
		}
	}
	for id := range topic.ReadQueueNums {
		if indebted[id] {
			continue
		}
		var row body.OffsetWrapper
		q := s.Store.Queues.Get(name, id)
		if q != nil {
			row.BrokerOffset = q.Max()
		}
		row.ConsumerOffset, _ = s.Offsets.Stored(brokerapi.GroupQueue{Group: group, Topic: name, QueueID: id})
		// Hidden messages are no lag, and no consumer returns to an expired item of a static topic.
		if low, _ := s.Store.MinOffset(q); q != nil && (low > q.Min() || isStatic) {
			row.ConsumerOffset = max(row.ConsumerOffset, low)
		}
		row.PullOffset = max(row.ConsumerOffset, s.Offsets.PullOffset(group, name, id))
		if row.ConsumerOffset > 0 {
			row.LastTimestamp = storeTime(q, row.ConsumerOffset-1)
		}
		f(id, row)
	}
}

// liteProgress returns one row for all queues of a parent, in which a lite group has no offsets. Its
// differences are the group's lag and its unacknowledged messages in the lite topics.
func (s *Service) liteProgress(group string, lite meta.LiteGroup, parent *body.TopicConfig) body.OffsetWrapper {
	var end, lag, inFlight int64
	s.LMQs.EachBehind(lmq.GroupKey{Group: group, Parent: lite.Parent}, lite.Pattern, func(p lmq.Progress) {
		lag, inFlight = lag+p.Lag(), inFlight+p.InFlight
	})
	for id := range parent.ReadQueueNums {
		if q := s.Store.Queues.Get(parent.TopicName, id); q != nil {
			end += q.Max()
		}
	}
	end = max(end, lag)
	return body.OffsetWrapper{BrokerOffset: end, ConsumerOffset: end - lag, PullOffset: end - lag + inFlight}
}

// AllProgress returns the progress of every group, topic by topic.
func (s *Service) AllProgress(orderedOnly bool) *body.ConsumeStatsList {
	list, storeTime := &body.ConsumeStatsList{}, s.storeTimes()
	for _, g := range s.Store.State.Groups() {
		perTopic := []body.ConsumeStats{}
		for _, name := range s.ActiveTopics(g.GroupName, "") {
			if topic := s.Meta.Topic(name); topic == nil || orderedOnly && !topic.Order {
				continue
			}
			p := s.progress(g.GroupName, []string{name}, storeTime)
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
func (s *Service) TimeSpans(group, name string) (spans []body.QueueTimeSpan, _ error) {
	topic := s.Meta.Topic(name)
	if topic == nil {
		return nil, meta.UnknownTopic(name)
	}
	if meta.LiteGroupOf(s.Meta.Group(group)).Parent == name {
		return nil, nil
	}
	storeTime := s.storeTimes()
	for id := range topic.ReadQueueNums {
		span := body.QueueTimeSpan{MessageQueue: s.messageQueue(topic.TopicName, id)}
		if q := s.Store.Queues.Get(name, id); q != nil {
			committed, _ := s.Store.State.Offset(group, name, id)
			low, _ := s.Store.MinOffset(q)
			span.MinTimeStamp, span.MaxTimeStamp = storeTime(q, low), storeTime(q, q.Max()-1)
			span.ConsumeTimeStamp = span.MinTimeStamp
			if committed > 0 {
				span.ConsumeTimeStamp = storeTime(q, committed-1)
			}
			if next := max(committed, low); next < q.Max() {
				if at := storeTime(q, next); at > 0 {
					span.DelayTime = max(s.Clock.NowMs()-at, 0)
				}
			}
		}
		spans = append(spans, span)
	}
	return spans, nil
}

// CorrectionOffsets returns, per queue, the lowest offset of all groups but the excluded ones. The
// value is math.MaxInt64 where compareGroup is further behind than that.
func (s *Service) CorrectionOffsets(topic, compareGroup string, excluded []string) map[int32]int64 {
	lowest, compared := map[int32]int64{}, map[int32]int64{}
	for _, o := range s.Store.State.OffsetsOfTopic(topic) {
		if o.Group == compareGroup {
			compared[o.QueueID] = o.Offset
		}
		low, _ := s.Store.MinOffset(s.Store.Queues.Get(topic, o.QueueID))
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
