// Package queuemap decides which mappings of a static topic are valid, for brokers, stores and tools.
package queuemap

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// Check refuses a mapping with which a broker could not translate offsets.
// Java: TopicQueueMappingUtils.checkLogicQueueMappingItemOffset.
func Check(m *body.TopicQueueMappingDetail) error {
	switch {
	case m.BrokerName == "":
		return errors.New("the queue mapping names no broker")
	case m.Scope == "":
		return errors.New("the queue mapping has no scope")
	case m.TotalQueues < 1 || m.TotalQueues > rocketmq.MaxStaticQueues:
		return fmt.Errorf("a static topic has 1 to %d queues, not %d", rocketmq.MaxStaticQueues, m.TotalQueues)
	}
	used := map[int32]int32{} // The logical queue of each physical queue of the mapping's group.
	for _, id := range slices.Sorted(maps.Keys(m.HostedQueues)) {
		if id < 0 || id >= m.TotalQueues {
			return fmt.Errorf("queue %d is not among the topic's %d queues", id, m.TotalQueues)
		}
		if err := checkItems(m.HostedQueues[id]); err != nil {
			return fmt.Errorf("the static topic has an invalid mapping of logical queue %d: %w", id, err)
		}
		for _, item := range m.HostedQueues[id] {
			if item.BrokerName != m.BrokerName {
				continue
			}
			if other, taken := used[item.QueueID]; taken {
				return fmt.Errorf("the queues %d and %d share the physical queue %d", other, id, item.QueueID)
			}
			used[item.QueueID] = id
		}
	}
	return nil
}

// unknownOffset stands for the LogicOffset or the EndOffset of an item that has none yet.
const unknownOffset = -1

// checkItems checks the history of one logical queue. Each item is a physical queue that it has
// used, the oldest first. The newest has no logical offset while a remapping is under way.
func checkItems(items []body.LogicQueueMappingItem) error {
	if len(items) == 0 {
		return errors.New("the list of items is empty")
	}
	for i, item := range items {
		isLastOfSeveral := i > 0 && i == len(items)-1
		switch {
		case item.StartOffset < 0 || item.Gen < 0 || item.LogicOffset < unknownOffset ||
			item.QueueID < 0 || item.QueueID >= rocketmq.MaxStaticQueues:
			return fmt.Errorf("mapping item %d has a number out of range (offset, gen or queue id)", i)
		case item.BrokerName == "":
			return fmt.Errorf("mapping item %d names no broker", i)
		case item.LogicOffset < 0 && !isLastOfSeveral:
			return errors.New("only the last of several mapping items may have a negative logic offset")
		case item.EndOffset != unknownOffset && item.EndOffset < item.StartOffset:
			return fmt.Errorf("mapping item %d ends before it starts", i)
		case i == 0:
		case item.Gen <= items[i-1].Gen:
			return errors.New("the gen does not increase monotonically")
		case item.LogicOffset >= 0 && item.LogicOffset-items[i-1].LogicOffset < leastSpan(items[i-1]):
			return errors.New("the logic offset does not increase monotonically from one mapping item to the next")
		}
	}
	return nil
}

// leastSpan returns how many logical offsets an item takes at least: one for each of its messages,
// and one if it is empty or its end is unknown. Otherwise two items could claim the same offset.
func leastSpan(item body.LogicQueueMappingItem) int64 {
	return max(1, item.EndOffset-item.StartOffset)
}
