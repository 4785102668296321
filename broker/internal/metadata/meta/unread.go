package meta

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// checkKeepUnread refuses keep.unread for a topic whose messages the broker would not keep.
func (c *Catalog) checkKeepUnread(t *body.TopicConfig) error {
	attribute := schema.KeepUnread
	if t.Attributes[schema.KeepFor] != "" {
		attribute = schema.KeepFor
	} else if !schema.KeepsUnread(t.Attributes) {
		return nil
	}
	var reason any
	switch name := t.TopicName; {
	case !schema.KeepsUnread(t.Attributes):
		reason = "it has " + schema.KeepUnread + "=false; remove one of the two"
	case rocketmq.IsGroupTopic(name):
		reason = "retries and dead letters are kept with the topic of their messages"
	case c.IsSystemTopic(name) || rocketmq.TopicIs(name, rocketmq.System):
		reason = "it is a system topic"
	case rocketmq.IsCompacted(t.Attributes):
		reason = "it is compacted"
	case rocketmq.IsBatchCQ(t.Attributes):
		reason = "its queue.type is BatchCQ"
	case t.Attributes[MessageTypeAttribute] == "LITE" || rocketmq.IsLMQ(name):
		reason = "lite topics and LMQs expire by their own rules"
	case c.QueueMapping(name) != nil:
		reason = "it is static"
	default:
		return nil
	}
	return code.New(code.SystemError, "%s cannot have %s: %v", t.TopicName, attribute, reason)
}

// StaysWhileOwed reports whether a lack of space spares the messages of a topic that a consumer group is owed,
// and whether those must then stay in place because its consumers read no copies.
func (c *Catalog) StaysWhileOwed(topic string) (stays, inPlace bool) {
	if rocketmq.IsLMQ(topic) {
		return c.IsImplied(topic), false
	}
	t := c.Topic(topic)
	if t == nil || c.IsSystemTopic(topic) {
		return false, false
	}
	return !rocketmq.IsCompacted(t.Attributes), rocketmq.IsBatchCQ(t.Attributes) || c.QueueMapping(topic) != nil
}

// topicPut returns the changes that store a topic whose attributes may be new.
func (c *Catalog) topicPut(t *body.TopicConfig) (changes []state.Change) {
	if old := c.Topic(t.TopicName); old != nil && c.deps.Unread != nil {
		changes = c.deps.Unread.BeforeUpdate(old, t)
	}
	return append(changes, state.TopicPut(t))
}

// groupPut is topicPut for a consumer group. Nothing is kept for one that broadcasts.
func (c *Catalog) groupPut(g *body.SubscriptionGroupConfig) (changes []state.Change) {
	old := c.Group(g.GroupName)
	begins := old != nil && !schema.Broadcasts(old.Attributes) && schema.Broadcasts(g.Attributes)
	if begins && c.deps.Unread != nil {
		changes = c.deps.Unread.BeforeRemoval(TopicsOf(c.deps.Tables.RowsOfGroup(g.GroupName)))
	}
	return append(changes, state.GroupPut(g))
}

// TopicsOf returns the topics that rows of the state name.
func TopicsOf(rows []state.Change) map[string]bool {
	topics := map[string]bool{}
	for _, row := range rows {
		topics[row.Topic] = true
	}
	return topics
}

// WhileTopicsStay calls f while no topic can be changed, deleted or restored.
func (c *Catalog) WhileTopicsStay(f func() error) error {
	defer c.claims.TakeAll()()
	return f()
}
