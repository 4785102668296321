package offset

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/state"
)

// A group may commit long after it has received a message, or never. A new master must not take such
// messages for missed when they expire. So the master saves the range of a reading in a note while the
// group's commits are more than one saveInterval behind its pulls, and the next master begins with it.

const (
	// savedSubject and the queue id form the subject of that note. Its text is the two ends of the range.
	savedSubject = "pulled"
	// saveInterval is twice the interval at which clients commit by themselves.
	saveInterval = 10 * time.Second
)

// save adds the change that gives the note of a queue a text, unless it has that.
func (s *Service) save(e *account.Entry, k Key, text string) {
	if s.Tables.QueueNote(k.Topic, k.Group, savedSubject, k.QueueID) != text {
		e.Add(state.NotePut(k.Topic, k.Group, savedSubject+strconv.Itoa(int(k.QueueID)), text))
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
			text := ""
			if ok && committed < min(r.end, r.endAtLastSave) && s.canMiss(k) && !s.resetPending(k) {
				text = fmt.Sprint(r.first, r.end)
			}
			s.save(e, k, text)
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
	if r.endAtLastSave == r.end {
		r.unsaved = false
		delete(s.unsaved, k)
	}
	r.endAtLastSave = r.end
	return taken
}

// restoreReadings adds what earlier masters have saved to this replica's readings.
func (s *Service) restoreReadings() {
	s.Tables.EachNote(func(topic, group, subject string) {
		digits, isSaved := strings.CutPrefix(subject, savedSubject)
		id, err := strconv.ParseInt(digits, 10, 32)
		if !isSaved || err != nil {
			return
		}
		var first, end int64
		if _, err := fmt.Sscan(s.Tables.Note(topic, group, subject), &first, &end); err == nil {
			s.restore(Key{Group: group, Topic: topic, QueueID: int32(id)}, first, end)
		}
	})
}

func (s *Service) restore(k Key, first, end int64) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	r := s.readings.get(k)
	// The saved range replaces a reading that ends before it. A reading whose next lies beyond its
	// end stays: its consumer was moved past expired messages, which must count as missed.
	isOlder := r != nil && r.next <= r.end && r.end < end
	switch {
	case r == nil || isOlder:
		s.readings.put(&reading{key: k, next: end, first: first, end: end, endAtLastSave: end, restored: true})
	case r.first <= end:
		r.first = min(r.first, first)
	}
}
