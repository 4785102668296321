package inspect

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// Castor's tools understand some rows that Apache's admin library, and the programs built on it, do
// not. The functions of this file adapt an answer to that library.

// GroupsForJava leaves out the names under which the offsets of broadcasting groups are stored.
func GroupsForJava(groups []string) []string {
	return slices.DeleteFunc(groups, func(name string) bool { return strings.HasSuffix(name, "@broadcast") })
}

// AdaptForJava changes a result of Progress.
func (s *Service) AdaptForJava(stats *body.ConsumeStats) {
	for q, row := range stats.OffsetTable {
		switch {
		case q.QueueID < 0:
			// The library pulls from the queue of a row, and takes the messages below its offset for
			// consumed. So a lite group gets a queue that exists, and the offset 0.
			delete(stats.OffsetTable, q)
			q.QueueID = 0
			stats.OffsetTable[q] = body.OffsetWrapper{
				BrokerOffset: row.BrokerOffset - row.ConsumerOffset, PullOffset: row.PullOffset - row.ConsumerOffset,
			}
		case s.isBeforeItem(q, row.ConsumerOffset):
			// The library takes the offset of a logical queue from its newest item that has one.
			row.ConsumerOffset = -1
			stats.OffsetTable[q] = row
		}
	}
}

// isBeforeItem reports whether an offset is at the start of an item of a static topic that follows
// another. The older items then say where the group is.
func (s *Service) isBeforeItem(q body.MessageQueue, offset int64) bool {
	mapping := s.Meta.QueueMapping(q.Topic)
	if mapping == nil {
		return false
	}
	for _, items := range mapping.HostedQueues {
		for i, item := range items {
			if item.BrokerName == q.BrokerName && item.QueueID == q.QueueID {
				return i > 0 && offset <= item.StartOffset
			}
		}
	}
	return false
}
