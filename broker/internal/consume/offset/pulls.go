package offset

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
)

// This file keeps the readings of this replica up to date with its pulls.

// reading is a position.Reading with what is needed to save and to report it.
type reading struct {
	position.Reading
	key Key
	// rejected counts what the filter has excluded since the last report to the master.
	rejected int64
	// endAtLastSave is End at the last saveReadings.
	endAtLastSave int64
	// restored is set until the next pull if the range does not stem from this replica's own pulls.
	restored bool
	// unsaved spares most pulls two operations on maps. Invariant: if it is set, Service.unsaved has the key.
	unsaved bool
	// roundsLeft is above 0 while Service.recent has the reading. See served.go.
	roundsLeft uint8
	// member is the session of the last pull, if that is a member's.
	member brokerapi.Session
	// term is Service.terms at the last pull or report.
	term int
	// reset is the group's last reset in the queue, as of the last pull or report.
	reset resetStamp
	// resetNote is the text from which reset was made. It spares each pull the decoding, and is kept only while the
	// reading is recent.
	resetNote string
}

func newReading(k Key) *reading { return &reading{Reading: position.Unread, key: k.Clone()} }

// Pulled describes a pull that is answered.
type Pulled struct {
	Offset, Next int64
	Rejected     int64 // The messages between them that the filter has excluded.
	// Min is the start of the queue. Moved means that a reset has set Next.
	Min   int64
	Moved bool
	// Member is the session of the pull if it is a member that pulls only from this broker, or else nil.
	Member brokerapi.Session
	Owner  limits.Owner
}

// RecordPull notes a pull that is answered. Any number of LMQs and their groups exist, so those count
// only once they have committed an offset. It does not allocate for a queue that the group has pulled.
func (s *Service) RecordPull(k Key, p Pulled) {
	if s.Used != nil {
		s.Used(k)
	}
	if s.Meta.IsImplied(k.Topic) || s.Meta.IsImpliedGroup(k.Group) {
		if _, ok := s.Tables.Offset(k.Group, k.Topic, k.QueueID); !ok {
			return
		}
	}
	if starts, jumpedFrom := s.addPull(k, p); starts {
		s.RecordStart(k, p.Offset)
	} else if jumpedFrom.IsSet {
		m := s.snapshot(k)
		if skips := m.Jump(jumpedFrom.Offset, p.Offset).Skips; len(skips) > 0 {
			s.writeAccount(func(e *account.Entry) { addSkips(e, k, skips) })
		}
	}
}

// addPull adds a pull to its reading. starts is set for the first pull after expectStart, and jumpedFrom if the
// consumer has surely jumped ahead.
func (s *Service) addPull(k Key, p Pulled) (starts bool, jumpedFrom position.Optional) {
	resetNote := resetNotes.Text(s.Tables, k)
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	r := s.readings.get(k)
	starts = r != nil && r.Next == position.None
	if r == nil {
		r = newReading(k)
		s.readings.putFor(r, p.Owner)
	} else if r.restored {
		s.readings.assign(k.Group, p.Owner)
	}
	if r.resetNote != resetNote {
		r.resetNote = resetNote
		// The master's own machine has seen the reset.
		r.adopt(stampOf(resetNote, k.QueueID), s.Journal.Active() != nil)
	}
	oldEnd := r.End
	jumpedFrom = r.Serve(position.Answer{Offset: p.Offset, Next: p.Next, Min: p.Min, Moved: p.Moved})
	jumpedFrom.IsSet = jumpedFrom.IsSet && s.seesAllPulls(r, p.Member)
	r.member = p.Member
	r.term = s.terms
	r.rejected += p.Rejected
	r.restored = false
	s.noteRecentLocked(r)
	if r.End != oldEnd {
		s.markUnsavedLocked(r)
	}
	if invariant.Enabled && r.unsaved {
		_, listed := s.unsaved[r.key]
		invariant.Check(listed, "a reading is marked as unsaved, but the next save would not visit it")
	}
	return starts, jumpedFrom
}

// replaceReadingLocked stores a reading that a step has changed.
func (s *Service) replaceReadingLocked(k Key, served position.Reading) {
	r := s.readings.get(k)
	if r == nil {
		r = newReading(k)
		s.readings.put(r)
	}
	r.Reading = served
	r.member = nil
	r.restored = true
	s.markUnsavedLocked(r)
}

// markUnsavedLocked makes saveReadings visit a reading, unless the table had no room for it.
func (s *Service) markUnsavedLocked(r *reading) {
	if !r.unsaved && s.readings.get(r.key) == r {
		r.unsaved = true
		s.unsaved[r.key] = struct{}{}
	}
}

// seesAllPulls reports whether this broker has served every pull since the last one of a reading.
// Only then has a consumer that is ahead of the reading skipped messages. Otherwise it may have
// read them from another replica, or before this broker's restart.
func (s *Service) seesAllPulls(r *reading, member brokerapi.Session) bool {
	if member != nil && member == r.member {
		return true
	}
	return !r.restored && s.Alone != nil && s.Alone()
}

// hasSeenPulls reports whether the group has pulled a queue from any replica since this one became master.
func (s *Service) hasSeenPulls(k Key) bool {
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	r := s.readings.get(k)
	return r != nil && r.term == s.terms
}

// PullOffset returns the Next last given to RecordPull, or -1.
func (s *Service) PullOffset(group, topic string, queueID int32) int64 {
	return s.readingOf(Key{Group: group, Topic: topic, QueueID: queueID}).Next
}

func (s *Service) readingOf(k Key) reading {
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	if r := s.readings.get(k); r != nil {
		return *r
	}
	return reading{Reading: position.Unread}
}

// expectStart makes the group's next pull of a queue call RecordStart.
func (s *Service) expectStart(k Key, owner limits.Owner) {
	if s.Meta.IsImplied(k.Topic) || s.Meta.Group(k.Group) == nil {
		return
	}
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	s.readings.putFor(newReading(k), owner)
}
