package lease

import (
	"math"
	"math/bits"
	"slices"
)

// block holds the unordered leases of 64 consecutive offsets. It is never empty.
type block struct {
	queue     *queue
	index     int64
	grants    []grant // Invariant: their bits are disjoint, so no message has two of them.
	deadline  int64   // Invariant: deadline == the earliest deadline in grants.
	heapIndex int     // Invariant: Table.expiry.Items[heapIndex] is this block.
}

// grant is the leases in a block that share their times. An acknowledgement clears a bit.
type grant struct {
	bits              uint64
	popTime, deadline int64
	suspended         bool
}

func (g *grant) lease(q *queue, offset int64) Lease {
	return Lease{Key: q.key, Offset: offset, PopTime: g.popTime, Deadline: g.deadline, Suspended: g.suspended}
}

func (q *queue) findGrant(offset int64) *grant {
	w := wordOf(offset)
	if b := q.blocks[w.Index]; b != nil {
		for i := range b.grants {
			if b.grants[i].bits&w.Bits != 0 {
				return &b.grants[i]
			}
		}
	}
	return nil
}

// grant adds leases, replacing any that the same messages have.
func (t *Table) grant(q *queue, index int64, g grant) {
	t.release(q, Word{index, g.bits})
	b := q.blocks[index]
	if b == nil {
		if q.blocks == nil {
			q.blocks = map[int64]*block{}
		}
		b = &block{queue: q, index: index, deadline: Never}
		q.blocks[index] = b
		t.expiry.Push(b)
	}
	b.grants = append(b.grants, g)
	t.count(q, bits.OnesCount64(g.bits))
	t.reschedule(b)
}

// release ends the unordered leases of the offsets in w.
func (t *Table) release(q *queue, w Word) {
	b := q.blocks[w.Index]
	if b == nil {
		return
	}
	for i := range b.grants {
		t.count(q, -bits.OnesCount64(b.grants[i].bits&w.Bits))
		b.grants[i].bits &^= w.Bits
	}
	b.grants = slices.DeleteFunc(b.grants, func(g grant) bool { return g.bits == 0 })
	if len(b.grants) > 0 {
		t.reschedule(b)
		return
	}
	t.expiry.Remove(b.heapIndex)
	delete(q.blocks, w.Index)
	if len(q.blocks) == 0 {
		q.blocks = nil // A map never shrinks.
	}
}

// releaseFrom ends all ordered leases, and the unordered ones at or above an offset.
func (t *Table) releaseFrom(q *queue, offset int64) {
	t.setHeld(q, nil)
	t.dropLines(q)
	first := wordOf(offset)
	t.release(q, Word{first.Index, ^(first.Bits - 1)})
	for index := range q.blocks {
		if index > first.Index {
			t.release(q, Word{index, math.MaxUint64})
		}
	}
}

func (t *Table) count(q *queue, delta int) {
	q.leased += int64(delta)
	t.open += int64(delta)
}

func (t *Table) reschedule(b *block) {
	b.deadline = Never
	for _, g := range b.grants {
		b.deadline = min(b.deadline, g.deadline)
	}
	t.expiry.Fix(b.heapIndex)
}

// each yields the leases that have expired at a time, and reports whether yield wants more.
func (b *block) each(now int64, yield func(Lease) bool) bool {
	for _, g := range b.grants {
		if g.deadline > now {
			continue
		}
		for offset := range (Bitmap{{b.index, g.bits}}).All() {
			if !yield(g.lease(b.queue, offset)) {
				return false
			}
		}
	}
	return true
}

// NextDeadline returns the earliest deadline of an unordered lease, or Never.
func (t *Table) NextDeadline() int64 {
	if t.expiry.Len() == 0 {
		return Never
	}
	return t.expiry.Items[0].deadline
}

// Expired returns up to limit unordered leases whose deadline has passed.
func (t *Table) Expired(now int64, limit int) (expired []Lease) {
	t.visit(0, now, func(b *block) bool {
		return b.each(now, func(l Lease) bool {
			expired = append(expired, l)
			return len(expired) < limit
		})
	})
	return expired
}

// CountExpired returns the number of unordered leases whose deadline has passed.
func (t *Table) CountExpired(now int64) (n int) {
	t.visit(0, now, func(b *block) bool {
		for _, g := range b.grants {
			if g.deadline <= now {
				n += bits.OnesCount64(g.bits)
			}
		}
		return true
	})
	return n
}

// QueueWord holds offsets of one queue.
type QueueWord struct {
	Topic   string
	QueueID int32
	Word
}

// Unordered returns the offsets of the unordered leases of all groups, in no order.
func (t *Table) Unordered() []QueueWord {
	words := make([]QueueWord, t.expiry.Len())
	for i, b := range t.expiry.Items {
		words[i] = QueueWord{b.queue.key.Topic, b.queue.key.QueueID, Word{Index: b.index}}
		for _, g := range b.grants {
			words[i].Bits |= g.bits
		}
	}
	return words
}

// Oldest returns the lowest offset with a lease, or the cursor if that is lower.
func (t *Table) Oldest(k Key) int64 {
	q := t.queues[k]
	if q == nil {
		return NotStarted
	}
	oldest := q.committed()
	for index, b := range q.blocks {
		for i := 0; i < len(b.grants) && index*wordBits < oldest; i++ {
			oldest = min(oldest, index*wordBits+int64(bits.TrailingZeros64(b.grants[i].bits)))
		}
	}
	return oldest
}

// visit calls f for the expired blocks in the subtree of the heap at i, until f returns false.
func (t *Table) visit(i int, now int64, f func(*block) bool) bool {
	blocks := t.expiry.Items
	if i >= len(blocks) || blocks[i].deadline > now {
		return true
	}
	return f(blocks[i]) && t.visit(2*i+1, now, f) && t.visit(2*i+2, now, f)
}
