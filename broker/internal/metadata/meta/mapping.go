package meta

import (
	"cmp"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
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
// topic's new configuration and the change that stores it. Nothing else changes the topic
// meanwhile.
func (c *Catalog) UpdateStaticTopic(
	update body.TopicConfig, commit func(*journal.Term, *body.TopicConfig, state.Change) error,
) error {
	if err := c.checkTopic(&update); err != nil {
		return err
	}
	term := c.deps.Journal.Active()
	var t *body.TopicConfig
	err := c.change(term, []Entry{{Name: update.TopicName}}, func(b *definition.Batch) (err error) {
		old := c.Topic(update.TopicName)
		if t, err = c.mergeStaticTopic(old, update); err != nil {
			return err
		}
		if err := commit(term, t, state.TopicPut(t)); err != nil {
			return err
		}
		var since int64
		if old == nil {
			since = b.Ms
		}
		b.Put(c.describeTopic(b, t, defining, since)) // The entries follow the record of the mapping.
		return b.Commit()
	})
	if t != nil && c.Topic(t.TopicName) != nil {
		c.notifyTopicsChanged([]string{t.TopicName})
	}
	return err
}

// mergeStaticTopic is mergeTopic for a topic that is to be static.
func (c *Catalog) mergeStaticTopic(old *body.TopicConfig, update body.TopicConfig) (*body.TopicConfig, error) {
	if old != nil && c.QueueMapping(update.TopicName) != nil {
		// Apache's tool does not send the order flag back, and a queue that was dropped from the mapping
		// may still be named by a timer.
		update.Order = update.Order || old.Order
		update.ReadQueueNums = max(update.ReadQueueNums, old.ReadQueueNums)
		update.WriteQueueNums = max(update.WriteQueueNums, old.WriteQueueNums)
	}
	t, err := c.mergeTopic(old, update)
	if err = cmp.Or(err, c.checkNotRestoring(update.TopicName)); err != nil {
		return nil, err
	}
	switch {
	case rocketmq.IsCompacted(t.Attributes):
		return nil, code.New(code.InvalidParameter, "%s cannot be both a compacted and a static topic", t.TopicName)
	case schema.KeepsUnread(t.Attributes):
		return nil, code.New(code.InvalidParameter,
			"%s cannot be static while it has %s", t.TopicName, schema.KeepUnread)
	}
	return t, nil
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
