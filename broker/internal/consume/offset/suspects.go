package offset

import (
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/store/state"
)

// Only a consumer that ran before a deletion can hold offsets of the deleted topic. So the deletion names the groups
// that may have had one, and its mark spares all others. Those may begin at an offset of their own choice.

var suspectNotes = note.Table[*groupFilter]{Subject: note.Suspects}

// isSuspect reports whether the mark of a deletion applies to a group. It does not allocate.
func (s *Service) isSuspect(k Key) bool {
	if s.Meta.IsImpliedGroup(k.Group) { // An implied group runs without a trace.
		return true
	}
	suspects, wereNamed := parseGroupFilter(suspectNotes.Text(s.Tables, k))
	return !wereNamed || suspects.mayHave(k.Group)
}

// runningGroups returns the groups that may have a consumer now. isKnown is false if any name may be that of one.
func (s *Service) runningGroups() (groups []string, isKnown bool) {
	if s.Members == nil || lossMark.Has(s.Tables, Key{}) {
		return nil, false
	}
	groups = s.Members.ConsumerGroups() // A group may have been deleted under its members.
	_, isNewMaster := s.masterSince()
	for _, config := range s.Tables.Groups() {
		// A consumer can have pulled from the former master before its first heartbeat.
		if isNewMaster || s.Members.MayHaveMembers(config.GroupName) {
			groups = append(groups, config.GroupName)
		}
	}
	return groups, true
}

// nameSuspects returns the note, if any, for a topic that is about to be deleted. running is from runningGroups.
// isMarked means that the mark of an earlier deletion has not ended.
func (s *Service) nameSuspects(topic string, running []string, isMarked bool) []state.Change {
	k := Key{Topic: topic}
	var suspects groupFilter
	if isMarked { // Consumers may not have pulled since an earlier deletion.
		var wereNamed bool
		if suspects, wereNamed = parseGroupFilter(suspectNotes.Text(s.Tables, k)); !wereNamed {
			return nil
		}
	}
	add := func(group string) {
		if !s.Meta.IsImpliedGroup(group) {
			suspects.add(group)
		}
	}
	for _, group := range s.Tables.Readers(topic) {
		add(group)
	}
	s.readingsMu.RLock()
	for _, r := range s.readings.ofTopic(topic) { // It may only have asked where to start.
		add(r.key.Group)
	}
	s.readingsMu.RUnlock()
	for _, group := range running {
		if !s.Members.Unsubscribed(group, topic) {
			add(group)
		}
	}
	return []state.Change{suspectNotes.Put(k, &suspects)}
}
