package static

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/queuemap"
	"github.com/castor-mq/castor/remoting/body"
)

// Mapping is what one group knows about a static topic.
type Mapping = body.TopicQueueMappingDetail

// Item is one stretch of a logical queue, which lies in one physical queue.
type Item = body.LogicQueueMappingItem

// validate checks that a mapping is valid, and fits this broker and its topic.
func validate(m *Mapping, topic *body.TopicConfig, brokerName string) error {
	switch {
	case m.Topic != topic.TopicName:
		return fmt.Errorf("refused: the queue mapping is that of topic %.200q, not of %s", m.Topic, topic.TopicName)
	case m.BrokerName != brokerName:
		return fmt.Errorf("refused: the queue mapping is that of broker %.200q, not of %s", m.BrokerName, brokerName)
	case max(topic.ReadQueueNums, topic.WriteQueueNums) > rocketmq.MaxStaticQueues:
		return fmt.Errorf("a static topic has at most %d physical queues on a broker group", rocketmq.MaxStaticQueues)
	}
	for id, items := range m.HostedQueues {
		for _, item := range items {
			if item.BrokerName == brokerName && item.QueueID >= min(topic.ReadQueueNums, topic.WriteQueueNums) {
				return fmt.Errorf("queue %d lies in the physical queue %d, which the topic lacks", id, item.QueueID)
			}
		}
	}
	return queuemap.Check(m)
}

// merge returns the mapping that results from an update. old may be nil. Queues that the update
// omits keep their items. Java: TopicQueueMappingManager.updateTopicQueueMapping.
func merge(old, update *Mapping, force bool) (*Mapping, error) {
	merged := *update
	merged.CurrIDMap = map[int32]int32{}
	merged.HostedQueues = map[int32][]Item{}
	if old != nil {
		if !force {
			if err := checkSuccessor(old, update); err != nil {
				return nil, err
			}
		}
		maps.Copy(merged.HostedQueues, old.HostedQueues)
	}
	maps.Copy(merged.HostedQueues, update.HostedQueues)
	return &merged, nil
}

// checkSuccessor refuses an update that contradicts the stored mapping. Scripts match Java's texts.
func checkSuccessor(old, update *Mapping) error {
	switch {
	case update.Epoch < old.Epoch:
		//lint:ignore ST1005 The text is that of Apache RocketMQ.
		return fmt.Errorf("Can't accept data with small epoch %d < %d", update.Epoch, old.Epoch) //nolint:staticcheck
	case update.Scope != old.Scope:
		//lint:ignore ST1005 The text is that of Apache RocketMQ.
		return fmt.Errorf("Can't accept data with unmatched scope %.200s != %s", //nolint:staticcheck
			update.Scope, old.Scope)
	}
	for id, before := range old.HostedQueues {
		after := update.HostedQueues[id]
		if len(after) == 0 {
			if update.Epoch == old.Epoch {
				//lint:ignore ST1005 The text is that of Apache RocketMQ.
				return fmt.Errorf("Cannot accept equal epoch with null data for queue %d: "+ //nolint:staticcheck
					"a static topic's mapping needs a higher epoch to drop a queue", id)
			}
			continue
		}
		for _, was := range before {
			i := slices.IndexFunc(after, func(item Item) bool { return item.Gen == was.Gen })
			if i < 0 {
				continue
			}
			changesDecidedOffset := was.LogicOffset >= 0 && was.LogicOffset != after[i].LogicOffset
			if !samePlace(was, after[i]) || changesDecidedOffset {
				return fmt.Errorf("the existing mapping item of gen %d in queue %d cannot change", was.Gen, id)
			}
		}
		if update.Epoch == old.Epoch && !samePlace(last(before), last(after)) {
			//lint:ignore ST1005 The text is that of Apache RocketMQ.
			return fmt.Errorf("The new leader is different but epoch equal, in queue %d", id) //nolint:staticcheck
		}
		// Java accepts this. The group would store again behind an item that may have messages.
		if last(after).Gen < last(before).Gen {
			return fmt.Errorf("another remapping has meanwhile moved queue %d to %s", id, last(before).BrokerName)
		}
	}
	return nil
}

func samePlace(a, b Item) bool {
	return a.Gen == b.Gen && a.BrokerName == b.BrokerName && a.QueueID == b.QueueID && a.StartOffset == b.StartOffset
}

func last(items []Item) Item { return items[len(items)-1] }
