package lease

import (
	"math/bits"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// checkInvariants asserts what the fields of Table, queue and block state. That holds whatever the
// operations and snapshots contain. It visits every lease, so it runs with each snapshot.
func (t *Table) checkInvariants() {
	open := int64(0)
	blocks := 0
	for k, q := range t.queues {
		leased := 0
		for _, b := range q.blocks {
			leased += t.checkBlock(b)
		}
		invariant.Check(q.leased == int64(leased), "a queue counts %d leases and has %d: %v", q.leased, leased, k)
		invariant.Check(len(q.copies) == 0 || slices.Contains(t.linked[k.family()], q),
			"a queue with retry copies is not linked: %v", k)
		if q.lines != nil {
			q.checkLines()
		}
		open += int64(leased + len(q.held) + q.lines.len())
		blocks += len(q.blocks)
	}
	invariant.Check(t.open == open, "the table counts %d leases and has %d", t.open, open)
	invariant.Check(t.expiry.Len() == blocks, "the heap has %d blocks and the queues have %d", t.expiry.Len(), blocks)
}

// checkBlock returns the number of leases in the block.
func (t *Table) checkBlock(b *block) int {
	leased := uint64(0)
	earliest := int64(Never)
	for _, g := range b.grants {
		invariant.Check(leased&g.bits == 0, "a message has two leases in block %d of %v", b.index, b.queue.key)
		leased |= g.bits
		earliest = min(earliest, g.deadline)
	}
	i := b.heapIndex
	placed := i < t.expiry.Len() && t.expiry.Items[i] == b && t.expiry.Items[(i-1)/2].deadline <= b.deadline
	invariant.Check(placed && b.deadline == earliest,
		"a block is not scheduled for its earliest deadline %d: block %d of %v", earliest, b.index, b.queue.key)
	return bits.OnesCount64(leased)
}

func (q *queue) checkLines() {
	s := q.lines
	inLines := 0
	invariant.Check(len(s.open) > 0 && len(q.held) == 0, "a queue has empty lines, or also a batch: %v", q.key)
	invariant.Check(s.open[len(s.open)-1].Offset < q.cursor, "a line has a message at or after the cursor: %v", q.key)
	invariant.Check(s.heads.Len() == len(s.byName), "the heap does not have all lines of %v", q.key)
	for _, l := range s.byName {
		i := l.heapIndex
		placed := s.heads.Items[i] == l && s.heads.Items[(i-1)/2].head.deadline <= l.head.deadline
		invariant.Check(placed, "a line of %v is not scheduled for the deadline of its head", q.key)
		for _, offset := range l.offsets {
			invariant.Check(s.find(offset) == l, "offset %d of %v is in a line but not open", offset, q.key)
		}
		inLines += len(l.offsets)
	}
	invariant.Check(inLines == len(s.open), "%d messages of %v are open and %d in lines", len(s.open), q.key, inLines)
}
