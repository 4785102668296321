package state

import (
	"iter"
	"slices"
)

// Offsets yields the rows of AllOffsets without copying the table. It holds no lock while it yields.
func (t *Tables) Offsets() iter.Seq[QueueOffset] {
	return func(yield func(QueueOffset) bool) {
		var cells []*offsetCell
		for i := range t.offsets.shards {
			s := &t.offsets.shards[i]
			s.RLock()
			cells = slices.Grow(cells, len(s.rows))
			for _, cell := range s.rows {
				cells = append(cells, cell)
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

// OffsetTopics returns, by group, the topics in which it has offsets, in no particular order.
func (t *Tables) OffsetTopics() map[string][]string {
	topics, seen := map[string][]string{}, map[[2]string]bool{}
	for i := range t.offsets.shards {
		s := &t.offsets.shards[i]
		s.RLock()
		for k := range s.rows {
			if pair := [2]string{k.first, k.second}; !seen[pair] {
				seen[pair], topics[k.first] = true, append(topics[k.first], k.second)
			}
		}
		s.RUnlock()
	}
	return topics
}
