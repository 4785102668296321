package state

import (
	"iter"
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

// OffsetTopics returns, by group, the sorted topics in which it has offsets. If groups is not empty,
// others may be missing.
func (t *Tables) OffsetTopics(groups []string) map[string][]string {
	topics := map[string][]string{}
	if len(groups) > 0 && len(groups) < shardCount { // Each costs a scan of its shard.
		for _, group := range groups {
			for _, o := range t.OffsetsOfGroup(group) {
				topics[group] = append(topics[group], o.Topic)
			}
			topics[group] = slices.Compact(topics[group])
		}
		return topics
	}
	for i := range t.offsets.rows.shards {
		s := &t.offsets.rows.shards[i]
		s.RLock()
		for k := range s.rows {
			if list := topics[k.first]; len(list) == 0 || list[len(list)-1] != k.second {
				topics[k.first] = append(list, k.second)
			}
		}
		s.RUnlock()
	}
	for group, list := range topics {
		slices.Sort(list)
		topics[group] = slices.Compact(list)
	}
	return topics
}
