package lease

import (
	"math/bits"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// checkInvariants asserts what the fields of Table, queue and block state. That holds whatever the
// operations and snapshots contain. It visits every lease, so it runs with each snapshot.
func (t *Table) checkInvariants() {
	open, blocks := int64(0), 0
	for k, q := range t.queues {
		leased := 0
		for _, b := range q.blocks {
			leased += t.checkBlock(b)
		}
		invariant.Check(q.leased == int64(leased), "a queue counts %d leases and has %d: %v", q.leased, leased, k)
		invariant.Check(len(q.copies) == 0 || slices.Contains(t.linked[k.family()], q),
			"a queue with retry copies is not linked: %v", k)
		open += int64(leased + len(q.held))
		blocks += len(q.blocks)
	}
	invariant.Check(t.open == open, "the table counts %d leases and has %d", t.open, open)
	invariant.Check(t.expiry.Len() == blocks, "the heap has %d blocks and the queues have %d", t.expiry.Len(), blocks)
}

// checkBlock returns the number of leases in the block.
func (t *Table) checkBlock(b *block) int {
	leased, earliest := uint64(0), int64(Never)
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
