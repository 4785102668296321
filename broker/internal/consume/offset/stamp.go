package offset

import "slices"

// What a replica has served before a reset must not explain a commit after it. Only the master sees a reset and the
// pulls that follow it, so each reading names the last reset that it knows of.

// resetStamp identifies the last reset of a queue, or its undoing. It is zero if there was none.
type resetStamp struct{ timeMs, target int64 }

func stampOf(noteText string, queueID int32) resetStamp {
	return resetNoteCache{}.stamp(noteText, queueID)
}

// resetNoteCache holds notes by their text, because the readings of a topic's queues share one.
type resetNoteCache map[string]resetNote

func (c resetNoteCache) stamp(noteText string, queueID int32) resetStamp {
	if noteText == "" {
		return resetStamp{}
	}
	n, isCached := c[noteText]
	if !isCached {
		n = resetNotes.Decode(noteText)
		c[noteText] = n
	}
	trail, _ := n.trail(queueID)
	return resetStamp{timeMs: trail.TimeMs, target: trail.New}
}

// adopt brings a reading up to date with the last reset. hasSeenIt is set if this replica has carried that out.
func (r *reading) adopt(last resetStamp, hasSeenIt bool) {
	if last != r.reset && last.timeMs != 0 && !hasSeenIt {
		r.NoteMove(last.target)
	}
	r.reset = last
}

// adoptResets is for a new master, whose readings may be older than the resets of earlier ones.
func (s *Service) adoptResets() {
	notes := resetNoteCache{}
	for _, k := range slices.Collect(resetNotes.Keys(s.Tables)) {
		s.adoptReset(k, resetNotes.Text(s.Tables, k), notes)
	}
}

func (s *Service) adoptReset(k Key, noteText string, notes resetNoteCache) {
	s.readingsMu.Lock()
	defer s.readingsMu.Unlock()
	for _, r := range s.readings.of(k.Group, k.Topic) {
		r.adopt(notes.stamp(noteText, r.key.QueueID), false)
	}
}
