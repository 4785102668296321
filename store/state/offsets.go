package state

import (
	"iter"
	"maps"
	"slices"
)

// Offsets yields the rows of AllOffsets without copying the table. It holds no lock while it yields.
func (t *Tables) Offsets() iter.Seq[QueueOffset] {
	return func(yield func(QueueOffset) bool) {
		var cells []*offsetCell
		for i := range t.offsets.rows.shards {
			s := &t.offsets.rows.shards[i]
			s.RLock()
			cells = slices.Grow(cells, len(s.rows))
			for _, cell := range s.rows {
				cells = append(cells, cell.(*offsetCell))
			}
			s.RUnlock()
		}
		slices.SortFunc(cells, func(a, b *offsetCell) int { return a.key.compare(b.key) })
		for _, cell := range cells {
			if !yield(consumerOffset(entry[*offsetCell]{cell.key, cell})) {
				return
			}
		}
	}
}

// EachOffset calls f with the offsets of a group in a topic, by queue. That costs about as much as one call of
// Offset. f must not use the tables.
func (t *Tables) EachOffset(group, topic string, f func(queueID int32, offset int64)) {
	names := t.offsets.rows.names
	names.mu.RLock()
	defer names.mu.RUnlock()
	if p := names.pairs[[2]string{group, topic}]; p != nil {
		for _, r := range p.rows {
			f(r.queueID, r.value.(*offsetCell).value.Load())
		}
	}
}

// OffsetTopics returns, by group, the sorted topics in which it has offsets. If groups is not empty,
// others may be missing.
func (t *Tables) OffsetTopics(groups []string) map[string][]string {
	names := t.offsets.rows.names
	if len(groups) == 0 {
		names.mu.RLock()
		groups = slices.Collect(maps.Keys(names.lists[0]))
		names.mu.RUnlock()
	}
	topics := make(map[string][]string, len(groups))
	for _, group := range groups {
		names.mu.RLock()
		for _, p := range names.lists[0][owner(group)] {
			topics[p.names[0]] = append(topics[p.names[0]], p.names[1])
		}
		names.mu.RUnlock()
	}
	for group, list := range topics {
		slices.Sort(list)
		topics[group] = slices.Compact(list)
	}
	return topics
}

// TopicsWithOffsets returns the sorted topics that begin with a prefix, and in which a group has an offset
// or a pending reset.
func (t *Tables) TopicsWithOffsets(prefix string) []string {
	topics := t.offsets.rows.names.appendSeconds(nil, prefix)
	topics = t.resets.rows.names.appendSeconds(topics, prefix)
	slices.Sort(topics)
	return slices.Compact(topics)
}
