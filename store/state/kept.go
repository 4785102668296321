package state

import (
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/codec"
)

// This file has the rows by which a deletion can be undone. All of its changes need format level 5.

// KeptPut stores one part of what is kept of a deletion. The subject names what was deleted, and the
// id tells its deletions apart. An empty text removes the part.
func KeptPut(subject, id string, part int32, text string) Change {
	return Change{Kind: KindKeptPut, Topic: subject, Group: id, QueueID: part, Data: text}
}

// Kept returns a KeptPut for each part of a subject, or of all if it is empty, by subject, id and part.
func (t *Tables) Kept(subject string) []Change {
	return list(&t.kept, subject, "", func(e entry[string]) Change {
		return KeptPut(e.key.first, e.key.second, e.key.queueID, e.value)
	})
}

// QueueUnits makes a queue continue at an offset with the units of messages that are already in the
// log. The tables ignore it. It does not share a record with other kinds.
func QueueUnits(topic string, queueID int32, offset int64, units string) Change {
	return Change{Kind: KindQueueUnits, Topic: topic, QueueID: queueID, Offset: offset, Data: units}
}

// LogRange is the part of the log from From to before To.
type LogRange struct{ From, To int64 }

// LogRanges are parts of the log, in order.
type LogRanges []LogRange

// Contains reports whether a log offset lies in one of the ranges.
func (r LogRanges) Contains(offset int64) bool {
	return slices.ContainsFunc(r, func(part LogRange) bool { return part.From <= offset && offset < part.To })
}

// RestoredPut says which parts of the log hold the records of a topic that is restored. The records
// between them belong to other topics that had its name meanwhile. A TopicDelete removes the row.
func RestoredPut(topic string, ranges LogRanges) Change {
	var data []byte
	for _, r := range ranges {
		data = codec.AppendInts(data, r.From, r.To)
	}
	return Change{Kind: KindRestoredPut, Topic: topic, Data: string(data)}
}

// Restored returns the ranges of a topic's RestoredPut. It allocates only if there is one.
func (t *Tables) Restored(topic string) (ranges LogRanges, restored bool) {
	data, restored := getRow(&t.restored, key{first: topic})
	if !restored {
		return nil, false
	}
	return DecodeRanges(data), true
}

// DecodeRanges returns the ranges in the Data of a RestoredPut.
func DecodeRanges(data string) (ranges LogRanges) {
	for r := codec.NewReader([]byte(data), ErrMalformed); r.Len() > 0 && r.Err() == nil; {
		ranges = append(ranges, LogRange{From: r.Int(), To: r.Int()})
	}
	return ranges
}

// Incarnation returns the parts of the log that hold the records of the present topic of a name. The
// last one ends at math.MaxInt64. The first one can begin too early, because DeletedBefore is not kept
// for every name.
func (t *Tables) Incarnation(topic string) LogRanges {
	if ranges, restored := t.Restored(topic); restored {
		return ranges
	}
	from, _ := t.DeletedBefore(topic)
	return LogRanges{{From: from, To: math.MaxInt64}}
}

// Belongs reports whether a log offset lies in the Incarnation of a topic. It allocates only for an
// offset before the last deletion of that name.
func (t *Tables) Belongs(topic string, offset int64) bool {
	from, _ := t.DeletedBefore(topic)
	return offset >= from || t.Incarnation(topic).Contains(offset)
}

// Displaced reports whether a topic is restored, and a log offset lies outside of its Incarnation.
// Whoever collects the messages of a queue from the log must pass over such a record. Otherwise the
// offset 0 shows where the present topic begins.
func (t *Tables) Displaced(topic string, offset int64) bool {
	ranges, restored := t.Restored(topic)
	return restored && !ranges.Contains(offset)
}

// RowsOfTopic returns the changes that put back what a TopicDelete removes, with the TopicPut last.
// It leaves out locks and pending resets, which belong to the consumers of the moment, and the owner.
func (t *Tables) RowsOfTopic(topic string) (rows []Change) {
	config, exists := t.Topic(topic)
	if !exists {
		return nil
	}
	for _, o := range t.OffsetsOfTopic(topic) {
		rows = append(rows, OffsetPut(o.Group, o.Topic, o.QueueID, o.Offset))
	}
	rows = append(rows, t.subscriptionRows("", topic)...)
	for _, e := range entriesOf(&t.modes, topic, "") {
		rows = append(rows, RequestModePut(e.value))
	}
	for _, e := range entriesOf(&t.filters, topic, "") {
		if isNote(e.value) {
			rows = append(rows, FilterPut(e.value))
		}
	}
	for _, e := range entriesOf(&t.carried, topic, "") {
		rows = append(rows, CarriedPut(topic, e.key.queueID, e.value.offset, e.value.receiver))
	}
	for _, e := range entriesOf(&t.expired, topic, "") {
		rows = append(rows, ExpiredPut(topic, e.key.queueID, e.value))
	}
	rows = append(rows, t.keepFromRows(topic)...)
	for _, e := range entriesOf(&t.emptied, topic, "") {
		rows = append(rows, EmptiedPut(topic, e.key.queueID, e.value))
	}
	if mapping, static := t.QueueMapping(topic); static {
		rows = append(rows, QueueMappingPut(mapping))
	}
	return append(rows, TopicPut(config))
}

// RowsOfGroup is RowsOfTopic for a GroupDelete that cleans the offsets. Of the notes, it returns those
// in the topics in which the group has offsets.
func (t *Tables) RowsOfGroup(group string) (rows []Change) {
	if group == "" {
		return nil
	}
	var topics []string
	for _, o := range t.OffsetsOfGroup(group) {
		rows = append(rows, OffsetPut(o.Group, o.Topic, o.QueueID, o.Offset))
		topics = append(topics, o.Topic)
	}
	for _, topic := range slices.Compact(topics) {
		for _, e := range entriesOf(&t.filters, topic, "") {
			if strings.HasPrefix(e.key.second, group+"@") {
				rows = append(rows, FilterPut(e.value))
			}
		}
	}
	rows = append(rows, t.subscriptionRows(group, "")...)
	for _, e := range entriesOf(&t.forbidden, group, "") {
		rows = append(rows, ForbiddenPut(group, e.key.second, e.value))
	}
	if limit, limited := t.ColdReadLimit(group); limited {
		rows = append(rows, ColdReadLimitPut(group, limit))
	}
	if config, exists := t.Group(group); exists {
		rows = append(rows, GroupPut(config))
	}
	return rows
}
