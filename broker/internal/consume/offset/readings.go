package offset

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/base/limits"
)

// maxReadings bounds a readingTable.
const maxReadings = 1 << 20

// readingTable holds readings by group, topic and queue. A report thus finds those of a group in a topic at
// once, and a deletion does not visit those of other names.
type readingTable struct {
	groups map[string]map[string][]*reading // Each list is sorted by queue. No map or list is empty.
	size   int
	// Invariant: excess is the sum of excessOf over the keys of the readings.
	excess int64
	memory *limits.Account
}

// excessOf returns what the names of a reading or a position are charged beside limits.ReadingKind.
func excessOf(k Key, clientID string) int64 {
	const usualBytes = 160
	return limits.Excess(len(k.Group)+len(k.Topic)+len(clientID), usualBytes)
}

// units returns the memory of the table, in units of a reading with short names.
func (t *readingTable) units() int64 { return int64(t.size) + limits.ReadingKind.Units(t.excess) }

func (t *readingTable) isFull() bool { return t.units() >= t.memory.Limit(maxReadings) }

// of returns the readings of a group in a topic.
func (t *readingTable) of(group, topic string) []*reading { return t.groups[group][topic] }

func searchReadings(list []*reading, queueID int32) (i int, found bool) {
	compare := func(r *reading, id int32) int { return cmp.Compare(r.key.QueueID, id) }
	return slices.BinarySearchFunc(list, queueID, compare)
}

// get returns nil for an unknown key. It does not allocate.
func (t *readingTable) get(k Key) *reading {
	list := t.of(k.Group, k.Topic)
	if i, found := searchReadings(list, k.QueueID); found {
		return list[i]
	}
	return nil
}

// served returns what was served of a queue, which may be unknown to the table.
func (t *readingTable) served(k Key) position.Reading {
	if r := t.get(k); r != nil {
		return r.Reading
	}
	return position.Unread
}

// put replaces the reading of a key, or adds it unless the table is full.
func (t *readingTable) put(r *reading) {
	k := r.key
	list := t.of(k.Group, k.Topic)
	i, found := searchReadings(list, k.QueueID)
	if found {
		list[i] = r
		return
	}
	if t.isFull() {
		return
	}
	if t.groups == nil {
		t.groups = map[string]map[string][]*reading{}
	}
	if t.groups[k.Group] == nil {
		t.groups[k.Group] = map[string][]*reading{}
	}
	t.groups[k.Group][k.Topic] = slices.Insert(list, i, r)
	t.size++
	t.excess += excessOf(k, "")
	t.memory.Set(t.units())
}

// ofTopic returns the readings of all groups in a topic.
func (t *readingTable) ofTopic(topic string) (all []*reading) {
	for _, topics := range t.groups {
		all = append(all, topics[topic]...)
	}
	return all
}

func (t *readingTable) removeGroup(group string) {
	for topic := range t.groups[group] {
		t.remove(group, topic)
	}
}

func (t *readingTable) removeTopic(topic string) {
	for group, topics := range t.groups {
		if topics[topic] != nil {
			t.remove(group, topic)
		}
	}
}

func (t *readingTable) remove(group, topic string) {
	topics := t.groups[group]
	t.size -= len(topics[topic])
	t.excess -= int64(len(topics[topic])) * excessOf(Key{Group: group, Topic: topic}, "")
	t.memory.Set(t.units())
	delete(topics, topic)
	if len(topics) == 0 {
		delete(t.groups, group)
	}
}
