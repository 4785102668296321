package state

import "strings"

// A note is a text that the broker keeps about a group in a topic, for tools alone. It is stored as
// the filter of a group whose name is not valid, which every format level can hold. It goes with its
// topic and with the group's offsets, but a replica of an earlier release keeps it.
const (
	noteSuffix = "@note"
	noteType   = "NOTE"
)

// NotePut replaces the note about a group in a topic.
func NotePut(topic, group, text string) Change {
	return FilterPut(&Filter{Topic: topic, ConsumerGroup: group + noteSuffix, ExpressionType: noteType, Expression: text})
}

// Note returns the note about a group in a topic, or "".
func (t *Tables) Note(topic, group string) string {
	if f, ok := t.filters.get(key{first: topic, second: group + noteSuffix}); ok {
		return f.Expression
	}
	return ""
}

func isNote(f *Filter) bool { return strings.HasSuffix(f.ConsumerGroup, noteSuffix) }

// removeNotes removes the notes of a topic. The caller holds mu.
func (t *Tables) removeNotes(topic string, timeMs int64) {
	for _, e := range t.filters.entries(topic, "") {
		if isNote(e.value) && e.key.first == topic {
			t.remove(KindFilterPut, e.key, timeMs)
		}
	}
}
