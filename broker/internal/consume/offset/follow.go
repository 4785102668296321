package offset

import (
	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// This file gives pulls and commits to the position of a queue that a reset, a deletion or a loss has moved.
// All others take a short way, without a step.

// Redirect returns where a pull must go on if that is not its own offset. commit is the offset that the pull
// commits, or position.None.
//
// Only the master redirects, because no other replica can end a reset. If the offset may be outdated, the others
// return brokerapi.ErrNotMaster. Without a reset or a doubt, Redirect does not allocate.
func (s *Service) Redirect(k Key, from brokerapi.Session, offset, commit int64) (target int64, moved bool, _ error) {
	isInDoubt := s.MayBeOutdated(k)
	if !isInDoubt && !s.ResetPending(k) {
		return 0, false, nil
	}
	term := s.Journal.Active()
	if term == nil && isInDoubt {
		return 0, false, brokerapi.ErrNotMaster
	} else if term == nil {
		return 0, false, nil
	}
	isBroadcast := s.Members != nil && s.Members.Broadcasts(k.Group)
	pull := position.Pull{
		From: s.puller(k.Group, from), Offset: offset, Commit: commit, Now: s.Clock.Now(),
		MayNotReturn:    isBroadcast || s.Meta.QueueMapping(k.Topic) != nil,
		AwaitsLostHosts: s.awaitsLostHosts(),
	}
	last := s.lastReset(k)
	effects := s.stepAndEndReset(k, func(m *position.Machine) position.Effects { return m.Pull(pull, last) })
	s.carryOut(term, k, &effects)
	return effects.Redirect.Offset, effects.Redirect.IsSet, nil
}

// carryOut writes the effects of a pull or a commit. No request waits for them. If one is lost, the group repeats
// messages.
func (s *Service) carryOut(term *journal.Term, k Key, effects *position.Effects) {
	if effects.SentBack.From > 0 && s.Store.Level() >= format.Level8 {
		if put, differs := sentBackNotes.Update(s.Tables, k, effects.SentBack); differs {
			_ = term.Propose(nil, put) // It precedes the end of the doubt in the log.
		}
	}
	if effects.EndDoubt {
		s.endDoubt(term, k)
	} else if !effects.Doubt.IsZero() {
		_ = term.Propose(nil, formerRanges.Put(k, note.Range(effects.Doubt)))
	}
	if effects.Offset.IsSet {
		s.CommitAsync(k, effects.Offset.Offset)
	}
}

// EndReset ends a pending reset for a group that pops.
func (s *Service) EndReset(k Key) {
	if s.ResetPending(k) {
		s.stepAndEndReset(k, (*position.Machine).Pop)
	}
}

// stepAndEndReset is step for an input that may have the effect EndReset. That record is appended under the lock of
// the step, and not while a reset of its group is being written, because it would otherwise end a newer reset.
func (s *Service) stepAndEndReset(k Key, input func(*position.Machine) position.Effects) position.Effects {
	m := s.loadOffsets(k)
	term := s.Journal.Accepting()
	defer s.Journal.Flush()
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	effects := s.stepLocked(k, &m, input)
	if !effects.EndReset || term == nil || s.moving[k.Group] > 0 {
		return effects // The consumer's next read repeats the effect.
	}
	own := k.Clone()
	ended := journal.WaiterFunc(func(err error) {
		s.updateMemory(own, func(m *position.Memory) { m.ResetHasEnded(err == nil) })
		if q := s.Queues.Get(own.Topic, own.QueueID); q != nil && s.Wake != nil {
			s.Wake(q)
		}
	})
	record := state.Append(nil, state.ResetTake(own.Group, own.Topic, own.QueueID))
	if err := term.AppendBody(record, ended); err != nil {
		s.Log.Warn("cannot record that a consumer has followed an offset reset; retrying at its next read",
			zap.Error(err))
		return effects
	}
	m.Memory.ResetIsEnding()
	s.rememberLocked(k, m.Memory)
	return effects
}

// ResetPending reports whether a queue has a reset that no consumer has followed yet.
func (s *Service) ResetPending(k Key) bool {
	if _, pending := s.Tables.Reset(k.Group, k.Topic, k.QueueID); !pending {
		return false
	}
	var m position.Machine
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	s.loadMovesLocked(k, &m)
	return m.IsResetPending()
}

// ResetIgnored reports whether the consumer of a queue has lately gone on elsewhere, although it was told of a reset.
func (s *Service) ResetIgnored(k Key) bool {
	m := s.memoryOf(k)
	return m.WasResetIgnored(s.Clock.Now())
}

// mayBeOld reports whether a commit needs a step although no reset is pending. It does not allocate.
func (s *Service) mayBeOld(k Key, offset int64) bool {
	stored, _ := s.Stored(k)
	if offset == stored { // Idle consumers repeat their commits, and every reading explains those.
		return false
	}
	if r := s.readingOf(k); r.Explains(stored, offset) {
		return false
	}
	m := s.memoryOf(k)
	return m.HasSentBack() || s.isFenced(k)
}

// isFenced reports whether a reset, or a consumer that was sent back, can make a queue ignore commits. Such a queue
// has a reserve in the table of readings. If even that is used up, a fenced member's commits count only when it
// pulls from the same offset, so the group repeats messages and skips none.
func (s *Service) isFenced(k Key) bool {
	return sentBackNotes.Has(s.Tables, k) || resetNotes.Has(s.Tables, Key{Group: k.Group, Topic: k.Topic})
}

// ignoresCommit gives a commit to the master's position of its queue, and reports whether it must not be stored.
func (s *Service) ignoresCommit(k Key, c position.Commit) bool {
	term := s.Journal.Active()
	if term == nil {
		return false
	}
	c.Now = s.Clock.Now()
	last := s.lastReset(k)
	effects := s.step(k, func(m *position.Machine) position.Effects { return m.Commit(c, last) })
	if effects.Remind {
		s.remind(k, c.From)
	}
	s.carryOut(term, k, &effects)
	return effects.Ignore
}

// remind sends a push consumer the pending resets of all queues of a topic in which it is stuck.
func (s *Service) remind(k Key, to position.Sender) {
	session, _ := to.Conn.(brokerapi.Session)
	targets := s.takeReminders(k, to)
	if session != nil && len(targets) > 0 && s.Members.Pushes(k.Group) && s.Meta.QueueMapping(k.Topic) == nil {
		s.Members.SendReset(session, &header.ResetOffsetRequest{Group: k.Group, Topic: k.Topic, IsForce: true}, targets)
	}
}

func (s *Service) takeReminders(k Key, to position.Sender) map[int32]int64 {
	targets := map[int32]int64{}
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	for other, m := range s.memories {
		if other.Group != k.Group || other.Topic != k.Topic {
			continue
		}
		if target := m.TakeReminder(to); target.IsSet {
			targets[other.QueueID] = target.Offset
			s.memories[other] = m
		}
	}
	return targets
}
