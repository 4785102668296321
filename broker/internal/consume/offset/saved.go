package offset

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// A group may commit long after it has received a message, or never. A new master must not take such
// messages for missed when they expire. So the master saves the range of a reading in a note while the
// group's commits are more than one saveInterval behind its pulls, and the next master begins with it.

// saveInterval is twice the interval at which clients commit by themselves.
const saveInterval = 10 * time.Second

var savedReadings = note.Table[note.Range]{Subject: note.Pulled}

// clearSaved ends the note of a queue, if it has one.
func (s *Service) clearSaved(e *account.Entry, k Key) {
	if savedReadings.Has(s.Tables, k) {
		e.Add(savedReadings.Clear(k))
	}
}

// saveReadings brings the notes of the readings that have changed up to date.
func (s *Service) saveReadings() {
	s.readingsMu.Lock()
	keys := slices.Collect(maps.Keys(s.unsaved))
	s.readingsMu.Unlock()
	s.writeAccount(func(e *account.Entry) {
		for _, k := range keys {
			r := s.takeUnsaved(k)
			committed, ok := s.Stored(k)
			if !ok {
				committed = s.owedFrom(k.Group, k.Topic)(k.QueueID)
			}
			commitsLate := committed < min(r.End, r.endAtLastSave)
			if !commitsLate || !s.canMiss(k) || s.ResetPending(k) {
				s.clearSaved(e, k)
				continue
			}
			if put, differs := savedReadings.Update(s.Tables, k, note.Range{Low: r.First, High: r.End}); differs {
				e.Add(put)
			}
		}
	})
}

// canMiss reports whether the messages that a group misses in a queue are reported.
func (s *Service) canMiss(k Key) bool {
	return s.Meta.IsStored(k.Topic) && !s.Meta.IsImpliedGroup(k.Group) && !rocketmq.IsSystemGroup(k.Group)
}

// takeUnsaved returns a reading. One that has moved since the last round stays for the next.
func (s *Service) takeUnsaved(k Key) reading {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	r := s.readings.get(k)
	if r == nil {
		return reading{}
	}
	taken := *r
	if r.endAtLastSave == r.End {
		r.unsaved = false
		delete(s.unsaved, k)
	}
	r.endAtLastSave = r.End
	return taken
}

// restoreReadings adds what earlier masters have saved to this replica's readings.
func (s *Service) restoreReadings() {
	for k := range savedReadings.Keys(s.Tables) {
		if saved, _ := savedReadings.Get(s.Tables, k); saved.High > 0 {
			s.restore(k, saved.Low, saved.High)
		}
	}
}

func (s *Service) restore(k Key, first, end int64) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	r := s.readings.get(k)
	// The saved range replaces a reading that ends before it. A reading whose Next lies beyond its
	// End stays: its consumer was moved past expired messages, which must count as missed.
	isOlder := r != nil && r.Next <= r.End && r.End < end
	switch {
	case r == nil || isOlder:
		saved := position.Reading{First: first, End: end, Next: end}
		s.readings.put(&reading{Reading: saved, key: k, endAtLastSave: end, restored: true})
	case r.First <= end:
		r.First = min(r.First, first)
	}
}
