package assignment

import (
	"slices"

	"github.com/castor-mq/castor/remoting/body"
)

// allocateShared returns the queues of a POP consumer: its own share and those of the next shared
// members. If that would cover the group, or shared is not positive, it pops from whole brokers.
func allocateShared(
	strategy, clientID string, sortedIDs []string, queues []body.MessageQueue, shared int,
) (share []body.MessageQueue) {
	if shared <= 0 || shared >= len(sortedIDs)-1 {
		for _, mq := range queues {
			mq.QueueID = -1
			share = append(share, mq)
		}
		return slices.Compact(share)
	}
	index, ok := slices.BinarySearch(sortedIDs, clientID)
	switch {
	case !ok || len(queues) == 0:
		return nil
	case len(sortedIDs) > len(queues):
		return []body.MessageQueue{queues[index%len(queues)]}
	}
	for i := range shared + 1 {
		share = append(share, allocate(strategy, sortedIDs[(index+i)%len(sortedIDs)], sortedIDs, queues)...)
	}
	return share
}
