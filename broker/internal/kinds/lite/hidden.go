package lite

import (
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// horizon is the place in the log before which a parent hides all its messages. The zero value hides
// none. The table does not know it, because a longer retention moves it back.
type horizon struct{ phy, storedMs int64 }

// horizonOf may read the disk. If that fails, no message counts as hidden.
func (s *Service) horizonOf(parent string) horizon {
	h := horizon{s.Store.Dispatched(), s.Clock.NowMs()}
	hides := false
	var queues []*queue.Queue
	if topic := s.Queues.Topic(parent); topic != nil {
		queues = topic.Queues()
	}
	for _, q := range queues {
		expired, emptied := s.Tables.Hidden(parent, q.ID)
		hides = hides || max(expired, emptied) > q.Min() // Copies may precede the first unit, and be visible.
	}
	if !hides {
		return horizon{}
	}
	for _, q := range queues {
		if low, err := s.Store.MinOffset(q); err != nil {
			return horizon{}
		} else if low < q.Max() {
			first, _ := s.Store.Unit(q, low)
			h = horizon{min(h.phy, first.Phy), min(h.storedMs, s.Store.TimeAt(q, low))}
		}
	}
	return h
}

// visible returns p with the Min of the first message that is not hidden. It may read the disk.
func (s *Service) visible(parent string, h horizon, p lmq.Progress) lmq.Progress {
	if p.Created > h.phy {
		return p
	}
	q := s.Table.Reader(rocketmq.LiteQueue(parent, p.Name))
	if first, err := q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= h.phy, nil }); err == nil {
		p.Min = min(max(p.Min, first), p.End)
		p.InFlight = min(p.InFlight, p.Lag())
	}
	return p
}

// progressIn returns a group's progress in one lite topic. It may read the disk.
func (s *Service) progressIn(k lmq.GroupKey, name string) lmq.Progress {
	return s.visible(k.Parent, s.horizonOf(k.Parent), s.Table.Progress(k, name))
}

// eachVisible calls f for those lite topics of a scan that have lag without their hidden messages. It
// may read the disk. f must be quick, and must not call the table.
func (s *Service) eachVisible(parent string, scan func(func(lmq.Progress)), f func(lmq.Progress)) {
	h := s.horizonOf(parent)
	var undecided []lmq.Progress
	scan(func(p lmq.Progress) {
		if p.Created > h.phy {
			f(p)
		} else if p.LastMs >= h.storedMs {
			undecided = append(undecided, p)
		}
	})
	for _, p := range undecided {
		if p = s.visible(parent, h, p); p.Lag() > 0 {
			f(p)
		}
	}
}

// eachBehind is lmq.Table.EachBehind without the hidden messages.
func (s *Service) eachBehind(who lmq.Consumer, f func(lmq.Progress)) {
	s.eachVisible(who.Parent, func(f func(lmq.Progress)) { s.Table.EachBehind(who.GroupKey, who.Pattern, f) }, f)
}

// unclaimed counts the visible messages in the lite topics of a parent in which no group has an offset.
func (s *Service) unclaimed(parent string) (messages int64) {
	s.eachVisible(parent, func(f func(lmq.Progress)) { s.Table.EachUnclaimed(parent, f) },
		func(p lmq.Progress) { messages += p.Lag() })
	return messages
}
