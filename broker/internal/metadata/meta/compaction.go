package meta

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// checkCompaction refuses a compacted topic that the broker would not keep as such.
func (c *Catalog) checkCompaction(t *body.TopicConfig) error {
	if !rocketmq.IsCompacted(t.Attributes) {
		return nil
	}
	refuse := func(reason any) error {
		return code.New(code.SystemError, "%s cannot be a compacted topic: %v", t.TopicName, reason)
	}
	switch reserve := t.Attributes[ReserveAttribute]; {
	case c.IsSystemTopic(t.TopicName) || rocketmq.TopicIs(t.TopicName, rocketmq.System) ||
		rocketmq.IsGroupTopic(t.TopicName):
		return refuse("the broker writes messages without a key to it")
	case reserve != "" && reserve != "-1" && reserve != "0":
		return refuse("it has " + ReserveAttribute + ", but the last message of a key never expires")
	case t.Attributes[MessageTypeAttribute] == "PRIORITY" || t.Attributes[MessageTypeAttribute] == "LITE":
		return refuse("with that " + MessageTypeAttribute + ", a key would not stay in one queue")
	}
	if err := c.deps.AdmitCompaction(); err != nil {
		return refuse(err)
	}
	return c.checkQueuesStay(t)
}

// checkQueuesStay refuses a change of a compacted topic that would move its keys, or hide some. Each
// queue is compacted on its own, so a key that moves keeps its old value for good.
func (c *Catalog) checkQueuesStay(t *body.TopicConfig) error {
	old := c.Topic(t.TopicName)
	queues := c.deps.Queues.Topic(t.TopicName)
	if old == nil || queues == nil {
		return nil
	}
	if t.WriteQueueNums == old.WriteQueueNums && t.ReadQueueNums >= old.ReadQueueNums {
		return nil
	}
	if !slices.ContainsFunc(queues.Queues(), func(q *queue.Queue) bool { // The last message of a queue always stays.
		_, emptied := c.deps.Tables.Hidden(q.Topic, q.ID)
		return q.Max() > emptied
	}) {
		return nil
	}
	return code.New(code.InvalidParameter, "the compacted topic %s holds keys, which must stay in their queues; "+
		"keep its %d write and %d read queues, or empty it first", t.TopicName, old.WriteQueueNums, old.ReadQueueNums)
}

// CompactedTopics returns the names of the compacted topics.
func (c *Catalog) CompactedTopics() (names []string) {
	for _, t := range c.Topics() {
		if rocketmq.IsCompacted(t.Attributes) {
			names = append(names, t.TopicName)
		}
	}
	return names
}
