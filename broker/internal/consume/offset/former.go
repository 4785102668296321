package offset

import (
	"math"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/state"
)

// An offset belongs to one incarnation of a queue. A consumer keeps its offsets in memory, and nothing
// tells it that its topic was deleted and created again. Its next pull would skip as many messages of the
// new topic as it had read of the old one.
//
// So a deletion leaves a note for each group and queue, with the range in which its consumers can be: from
// the group's offset to the end of the queue. A pull in that range is sent to the start of the new queue.
// The first pull outside of it shows that the group is in the new queue, and empties the note. A consumer
// that starts afresh pulls from the start, and so never notices the note.
//
// A loss of messages leaves such notes too. See loss.go.

// anyOffset stands for a range that is not known, so that the group repeats messages and skips none.
var anyOffset = note.Range{High: math.MaxInt64}

var formerRanges = note.Table[note.Range]{Subject: note.Former, Malformed: anyOffset}

// NoteReaders implements meta.Listener.Deleting.
func (s *Service) NoteReaders(_ *journal.Term, list []meta.Deletion) (notes []state.Change, _ error) {
	lowest := map[Key]int64{}
	lower := func(k Key, offset int64) {
		if old, ok := lowest[k]; !ok || offset < old {
			lowest[k] = offset
		}
	}
	for _, d := range list {
		for _, topic := range d.Topics {
			if s.Meta.IsStored(topic) {
				s.eachPullOffset(topic, lower)
			}
			for _, row := range s.Tables.RowsOfTopic(topic) {
				switch {
				case row.Kind == state.KindOffsetPut && !strings.HasSuffix(row.Group, broadcastSuffix):
					lower(Key{Group: row.Group, Topic: topic, QueueID: row.QueueID}, row.Offset)
				case formerRanges.IsPutBy(row): // The group has not pulled since an earlier deletion.
					notes = append(notes, row)
				}
			}
		}
	}
	for k, low := range lowest {
		if s.ResetPending(k) { // The consumers have not learned the group's offset.
			notes = append(notes, formerRanges.Put(k, anyOffset))
		} else if _, end := s.Bounds(k.Topic, k.QueueID); end > 0 && !s.MayBeOutdated(k) {
			notes = append(notes, formerRanges.Put(k, note.Range{Low: min(low, end), High: end}))
		}
	}
	return notes, nil
}

// eachPullOffset calls f with the offsets at which the groups of users go on to pull a topic.
func (s *Service) eachPullOffset(topic string, f func(Key, int64)) {
	s.readingsMu.RLock()
	defer s.readingsMu.RUnlock()
	for _, r := range s.readings.ofTopic(topic) {
		if r.next != starting && !rocketmq.IsSystemGroup(r.key.Group) {
			f(r.key, r.next)
		}
	}
}

// MayBeOutdated reports whether a group has read a deleted topic or a lost log, and is not yet known to
// be in the present queue. It does not allocate.
func (s *Service) MayBeOutdated(k Key) bool { return formerRanges.Has(s.Tables, k) }

// Outdated reports whether the offset of a pull may be one of a deleted topic or of a lost log, and then
// returns where to continue. Only a master can tell, so any other replica returns
// brokerapi.ErrNotMaster if there is a doubt. Without one it does not allocate.
func (s *Service) Outdated(k Key, offset int64) (start int64, outdated bool, _ error) {
	former, noted := formerRanges.Get(s.Tables, k)
	if !noted {
		return 0, false, nil
	}
	if s.Journal.Active() == nil {
		return 0, false, brokerapi.ErrNotMaster
	}
	s.readingsMu.RLock()
	known := s.inNewQueue[k]
	s.readingsMu.RUnlock()
	start, _ = s.Bounds(k.Topic, k.QueueID)
	if stored, _ := s.Stored(k); isOfLoss(former) {
		start = max(start, min(stored, former.Low-1))
		known = known || offset <= s.readingOf(k).end
	}
	if !known && offset > start && former.Low <= offset && offset <= former.High {
		s.CommitAsync(k, start) // The consumer may have committed its outdated offset.
		return start, true, nil
	}
	if !isOfLoss(former) || s.Config().SoleZoneReplicas == 0 {
		s.markInNewQueue(k)
	}
	return 0, false, nil
}

// markInNewQueue records that a group reads the present topic of a name, not a deleted one.
func (s *Service) markInNewQueue(k Key) {
	term := s.Journal.Active()
	if term == nil || !s.MayBeOutdated(k) {
		return
	}
	k = k.Clone()
	s.readingsMu.Lock()
	known := s.inNewQueue[k]
	s.inNewQueue[k] = true
	s.readingsMu.Unlock()
	if known {
		return
	}
	applied := func(err error) {
		if err == nil && !s.Journal.Forked() {
			s.readingsMu.Lock()
			defer s.readingsMu.Unlock()
			delete(s.inNewQueue, k)
		}
	}
	// If the proposal fails, inNewQueue keeps its entry for this term. The next master finds the
	// note, and may send the group back to the start of the queue once.
	_ = term.Propose(journal.WaiterFunc(applied), formerRanges.Clear(k))
}
