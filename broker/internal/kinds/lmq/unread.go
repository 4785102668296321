package lmq

// EachUnclaimed calls f for the lite topics of a parent that have messages, and in which no group has
// an offset. f is as in EachBehind.
func (t *Table) EachUnclaimed(parent string, f func(Progress)) {
	t.scan(parent, func(id slot, e *entry) {
		for l := range t.linksOf(id) {
			if t.groupsByID[l.owner] != nil {
				return
			}
		}
		if e.min < e.next {
			f(t.progress(id, nil))
		}
	})
}
