package metrics

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

// collectUnreadable reports a topic by itself unless a consumer group stands for it. One that was thrown away
// cannot, because it raises no alert although nobody has declined it.
func collectUnreadable(s *scrape) {
	reported := map[string]bool{}
	for _, l := range s.lags() {
		if l.unreadable > 0 && !l.retry && !rocketmq.IsSystemGroup(l.group) {
			s.add(float64(l.unreadable), l.group, l.topic)
			isThrownAway := func(g judgedGroup) bool { return g.name == l.group && g.Exempt == verdict.ThrownAway }
			reported[l.topic] = reported[l.topic] || !slices.ContainsFunc(s.declining(), isThrownAway)
		}
	}
	for _, topic := range s.topics() {
		if queues := s.unlistedQueues(topic); len(queues) > 0 && !reported[topic.TopicName] {
			s.addCount(s.readByNobody(topic, queues), "", topic.TopicName)
		}
	}
}

func collectNeededQueues(s *scrape) {
	for _, topic := range s.topics() {
		var needed int32
		for _, q := range s.unlistedQueues(topic) {
			needed = max(needed, q.ID+1, topic.WriteQueueNums)
		}
		s.addCount(int64(needed), topic.TopicName)
	}
}

// unlistedQueues returns the queues beyond the read queues that have messages. It leaves out the topics that
// consumers do not read by their route.
func (s *scrape) unlistedQueues(topic *body.TopicConfig) (list []*queue.Queue) {
	name := topic.TopicName
	queues := s.Backlog.Inspect.Queues.Topic(name)
	if queues == nil || s.isSystem(name, "") == "true" || rocketmq.IsGroupTopic(name) ||
		s.Meta.QueueMapping(name) != nil || topic.Attributes[meta.MessageTypeAttribute] == "LITE" {
		return nil
	}
	for _, q := range queues.Queues() {
		if q.ID >= topic.ReadQueueNums && s.minOffset(q) < q.Max() {
			list = append(list, q)
		}
	}
	return list
}

func (s *scrape) minOffset(q *queue.Queue) int64 {
	low, _ := s.Backlog.Inspect.Store.MinOffset(q) // After an error, it is the start of the part that is known.
	return low
}

// readByNobody counts the messages of some queues that lie beyond the positions of all consumer groups. The
// members of a broadcast keep their own, and are taken to have finished a queue that gets no more messages.
func (s *scrape) readByNobody(topic *body.TopicConfig, queues []*queue.Queue) (count int64) {
	groups := append(s.Backlog.Inspect.GroupsOfTopic(topic.TopicName), s.Tables.Readers(topic.TopicName)...)
	slices.Sort(groups)
	groups = slices.Compact(groups)
	isBroadcast := slices.ContainsFunc(groups, s.Sessions.Broadcasts)
	furthest := map[int32]int64{}
	for _, group := range slices.DeleteFunc(groups, rocketmq.IsSystemGroup) {
		for _, p := range s.Backlog.Inspect.Positions(group, topic.TopicName) {
			furthest[p.QueueID] = max(furthest[p.QueueID], p.Committed, p.Pulled, p.Popped)
		}
	}
	for _, q := range queues {
		if !isBroadcast || q.ID < topic.WriteQueueNums {
			count += max(q.Max()-max(s.minOffset(q), furthest[q.ID]), 0)
		}
	}
	return count
}
