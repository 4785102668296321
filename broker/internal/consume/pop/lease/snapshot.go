package lease

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
)

// A snapshot has linesVersion only while a queue has lines, so replicas below format level 5 never meet it.
const snapshotVersion, linesVersion = 1, 2

// Encode appends a snapshot. Equal tables have equal snapshots, and that of a new table is empty.
func (t *Table) Encode(dst []byte) []byte {
	if invariant.Enabled {
		t.checkInvariants()
	}
	if len(t.queues) == 0 && t.fence == 0 && t.wall == 0 && t.exported == 0 {
		return dst
	}
	version := byte(snapshotVersion)
	for _, q := range t.queues {
		if q.lines != nil {
			version = linesVersion
		}
	}
	c := coder{data: append(dst, version)}
	t.code(&c, version)
	return c.data
}

// EncodeShared is Encode without the fence, which can differ between healthy replicas. One that
// was upgraded from format level 1 has applied only the deletions and resets since its upgrade.
func (t *Table) EncodeShared() []byte {
	shared := *t
	shared.fence = 0
	return shared.Encode(nil)
}

// Decode replaces the table with a snapshot. After an error the table is unchanged.
func (t *Table) Decode(data []byte) error {
	next := NewTable()
	next.copyLimit = t.copyLimit
	if len(data) > 0 {
		if data[0] != snapshotVersion && data[0] != linesVersion {
			return fmt.Errorf("cannot load the broker's snapshot of unacknowledged POP messages: "+
				"POP state of unknown version %d", data[0])
		}
		c := newDecoder(data[1:])
		next.code(&c, data[0])
		if err := c.in.Finish(); err != nil {
			return err
		}
	}
	next.relink()
	*t = *next
	return nil
}

func (t *Table) code(c *coder, version byte) {
	c.ints(&t.fence, &t.exported, &t.now, &t.wall)
	keys := t.Keys()
	codeList(c, &keys, func(k *Key) {
		c.text(&k.Group)
		c.text(&k.Topic)
		k.QueueID = int32(c.unsigned(uint64(k.QueueID)))
		if c.decoding && t.queues[*k] != nil {
			c.in.Require(false, "state")
			return
		}
		t.codeQueue(c, t.ensure(*k), version)
	})
}

func (t *Table) codeQueue(c *coder, q *queue, version byte) {
	q.code(c)
	t.codeBlocks(c, q)
	if version == linesVersion {
		t.codeLines(c, q)
	}
	if c.decoding {
		t.open += int64(len(q.held))
	}
}

func (q *queue) code(c *coder) {
	c.ints(&q.cursor, &q.since, &q.forgottenOffset, &q.forgottenPop)
	c.text(&q.attempt)
	codeList(c, &q.held, func(h *heldMessage) {
		c.ints(&h.offset, &h.deadline, &h.firstPopTime, &h.popTime, &h.redeliveries)
		c.flag(&h.suspended)
		c.flag(&h.current)
		c.flags(&h.acked, &h.ackRemembered)
	})
	codeList(c, &q.copies, func(l *copyLink) {
		c.ints(&l.offset, &l.popTime, &l.toOffset)
		l.toQueue = int32(c.unsigned(uint64(l.toQueue)))
		l.toSource = receipt.Source(c.unsigned(uint64(l.toSource)))
	})
	codeList(c, &q.cancelled, func(offset *int64) { c.ints(offset) })
}

// codeBlocks codes the unordered leases. Times are differences from the queue's previous grant.
func (t *Table) codeBlocks(c *coder, q *queue) {
	var previous grant
	indexes := slices.Sorted(maps.Keys(q.blocks))
	codeList(c, &indexes, func(index *int64) {
		c.ints(index)
		b := q.blocks[*index]
		if c.decoding {
			b = &block{queue: q, index: *index}
		}
		codeList(c, &b.grants, func(g *grant) {
			popTime := g.popTime - previous.popTime
			deadline := g.deadline - previous.deadline
			c.bitmap(&g.bits)
			c.ints(&popTime, &deadline)
			c.flag(&g.suspended)
			g.popTime = previous.popTime + popTime
			g.deadline = previous.deadline + deadline
			previous = *g
		})
		if c.decoding && !t.adopt(b) {
			c.in.Require(false, "state")
		}
	})
}

// adopt adds a decoded block to its queue, and reports whether it is valid.
func (t *Table) adopt(b *block) bool {
	q := b.queue
	var all uint64
	for _, g := range b.grants {
		if all&g.bits != 0 {
			return false
		}
		all |= g.bits
	}
	if all == 0 || q.blocks[b.index] != nil {
		return false
	}
	if q.blocks == nil {
		q.blocks = map[int64]*block{}
	}
	q.blocks[b.index] = b
	t.count(q, bits.OnesCount64(all))
	t.expiry.Push(b)
	t.reschedule(b)
	return true
}
