package state

import "slices"

// KeepFromPut leaves the messages of a queue below an offset out of keep.unread, because they exceed its
// share of the disk. An offset of 0 ends that. It needs format level 6.
func KeepFromPut(topic string, queueID int32, offset int64) Change {
	return Change{Kind: KindKeepFromPut, Topic: topic, QueueID: queueID, Offset: offset}
}

// KeepFrom returns the offset of a queue's last KeepFromPut, or 0.
func (t *Tables) KeepFrom(topic string, queueID int32) int64 {
	offset, _ := getRow(&t.keepFrom, key{first: topic, queueID: queueID})
	return offset
}

// keepFromRows returns the rows of a topic. An empty name stands for all.
func (t *Tables) keepFromRows(topic string) []Change {
	return list(&t.keepFrom, topic, "", func(e entry[int64]) Change {
		return KeepFromPut(e.key.first, e.key.queueID, e.value)
	})
}

// GracePut stores the former value and the deadline of a change, under a name of its own. The topic is empty for
// a setting. Empty data removes the row. It needs format level 7.
func GracePut(name, topic, data string) Change {
	return Change{Kind: KindGracePut, Group: name, Topic: topic, Data: data}
}

// Grace returns the data of a GracePut, or "".
func (t *Tables) Grace(name, topic string) string {
	data, _ := getRow(&t.graces, key{first: name, second: topic})
	return data
}

// Graces returns all rows of GracePut.
func (t *Tables) Graces() []Change {
	return list(&t.graces, "", "", func(e entry[string]) Change { return GracePut(e.key.first, e.key.second, e.value) })
}

// Readers returns the sorted groups that have an offset in a topic, or a subscription to it.
func (t *Tables) Readers(topic string) (groups []string) {
	for _, k := range slices.Concat(t.offsets.rows.keys("", topic), t.subscriptions.rows.keys("", topic)) {
		groups = append(groups, k.first)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}
