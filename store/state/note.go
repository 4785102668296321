package state

import (
	"strconv"
	"strings"
	"unsafe"
)

// A note is a text about a group in a topic. Some notes decide what is delivered. Released formats store
// it as the filter of "group@subject", which is not the name of a group. It goes with its topic and with
// the group's offsets. The broker's package note lists the subjects, and gives them types.
const noteType = "NOTE"

// NotePut replaces a note.
func NotePut(topic, group, subject, text string) Change {
	return FilterPut(&Filter{
		Topic: topic, ConsumerGroup: group + "@" + subject, ExpressionType: noteType, Expression: text,
	})
}

// Note returns the text of a note, or "". It does not allocate for the name of a valid group and a short subject.
func (t *Tables) Note(topic, group, subject string) string {
	if t.filters.rows.occupiedShard(topic) == nil {
		return ""
	}
	var buf [maxNoteName]byte
	return t.noteNamed(topic, appendNoteName(buf[:0], group, subject))
}

// QueueNote returns the text of the note whose subject is a prefix and the id of a queue, or "". It
// does not allocate for the name of a valid group and a short prefix.
func (t *Tables) QueueNote(topic, group, prefix string, queueID int32) string {
	if t.filters.rows.occupiedShard(topic) == nil {
		return ""
	}
	var buf [maxNoteName]byte
	return t.noteNamed(topic, strconv.AppendInt(appendNoteName(buf[:0], group, prefix), int64(queueID), 10))
}

// maxNoteName is the length up to which the name of a note is built without an allocation.
const maxNoteName = 320

func appendNoteName(dst []byte, group, subject string) []byte {
	dst = append(dst, group...)
	dst = append(dst, '@')
	return append(dst, subject...)
}

func (t *Tables) noteNamed(topic string, name []byte) string {
	if f, ok := getRow(&t.filters, key{first: topic, second: unsafe.String(&name[0], len(name))}); ok {
		return f.Expression
	}
	return ""
}

// EachNote calls f with the names of every note, in no particular order.
func (t *Tables) EachNote(f func(topic, group, subject string)) {
	for _, e := range t.filters.rows.scan("", "") {
		if group, subject, ok := strings.Cut(e.key.second, "@"); ok {
			f(e.key.first, group, subject)
		}
	}
}

func isNote(f *Filter) bool { return strings.Contains(f.ConsumerGroup, "@") }

// removeNotes removes the notes of a topic or of a group. The other name is empty. The caller holds mu.
func (t *Tables) removeNotes(topic, group string, timeMs int64) {
	for _, e := range t.filters.rows.names.entries(topic, group) {
		k := e.key
		owner, _, hasSubject := strings.Cut(k.second, "@")
		matches := k.first == topic || owner == group
		if hasSubject && matches {
			t.remove(KindFilterPut, k, timeMs)
		}
	}
}
