package lmq

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
)

// Kept returns the items of a Keep for a live client: its running deliveries with a mark, from a pop time on.
func (t *Table) Kept(k GroupKey, client string, oldestPopTime int64) (items []Item) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.groups[k]
	now := t.clock.Ms()
	for l := range t.marked[receipt.Holder(client)] {
		if g == nil || l.key.group != g.id || l.popTime < oldestPopTime {
			continue
		}
		for _, h := range l.held {
			if h.flags&(marked|acked) == marked && h.deadline > now {
				items = append(items, Item{Name: t.entries.at(l.key.queue).name, Offset: h.offset, PopTime: l.popTime})
			}
		}
	}
	slices.SortStableFunc(items, func(a, b Item) int { return cmp.Compare(a.Name, b.Name) })
	return items
}

func (m *memory) listMarked(l *lease) {
	holder := receipt.HolderOf(l.attempt)
	if m.marked[holder] == nil {
		m.marked[holder] = map[*lease]struct{}{}
	}
	m.marked[holder][l] = struct{}{}
}

func (m *memory) unlistMarked(l *lease) {
	holder := receipt.HolderOf(l.attempt)
	delete(m.marked[holder], l)
	if len(m.marked[holder]) == 0 {
		delete(m.marked, holder)
	}
}
