package offset

import (
	"math"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// This file tells the account which messages an offset passes although no consumer has received them.

// pullsCount reports whether a message that a group has pulled counts as received when the group leaves it behind.
// Push consumers have not consumed it unless they have committed it.
func (s *Service) pullsCount(k Key) bool {
	sub, _ := s.Tables.Subscription(k.Group, k.Topic)
	return !sub.Pushed
}

// RecordStart notes the offset at which a group without one begins to read a queue.
func (s *Service) RecordStart(k Key, offset int64) {
	s.writeAccount(func(e *account.Entry) {
		m := s.snapshot(k)
		addSkips(e, k, m.Start(offset, s.pullsCount(k)).Skips)
	})
}

// RecordExpired stores what a group has missed by its offsets, for a group that leaves them behind.
func (s *Service) RecordExpired(group string) {
	s.writeAccount(func(e *account.Entry) {
		for _, o := range s.Tables.OffsetsOfGroup(group) {
			k := Key{Group: group, Topic: o.Topic, QueueID: o.QueueID}
			m := s.snapshot(k)
			begin, end := m.Expired(math.MaxInt64, s.pullsCount(k))
			e.Pass(k, begin, end, adminext.Retention)
		}
	})
}

// writeAccount writes to the account on the master, and only logs a failure. It is for changes on
// which no commit depends.
func (s *Service) writeAccount(fill func(*account.Entry)) {
	if term := s.Journal.Accepting(); term != nil {
		if err := s.Account.Write(term, fill); err != nil {
			s.Log.Warn("cannot record which messages a consumer group has skipped or pulled; "+
				"admin tools may show a wrong state for these messages", zap.Error(err))
		}
	}
}

// Expired returns the range of messages that a group is owed, and that have left the queue before a
// consumer has received them, as far as they lie below an offset.
func (s *Service) Expired(k Key, below int64) (begin, end int64) {
	if low, _ := s.Bounds(k.Topic, k.QueueID); low == 0 {
		return 0, 0
	}
	m := s.snapshot(k)
	return m.Expired(below, true)
}

// progressOf returns how far a group has come in a queue.
func (s *Service) progressOf(k Key) position.Progress {
	p := position.Progress{From: position.None, PullsCount: s.pullsCount(k)}
	if committed, ok := s.Committed(k); ok {
		p.From = committed
		p.HasStarted = true
	} else if start, isOwed := s.startOf(k); isOwed {
		p.From = start
	} else if s.isNamed(k.Group, k.Topic) {
		p.From = s.OwedFrom(k)
	}
	if s.Leased != nil && !s.hasKeeper(k) {
		leased, cursor := s.Leased(k)
		p.Leased = leased
		p.From = max(p.From, cursor)
		p.HasStarted = p.HasStarted || cursor >= 0
	}
	return p
}

// accountForMove tells the account what a tool's move skips and what it delivers again. That also ends the leases
// of popped messages.
func (s *Service) accountForMove(e *account.Entry, k Key, effects *position.Effects) {
	if s.hasKeeper(k) {
		return
	}
	if effects.Rewind.IsSet {
		s.clearSaved(e, k)
		if _, end := s.Tables.Filtered(k.Group, k.Topic, k.QueueID); end > 0 { // A replay may have another filter.
			e.Add(state.FilteredPut(k.Group, k.Topic, k.QueueID, 0, 0))
		}
		e.Rewind(k, effects.Rewind.Offset)
	}
	addSkips(e, k, effects.Skips)
}

// leave accounts for a move to an offset that the caller or the consumers carry out.
func (s *Service) leave(e *account.Entry, k Key, to int64) {
	m := s.snapshot(k)
	effects := m.Leave(to, s.progressOf(k))
	s.accountForMove(e, k, &effects)
}

// RecordClientReset notes the targets of PlanClientReset, before the consumers are sent them.
func (s *Service) RecordClientReset(group, topic string, targets map[int32]int64) error {
	return s.Account.Write(s.Journal.Active(), func(e *account.Entry) {
		for id, offset := range targets {
			s.leave(e, Key{Group: group, Topic: topic, QueueID: id}, offset)
		}
	})
}
