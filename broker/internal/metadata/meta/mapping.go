package meta

import (
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// QueueMapping returns the mapping of a static topic, or nil for any other name. It takes no lock.
func (c *Catalog) QueueMapping(topic string) *body.TopicQueueMappingDetail {
	detail, _ := c.deps.Tables.QueueMapping(topic)
	return detail
}

// UpdateStaticTopic creates or updates a topic together with its queue mapping. commit gets the
// topic's new configuration and the change that stores it. No other topic changes while it runs.
func (c *Catalog) UpdateStaticTopic(
	update body.TopicConfig, commit func(*journal.Term, *body.TopicConfig, state.Change) error,
) error {
	if err := c.checkTopic(&update); err != nil {
		return err
	}
	c.topicMu.Lock()
	term := c.deps.Journal.Active()
	old := c.Topic(update.TopicName)
	if old != nil && c.QueueMapping(update.TopicName) != nil {
		// Apache's tool does not send the order flag back, and a queue that was dropped from the mapping
		// may still be named by a timer.
		update.Order = update.Order || old.Order
		update.ReadQueueNums = max(update.ReadQueueNums, old.ReadQueueNums)
		update.WriteQueueNums = max(update.WriteQueueNums, old.WriteQueueNums)
	}
	t, err := c.mergeTopic(old, update)
	if err == nil {
		err = c.checkNotRestoring(update.TopicName)
	}
	if err == nil && rocketmq.IsCompacted(t.Attributes) {
		err = code.New(code.InvalidParameter, "%s cannot be both a compacted and a static topic", t.TopicName)
	} else if err == nil && schema.KeepsUnread(t.Attributes) {
		err = code.New(code.InvalidParameter, "%s cannot be static while it has %s", t.TopicName, schema.KeepUnread)
	} else if err == nil {
		err = commit(term, t, state.TopicPut(t))
	}
	if err == nil {
		err = c.describeStatic(term, t, old == nil)
	}
	c.topicMu.Unlock()
	if t != nil && c.Topic(t.TopicName) != nil {
		c.notifyTopicsChanged([]string{t.TopicName})
	}
	return err
}

// keepStaticQueues refuses an ordinary update that takes physical queues from a static topic, which would hide their
// messages. It may add some, as rocketmq-streams does. They stay empty, because sends name logical queues.
func (c *Catalog) keepStaticQueues(update *body.TopicConfig) error {
	old := c.Topic(update.TopicName)
	switch {
	case old == nil || c.QueueMapping(update.TopicName) == nil:
		return nil
	case update.ReadQueueNums < old.ReadQueueNums || update.WriteQueueNums < old.WriteQueueNums:
		return code.New(code.InvalidParameter, "%s is a static topic with %d read and %d write queues here; "+
			"fewer would make messages unreachable", old.TopicName, old.ReadQueueNums, old.WriteQueueNums)
	case max(update.ReadQueueNums, update.WriteQueueNums) > rocketmq.MaxStaticQueues:
		return code.New(code.InvalidParameter,
			"%s is a static topic, which has at most %d physical queues on a broker group",
			old.TopicName, rocketmq.MaxStaticQueues)
	}
	return nil
}
