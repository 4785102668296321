package lmq

import "math"

// The master copies the messages that a lite topic owes out of a segment that a lack of space deletes. Their units
// are trimmed like any others, so a queue can have readable messages below its first unit.

// firstCopy returns the first offset of a lite topic, from a given one on, that has a copy, or math.MaxInt64.
func (t *Table) firstCopy(id slot, offset int64) int64 {
	e := t.entries.at(id)
	if t.FirstCopy == nil || e.parent == 0 {
		return math.MaxInt64
	}
	return t.FirstCopy(t.parents[e.parent].prefix+e.name, offset, t.logStart)
}

func (t *Table) hasCopies(id slot) bool { return t.firstCopy(id, 0) != math.MaxInt64 }

// firstFor returns where a queue begins for a reader at an offset: at its first unit, or at an earlier copy.
func (t *Table) firstFor(id slot, offset int64) int64 {
	first := t.entries.at(id).min
	if max(offset, 0) >= first {
		return first
	}
	return min(first, t.firstCopy(id, max(offset, 0)))
}

// OfferCopies offers the lite topics that have only copies. A new master calls it, because it may have loaded or
// trimmed them before it knew of those.
func (t *Table) OfferCopies() {
	t.scanAll(func(id slot, e *entry) {
		if e.min > 0 && e.min == e.next && t.hasCopies(id) {
			t.offerToAllLocked(id)
		}
	})
}
