package rpc

import (
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

// sumQueuesIfAsked applies adminext.PerTopicField to list and returns it.
func sumQueuesIfAsked(r *remoting.Request, list *body.ConsumeStatsList) *body.ConsumeStatsList {
	if _, ok := r.Ext(adminext.PerTopicField); !ok {
		return list
	}
	for _, groups := range list.ConsumeStatsList {
		for _, topics := range groups {
			for i := range topics {
				topics[i].OffsetTable = sumQueues(topics[i].OffsetTable)
			}
		}
	}
	return list
}

func sumQueues(rows map[body.MessageQueue]body.OffsetWrapper) map[body.MessageQueue]body.OffsetWrapper {
	sums := map[body.MessageQueue]body.OffsetWrapper{}
	for q, row := range rows {
		q.QueueID = -1
		sum := sums[q]
		sum.BrokerOffset += row.BrokerOffset
		sum.ConsumerOffset += min(row.ConsumerOffset, row.BrokerOffset)
		sum.PullOffset += row.PullOffset
		sums[q] = sum
	}
	return sums
}
