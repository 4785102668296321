package unread

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// A consumer group has one queue for the retries of all its topics, and one for their dead letters. A topic must
// not be refused for those of another, nor for those of a group whose retry topic has the name of its POP retry
// topic. Only its record tells where a message is from, so a sample is read.

const sampleSize = 32

// sample counts evenly spaced messages of a range by their topics.
type sample struct {
	from, to int64
	counts   map[string]int64
}

// origins returns how many of sampleSize parts of a backlog belong to each topic.
func (s *Service) origins(m *measured, isCrowded bool) map[string]int64 {
	from := m.owedFrom()
	isShared := rocketmq.IsGroupTopic(m.Topic) && m.Topic != receipt.RetryV2.Topic(m.group, m.owner)
	if !isCrowded || !isShared || from == m.end {
		return map[string]int64{m.owner: sampleSize}
	}
	last := &m.charge.sample
	if moved := max(from-last.from, last.from-from) + m.end - last.to; moved*sampleSize < m.end-from && last.to > 0 {
		return last.counts
	}
	*last = sample{from, m.end, map[string]int64{}}
	var v message.View
	var buf []byte
	for i := range int64(sampleSize) {
		var err error
		topic := m.owner
		if buf, err = s.Copies.ReadUnread(m.Queue, from+(m.end-from)*i/sampleSize, buf[:0], &v); err == nil {
			topic = s.originOf(m, &v)
		}
		last.counts[topic]++
	}
	return last.counts
}

// originOf returns the topic to which a retry or a dead letter of a backlog is charged. That is none if the topic
// keeps nothing for the message's group.
func (s *Service) originOf(m *measured, v *message.View) string {
	owner := rocketmq.OwnerOf(m.Topic, v.Properties(), m.group)
	topic := cmp.Or(owner.Origin, m.owner)
	keepers := keepersIn(s.Tables, topic, grace.Keeping(s.Meta.Topic(topic)))
	isOfKeeper := func(group string) bool { return owner.IsRetryFor(group, s.Meta.Group(owner.Group) != nil) }
	if !slices.ContainsFunc(keepers, isOfKeeper) {
		return ""
	}
	return topic
}
