package meta

import (
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// checkKeepUnread refuses keep.unread for a topic whose messages the broker would not keep.
func (c *Catalog) checkKeepUnread(t *body.TopicConfig) error {
	if !schema.KeepsUnread(t.Attributes) {
		return nil
	}
	var reason any
	switch name := t.TopicName; {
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
		err := c.deps.RequireLevel(format.Level6)
		if err == nil {
			return nil
		}
		reason = err
	}
	return code.New(code.SystemError, "%s cannot have %s: %v", t.TopicName, schema.KeepUnread, reason)
}
