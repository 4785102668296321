package offset

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/store/state"
)

// Only a consumer that ran before a deletion can hold offsets of the deleted topic. So the deletion names the groups
// that may have had one, and its mark spares all others. Those may begin at an offset of their own choice.

var suspectNotes = note.Table[[]string]{Subject: note.Suspects}

// isSuspect reports whether the mark of a deletion applies to a group. It does not allocate.
func (s *Service) isSuspect(k Key) bool {
	text := suspectNotes.Text(s.Tables, k)
	if text == "" || s.Meta.IsImpliedGroup(k.Group) { // An implied group runs without a trace.
		return true
	}
	for name := range strings.SplitSeq(text, `"`) { // JSON escapes no character of a stored group's name.
		if name == k.Group {
			return true
		}
	}
	return false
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
	var groups []string
	if isMarked { // Consumers may not have pulled since an earlier deletion.
		var wereNamed bool
		if groups, wereNamed = suspectNotes.Get(s.Tables, k); !wereNamed {
			return nil
		}
	}
	groups = append(groups, s.Tables.Readers(topic)...)
	s.readingsMu.RLock()
	for _, r := range s.readings.ofTopic(topic) { // It may only have asked where to start.
		groups = append(groups, r.key.Group)
	}
	s.readingsMu.RUnlock()
	for _, group := range running {
		if !s.Members.Unsubscribed(group, topic) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	groups = slices.DeleteFunc(slices.Compact(groups), s.Meta.IsImpliedGroup)
	// A longer note would outlast the topic, and count against the limits of all users. Without the note, the
	// mark applies to every group.
	put := suspectNotes.Put(k, groups)
	if f := put.Filter; limits.ExcessOfRow(len(f.Topic)+len(f.ConsumerGroup)+len(f.Expression)) == 0 {
		return []state.Change{put}
	}
	return nil
}
