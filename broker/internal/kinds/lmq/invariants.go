package lmq

import (
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// checkLease asserts the invariants of a lease that an operation has changed and not ended.
func (m *memory) checkLease(g *group, l *lease) {
	offset := m.offsetOf(l.key.queue, g)
	first := l.held[0]
	invariant.Check(offset == first.offset && first.flags&acked == 0,
		"the offset of %v is %d, and its lease begins with %+v", g.GroupKey, offset, first)
	for _, h := range l.held {
		if h.flags&(delivered|acked) == delivered {
			invariant.Check(l.index >= 0 && m.running.Items[l.index] == l && l.deadline >= h.deadline,
				"a lease does not block its queue for the open message %+v of %v", h, g.GroupKey)
		}
	}
}

// checkEnded asserts that a lease that has ended can neither expire nor be repeated.
func (m *memory) checkEnded(l *lease) {
	invariant.Check(l.index < 0 && !slices.Contains(m.attempts[l.attempt], l),
		"an ended lease is still listed: index %d, attempt %q", l.index, l.attempt)
}
