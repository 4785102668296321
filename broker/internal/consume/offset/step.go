package offset

import (
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/store/state"
)

// This file drives position.Machine: it loads a machine from the state and from memory, and turns its effects
// into changes.

var formerRanges = note.Table[note.Range]{Subject: note.Former, Malformed: note.Range(position.AnyOffset)}

var sentBackNotes = note.Table[position.SentBack]{Subject: note.SentBack}

// step gives an input to the position of a queue, and keeps what that changes in memory.
func (s *Service) step(k Key, input func(*position.Machine) position.Effects) position.Effects {
	m := s.loadOffsets(k)
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	return s.stepLocked(k, &m, input)
}

// stepLocked is step for a machine from loadOffsets.
func (s *Service) stepLocked(
	k Key, m *position.Machine, input func(*position.Machine) position.Effects,
) position.Effects {
	s.loadMovesLocked(k, m)
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	before := s.readings.served(k)
	m.Reading = before
	effects := input(m)
	keepsDoubt := effects.Doubt.IsZero() && !effects.EndDoubt && !m.Memory.IsInPresentQueue()
	if effects.Offset.IsSet && keepsDoubt && !formerRanges.Has(s.Tables, k) {
		effects.Doubt = m.Doubt // An offset would end an inherited doubt.
	}
	if m.Reading != before {
		s.replaceReadingLocked(k, m.Reading)
	}
	s.rememberLocked(k, m.Memory)
	return effects
}

// snapshot returns the position of a queue for an input that changes nothing in memory.
func (s *Service) snapshot(k Key) position.Machine {
	m := s.loadOffsets(k)
	m.Reading = s.readingOf(k).Reading
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	s.loadMovesLocked(k, &m)
	return m
}

// loadOffsets returns a machine with the bounds of a queue and the group's offset in it.
func (s *Service) loadOffsets(k Key) (m position.Machine) {
	if q := s.Queues.Get(k.Topic, k.QueueID); q != nil {
		low, err := s.Store.MinOffset(q)
		m.Queue = position.Queue{Min: low, End: q.Max(), MinMayFall: err != nil}
	}
	m.Offset = position.None
	m.Doubt = s.inheritedDoubt(k)
	switch offset, ok := s.Stored(k); {
	case ok:
		m.Offset = offset
		m.Owed = offset
	case s.hasKeeper(k):
		m.Owed = position.Never
	default:
		m.Owed = s.owedFrom(k.Group, k.Topic)(k.QueueID)
	}
	return m
}

// loadMovesLocked adds the pending reset, the doubt and the master's memory of them. The memory ends after its
// row does, so both must be read under one lock.
func (s *Service) loadMovesLocked(k Key, m *position.Machine) {
	m.Target = position.None
	if target, pending := s.Tables.Reset(k.Group, k.Topic, k.QueueID); pending {
		m.Target = target
	}
	if doubt, isStored := formerRanges.Get(s.Tables, k); isStored {
		m.Doubt = position.Doubt(doubt)
	}
	m.SentBack, _ = sentBackNotes.Get(s.Tables, k)
	m.Memory = s.memories[k]
}

func (s *Service) memoryOf(k Key) position.Memory {
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	return s.memories[k]
}

func (s *Service) rememberLocked(k Key, m position.Memory) {
	if m.IsZero() {
		delete(s.memories, k)
	} else {
		s.memories[k.Clone()] = m
	}
}

// updateMemory changes what the master remembers of a position.
func (s *Service) updateMemory(k Key, update func(*position.Memory)) {
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	m := s.memories[k]
	update(&m)
	s.rememberLocked(k, m)
}

// rowsOf returns the changes of the replicated state among effects. EndReset is left to stepAndEndReset.
func (s *Service) rowsOf(k Key, effects *position.Effects) (rows []state.Change) {
	if effects.Target.IsSet && !s.hasKeeper(k) {
		rows = append(rows, state.ResetPut(k.Group, k.Topic, k.QueueID, effects.Target.Offset))
	}
	if effects.EndDoubt {
		rows = append(rows, formerRanges.Clear(k))
	} else if !effects.Doubt.IsZero() {
		rows = append(rows, formerRanges.Put(k, note.Range(effects.Doubt)))
	}
	if effects.EndSentBack {
		rows = append(rows, sentBackNotes.Clear(k))
	}
	if effects.Offset.IsSet {
		rows = append(rows, s.put(k, effects.Offset.Offset))
	}
	return rows
}

// addSkips tells the account of the messages that a group passes.
func addSkips(e *account.Entry, k Key, skips []position.Skip) {
	for _, skip := range skips {
		e.Pass(k, skip.Begin, skip.End, skip.Reason)
	}
}
