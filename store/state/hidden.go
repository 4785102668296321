package state

import "slices"

// ExpiredPut hides the messages of a queue below an offset, because they are older than their topic's
// retention. A later one can lower the offset. It needs format level 3.
func ExpiredPut(topic string, queueID int32, offset int64) Change {
	return Change{Kind: KindExpiredPut, Topic: topic, QueueID: queueID, Offset: offset}
}

// EmptiedPut hides the messages of a queue below an offset, because its topic was emptied. It needs
// format level 3.
func EmptiedPut(topic string, queueID int32, offset int64) Change {
	return Change{Kind: KindEmptiedPut, Topic: topic, QueueID: queueID, Offset: offset}
}

// Hidden returns the offsets of a queue's last ExpiredPut and EmptiedPut, or 0. It does not allocate.
func (t *Tables) Hidden(topic string, queueID int32) (expired, emptied int64) {
	expired, _ = getRow(&t.expired, key{first: topic, queueID: queueID})
	emptied, _ = getRow(&t.emptied, key{first: topic, queueID: queueID})
	return expired, emptied
}

// HiddenTopics returns the sorted names of the topics for which Hidden has an offset.
func (t *Tables) HiddenTopics() (names []string) {
	for _, k := range slices.Concat(t.expired.rows.keys("", ""), t.emptied.rows.keys("", "")) {
		names = append(names, k.first)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
