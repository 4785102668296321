package lmq

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/heap"
	"github.com/castor-mq/castor/internal/base/invariant"
)

// readerKey identifies a lite topic as consumed by one group.
type readerKey struct {
	queue slot
	group ownerID
}

// lease is the batch that a group has in flight. It stays after its deadline, to count the attempts.
type lease struct {
	key     readerKey
	popTime int64
	attempt string
	end     int64 // the group's offset once all of held is acknowledged
	// held is sorted by offset.
	// Invariant: held[0] is not acknowledged, and held[0].offset == the group's offset.
	held []held

	// deadline is the latest one among held. index is the place in running, or -1 once it has passed.
	// Invariant: after a change, index >= 0 and deadline >= h.deadline for each open message h.
	deadline int64
	index    int
}

// held is a message of a lease.
type held struct {
	offset, redeliveries int64
	// It was made invisible for invisibleMs at sinceMs on the master's wall clock.
	sinceMs, invisibleMs int64
	flags                heldFlags
	// deadline is in the time of Table.clock. It is not derived from the log.
	deadline int64
}

type heldFlags uint8

const (
	// delivered means that the message is part of the last take.
	delivered heldFlags = 1 << iota
	// acked means that it was acknowledged before an earlier one. A redelivery repeats it.
	acked
	// suspended means that its next delivery does not count as an attempt.
	suspended
	// ackedBefore means that an earlier delivery was acknowledged.
	ackedBefore
	// marked means that the delivery has reached its push consumer. See Mark.
	marked
)

func (l *lease) find(offset int64) *held {
	if l != nil {
		if i := slices.IndexFunc(l.held, func(h held) bool { return h.offset == offset }); i >= 0 {
			return &l.held[i]
		}
	}
	return nil
}

func (l *lease) lastPopTime() int64 {
	if l == nil {
		return 0
	}
	return l.popTime
}

func (t *Table) takeLocked(g *group, storeMs int64, op *Op, item *Item) {
	id := t.findLite(g.parent, item.Name)
	if id == none {
		return
	}
	k := readerKey{id, g.id}
	old := t.leases[k]
	if t.entries.at(id).created != item.Created || t.offsetOf(id, g) != item.Offset ||
		old.lastPopTime() != item.PopTime {
		return
	}
	l := &lease{key: k, popTime: op.PopTime, attempt: t.intern(op.Attempt), end: item.End, index: -1}
	l.held = make([]held, 0, len(item.Messages))
	deadline := t.clock.Ms() + op.InvisibleMs
	for _, offset := range item.Messages {
		h := held{offset: offset, sinceMs: storeMs, invisibleMs: op.InvisibleMs, flags: delivered, deadline: deadline}
		if was := old.find(offset); was != nil {
			repeatsAttempt := op.Attempt != "" && op.Attempt == old.attempt
			h.redeliveries = was.nextCount(&old.held[0], repeatsAttempt)
			h.flags |= was.lastingFlags()
		}
		l.held = append(l.held, h)
	}
	// Messages that a smaller batch leaves out keep their count.
	for i := 0; old != nil && i < len(old.held); i++ {
		if h := old.held[i]; h.offset >= item.End {
			left := held{offset: h.offset, redeliveries: h.redeliveries, flags: h.lastingFlags()}
			if h.isSpared(&old.held[0]) {
				left.flags |= suspended
			}
			l.held = append(l.held, left)
			l.end = old.end
		}
	}
	t.endLeaseLocked(k)
	t.addLease(l)
	t.advanceLocked(g, l)
}

// intern returns a copy of an attempt id, which the leases of one take share.
func (m *memory) intern(attempt string) string {
	if others := m.attempts[attempt]; len(others) > 0 {
		return others[0].attempt
	}
	return strings.Clone(attempt)
}

func (m *memory) addLease(l *lease) {
	m.leases[l.key] = l
	if l.attempt != "" {
		m.attempts[l.attempt] = append(m.attempts[l.attempt], l)
	}
	if slices.ContainsFunc(l.held, func(h held) bool { return h.flags&marked != 0 }) {
		m.listMarked(l)
	}
}

