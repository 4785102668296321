package lite

import (
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/queue"
)

// ageCandidates is the number of lite topics in which the oldest unconsumed message is looked for.
const ageCandidates = 8

// Progress implements kind.Service.Progress. A lite group has no offsets in the queues of its parent,
// so one position replaces them. Its differences are the sums over the group's lite topics.
func (s *Service) Progress(group, topic string, rows []kind.Position) []kind.Position {
	if parent, name, ok := rocketmq.SplitLiteQueue(topic); ok && len(rows) > 0 {
		p := s.Table.Progress(lmq.GroupKey{Parent: parent}, name)
		p.Min = rows[0].Min // The table knows the copies only for a lite group.
		rows[0].Min = s.visible(parent, s.horizonOf(parent), p).Min
		return rows
	}
	lite := meta.LiteGroupOf(s.Meta.Group(group))
	if lite.Parent != topic {
		return rows
	}
	if _, err := s.parent(topic); err != nil { // The group can only pull such a topic.
		return rows
	}
	who := consumerOf(group, lite, "")
	var end, lag, inFlight int64
	s.eachBehind(who, func(p lmq.Progress) {
		lag += p.Lag()
		inFlight += p.InFlight
	})
	for _, p := range rows {
		end += p.End
	}
	end = max(end, lag)
	return []kind.Position{{
		QueueID: -1, End: end, Committed: end - lag, Pulled: end - lag + inFlight, Started: true,
		StoredMs: func(*queue.Queue, int64) int64 {
			if oldest := s.backlog(who, ageCandidates).Oldest; len(oldest) > 0 {
				return oldest[0].EarliestUnconsumedTimestamp
			}
			return 0
		},
	}}
}

// Owes implements kind.Service.Owes. The lite topics that no lite group has begun are in no lag of
// theirs, even if an ordinary group has consumed the parent.
func (s *Service) Owes(c kind.Census) error {
	for topic := range c.Consumers {
		if len(s.Meta.BoundGroups(topic)) > 0 {
			c.Add(adminext.Debt{Kind: adminext.DebtUnread, Topic: topic}, s.unclaimed(topic))
		}
	}
	return nil
}

// Locate returns the state of a message in a lite group. The message has the offset at in the named
// lite topic, and its record ends at logEnd.
func (s *Service) Locate(group string, lite meta.LiteGroup, name string, at, logEnd int64) adminext.GroupState {
	d := s.Table.Locate(lmq.GroupKey{Group: group, Parent: lite.Parent}, lite.Pattern, name, at)
	switch {
	case d.Created >= logEnd || at >= d.End:
		// The lite topic has expired, and the offsets of its readers with it.
		return adminext.GroupState{State: adminext.Unknown, Reason: adminext.LiteExpired}
	case d.Leased:
		return adminext.GroupState{State: adminext.InFlight, UntilMs: d.UntilMs, Retries: d.Redeliveries}
	case at < d.Offset:
		return adminext.GroupState{State: adminext.Consumed}
	case !d.Reads:
		return adminext.GroupState{State: adminext.Stored, Reason: adminext.Unsubscribed}
	}
	return adminext.GroupState{State: adminext.Stored}
}
