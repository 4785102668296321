package pop

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// isFull reports whether a queue waits at its limit. A key that moves takes the queue just below the
// limit with each acknowledgement, until the next pop. That must not change what the tools say.
func isFull(p lease.Progress) bool {
	const slack = lease.MaxWaiting / 100
	return p.Waiting > lease.MaxWaiting-slack
}

// AddKeys adds to a group's report the keys of one queue that have been stuck for adminext.StuckMs,
// and the longest key if the queue waits at its limit. If a key is stuck, others is the first open
// offset that waits for no stuck key. It may block on the disk. Only a master can name keys.
func (s *Service) AddKeys(b *adminext.Backlog, queue brokerapi.GroupQueue) (others int64, hasStuck bool) {
	k := lease.Key(queue)
	var longest lease.Head
	s.State.mu.Lock()
	stuck, others := s.State.table.StuckSince(k, s.Clock.NowMs()-adminext.StuckMs)
	full := isFull(s.State.table.Progress(k))
	if full {
		longest = s.State.table.Longest(k)
	}
	s.State.mu.Unlock()
	if full {
		b.FullQueues++
		b.LongestKeys = s.appendKey(b.LongestKeys, longest)
	}
	b.StuckKeyCount += len(stuck)
	for _, head := range stuck {
		b.BehindStuckKeys += int64(head.Waiting)
		b.StuckKeys = s.appendKey(b.StuckKeys, head)
	}
	return others, len(stuck) > 0
}

// appendKey names the key of a head, unless the list is long enough.
func (s *Service) appendKey(list []adminext.StuckKey, head lease.Head) []adminext.StuckKey {
	if len(list) >= adminext.MaxStuckKeys {
		return list
	}
	return append(list, adminext.StuckKey{
		Topic: head.Topic, QueueID: head.QueueID, Offset: head.Offset, Key: s.shardingKey(head.Lease),
		Waiting: head.Waiting, Retries: head.Redeliveries, SinceMs: head.FirstPopTime,
	})
}

// shardingKey returns "" if the message has none or cannot be read.
func (s *Service) shardingKey(l lease.Lease) string {
	var v message.View
	if m := s.State.master.Load(); m == nil || m.readLeased(l, &v) != nil {
		return ""
	}
	return string(v.Properties().Lookup(message.PropShardingKey))
}