// settleLocked applies an operation on one delivery.
func (t *Table) settleLocked(g *group, storeMs int64, op *Op, item *Item) {
	l, h := t.findDelivery(g, item)
	if h == nil {
		if op.Kind == Ack {
			t.rememberAck(g, item)
		}
		return
	}
	if op.Kind == Keep && h.flags&marked == 0 {
		return
	}
	if op.Kind == Ack {
		h.flags |= acked
	} else {
		h.sinceMs = storeMs
		h.invisibleMs = op.InvisibleMs
		h.deadline = t.clock.Ms() + op.InvisibleMs
		h.flags &^= suspended | marked
		switch op.Kind {
		case Suspend:
			h.flags |= suspended
		case Mark, Keep:
			h.flags |= marked
			t.listMarked(l)
		}
	}
	t.advanceLocked(g, l)
}

// findDelivery returns the open message that an item names by its Offset and PopTime, or nil.
func (m *memory) findDelivery(g *group, item *Item) (*lease, *held) {
	l := m.leases[readerKey{m.findLite(g.parent, item.Name), g.id}]
	if h := l.find(item.Offset); h != nil && l.popTime == item.PopTime && h.flags&(delivered|acked) == delivered {
		return l, h
	}
	return nil, nil
}

// advanceLocked moves the group's offset to the first open message of a lease that has changed.
func (t *Table) advanceLocked(g *group, l *lease) {
	for len(l.held) > 0 && l.held[0].flags&acked != 0 {
		l.held = l.held[1:]
	}
	if len(l.held) == 0 {
		t.endLeaseLocked(l.key)
		t.setOffset(l.key.queue, g, l.end)
	} else {
		t.setOffset(l.key.queue, g, l.held[0].offset)
		t.scheduleLocked(l)
		if invariant.Enabled {
			t.checkLease(g, l)
		}
	}
	t.offerLocked(l.key.queue, g)
}

// scheduleLocked makes a lease block its queue until the deadlines of its open messages have passed.
func (t *Table) scheduleLocked(l *lease) {
	t.running.Remove(l.index)
	open := false
	l.deadline = 0
	for _, h := range l.held {
		if h.flags&(delivered|acked) == delivered {
			open = true
			l.deadline = max(l.deadline, h.deadline)
		}
	}
	if open {
		t.running.Push(l)
	}
}

func (t *Table) endLeaseLocked(k readerKey) {
	l := t.leases[k]
	if l == nil {
		return
	}
	delete(t.leases, k)
	t.running.Remove(l.index)
	t.unlistMarked(l)
	if rest := slices.DeleteFunc(t.attempts[l.attempt], func(o *lease) bool { return o == l }); len(rest) > 0 {
		t.attempts[l.attempt] = rest
	} else {
		delete(t.attempts, l.attempt)
	}
	if invariant.Enabled {
		t.checkEnded(l)
	}
}

// estimateDeadlinesLocked sets the deadlines of leases that this process did not see begin. Only the
// wall clock says how much of them is left, and a wrong one cannot make that more than the whole.
func (t *Table) estimateDeadlinesLocked() {
	if t.clock.Clock == nil {
		return
	}
	now := t.clock.Ms()
	wall := t.clock.NowMs()
	for _, l := range t.leases {
		for i := range l.held {
			h := &l.held[i]
			h.deadline = now + h.invisibleMs - max(0, wall-h.sinceMs)
		}
		t.scheduleLocked(l)
	}
}

// ExpireLeases offers the lite topics whose leases have run out, and reports whether any still runs.
func (t *Table) ExpireLeases() (running bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for now := t.clock.Ms(); t.running.Len() > 0 && t.running.Items[0].deadline <= now; {
		l := t.running.Items[0]
		t.running.Remove(l.index)
		t.offerLocked(l.key.queue, t.groupsByID[l.key.group])
	}
	return t.running.Len() > 0
}

func newLeaseHeap() heap.Heap[*lease] {
	return heap.New(func(a, b *lease) bool { return a.deadline < b.deadline }, func(l *lease, i int) { l.index = i })
}
