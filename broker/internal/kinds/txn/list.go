package txn

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

// List returns the oldest open transactions of a topic. An empty topic means all topics.
func (s *Service) List(topic string) *adminext.PendingList {
	list := &adminext.PendingList{}
	t := s.deps.Table
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, x := range t.open {
		if topic != "" && x.topic != topic {
			continue
		}
		list.Total++
		i, _ := slices.BinarySearchFunc(list.Messages, x, func(p adminext.Pending, x *transaction) int {
			return cmp.Or(cmp.Compare(p.TimeMs, x.sinceMs), cmp.Compare(p.Position, x.at))
		})
		if i < adminext.MaxPending {
			kept := list.Messages[:min(len(list.Messages), adminext.MaxPending-1)]
			list.Messages = slices.Insert(kept, i, adminext.Pending{
				Topic: x.topic, ID: x.key, Position: x.at, TimeMs: x.sinceMs, ProducerGroup: x.group, Checks: x.checks,
			})
		}
	}
	return list
}

// Lookup reports whether the record at a log offset is the newest copy of a transaction that can still
// be committed, and returns the number of its checks.
func (s *Service) Lookup(offset int64) (checks int64, unfinished bool) {
	x, ok := s.deps.Table.find(offset)
	return x.checks, ok && x.at == offset && !x.alreadyCommitted
}

// Count implements kind.Service.Count.
func (s *Service) Count(topic string) usage.Waiting {
	return usage.Waiting{Transactions: s.List(topic).Total}
}
