package rocketmq

import "github.com/castor-mq/castor/message/filter"

// QueueOfGroup returns the index of a message group's queue. It computes Guava's consistentHash of
// the Java hash code, as Apache's proxy does, so a migration moves no group.
func QueueOfGroup(group string, queues int32) int32 {
	state := uint64(filter.HashCode(group))
	for index := int32(0); ; {
		state = state*2862933555777941757 + 1
		next := float64(index+1) / (float64(int32(state>>33)+1) / (1 << 31))
		if next < 0 || next >= float64(queues) {
			return index
		}
		index = int32(next)
	}
}
