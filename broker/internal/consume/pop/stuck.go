package pop

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// AddStuckKeys adds the keys of one queue that have been stuck for adminext.StuckMs to a group's report,
// and notes whether the queue waits at its limit. It may block on the disk. Only a master can name keys.
func (s *Service) AddStuckKeys(b *adminext.Backlog, queue brokerapi.GroupQueue) {
	k := lease.Key(queue)
	s.State.mu.Lock()
	stuck := s.State.table.StuckSince(k, s.Clock.NowMs()-adminext.StuckMs)
	waiting := s.State.table.Progress(k).Waiting
	s.State.mu.Unlock()
	if len(stuck) > 0 && waiting >= lease.MaxWaiting {
		b.FullQueues++
	}
	b.StuckKeyCount += len(stuck)
	for _, head := range stuck {
		b.BehindStuckKeys += int64(head.Waiting)
		if len(b.StuckKeys) < adminext.MaxStuckKeys {
			b.StuckKeys = append(b.StuckKeys, adminext.StuckKey{
				Topic: k.Topic, QueueID: k.QueueID, Offset: head.Offset, Key: s.shardingKey(head.Lease),
				Waiting: head.Waiting, Retries: head.Redeliveries, SinceMs: head.FirstPopTime,
			})
		}
	}
}

// shardingKey returns "" if the message has none or cannot be read.
func (s *Service) shardingKey(l lease.Lease) string {
	var v message.View
	if m := s.State.master.Load(); m == nil || m.readLeased(l, &v) != nil {
		return ""
	}
	return string(v.Properties().Lookup(message.PropShardingKey))
}
