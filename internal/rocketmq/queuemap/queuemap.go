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

func checkItems(items []body.LogicQueueMappingItem) error {
	if len(items) == 0 {
		return errors.New("the list of items is empty")
	}
	for i, item := range items {
		isLastOfSeveral := i > 0 && i == len(items)-1
		switch {
		case item.StartOffset < 0 || item.Gen < 0 || item.LogicOffset < -1 ||
			item.QueueID < 0 || item.QueueID >= rocketmq.MaxStaticQueues:
			return fmt.Errorf("mapping item %d has a number out of range (offset, gen or queue id)", i)
		case item.BrokerName == "":
			return fmt.Errorf("mapping item %d names no broker", i)
		case item.LogicOffset < 0 && !isLastOfSeveral:
			return errors.New("only the last of several mapping items may have a negative logic offset")
		case item.EndOffset != -1 && item.EndOffset < item.StartOffset:
			return fmt.Errorf("mapping item %d ends before it starts", i)
		case i == 0:
		case item.Gen <= items[i-1].Gen:
			return errors.New("the gen does not increase monotonically")
		case item.LogicOffset >= 0 &&
			item.LogicOffset-items[i-1].LogicOffset < max(1, items[i-1].EndOffset-items[i-1].StartOffset):
			return errors.New("the logic offset does not increase monotonically from one mapping item to the next")
		}
	}
	return nil
}
