package lease

import (
	"fmt"
	"iter"
	"math/bits"
	"slices"
)

// Kind says what an operation does. The values are stored in the log.
type Kind uint8

// The kinds of operations.
const (
	// Clock records the master's lease time Now and its wall-clock time Wall.
	Clock Kind = iota + 1
	// Take moves the cursor from From to To and leases Offsets. It is void if the cursor is
	// elsewhere, or if the log has a deletion or a reset at or after Basis.
	Take
	// TakeOrdered is a Take that is also void if the queue is blocked for Attempt at Now.
	TakeOrdered
	// Ack acknowledges the deliveries of Offsets at PopTime.
	Ack
	// Extend sets the Deadline of the deliveries of Offsets at PopTime.
	Extend
	// Suspend is an Extend after which the next delivery does not count as a retry.
	Suspend
	// Postpone is an Extend that never shortens a lease.
	Postpone
	// Clear empties the table before an import.
	Clear
	// Restore imports unordered leases.
	Restore
	// RestoreOrdered imports ordered leases, in ascending order, and sets the cursor to To.
	RestoreOrdered
	// Export notes that the table was handed to a Java broker at the log offset Basis.
	Export
	// TakeByKey is a Take that adds Entries to their lines. It is also void unless each of Offsets is
	// then the head of its line, and has no consumer at Now or was taken by Attempt. It needs format level 5.
	TakeByKey
	// Reinstate gives a queue the state in Saved, which it had before a deletion. It is void if the
	// queue has a state. It needs format level 6.
	Reinstate
	// Remember notes that the ordered messages at Offsets were acknowledged, although their leases go on. It
	// is void for one that was not delivered at PopTime. It needs format level 8.
	Remember
)

// Op is one operation on a Table. Its Kind determines which fields are used.
type Op struct {
	Kind Kind
	Key
	Offsets           Bitmap
	PopTime, Deadline int64
	From, To          int64
	// Basis is the end of the applied log when the master began to read the messages.
	Basis int64
	// Chained means that From is the end of an unconfirmed take, so that it cannot start a queue.
	Chained bool
	// ID identifies a take to the Planner that claimed it.
	ID           int64
	Now, Wall    int64
	Attempt      string
	Redeliveries int64
	Entries      []Entry
	Saved        string
}

// Append appends the encoding of op, without its key.
func (op *Op) Append(dst []byte) []byte {
	c := coder{data: append(dst, byte(op.Kind))}
	op.code(&c)
	return c.data
}

// Decode replaces op with the result of Append. It reuses the memory of Offsets.
func (op *Op) Decode(k Key, data []byte) error {
	if len(data) == 0 || Kind(data[0]) < Clock || Kind(data[0]) > Remember {
		return fmt.Errorf("POP operation of unknown kind %.1x", data)
	}
	*op = Op{Kind: Kind(data[0]), Key: k, Offsets: op.Offsets[:0]}
	c := newDecoder(data[1:])
	op.code(&c)
	return c.in.Finish()
}

func (op *Op) code(c *coder) {
	switch op.Kind {
	case Clock:
		c.ints(&op.Now, &op.Wall)
		return
	case Export:
		c.ints(&op.Basis)
		return
	case Reinstate:
		c.text(&op.Saved)
		return
	case Clear:
		return
	case Take:
		c.ints(&op.ID, &op.Basis, &op.From, &op.To, &op.Deadline)
		c.flag(&op.Chained)
	case TakeOrdered, TakeByKey:
		c.ints(&op.ID, &op.Basis, &op.From, &op.To, &op.Deadline, &op.Now)
		c.flag(&op.Chained)
		c.text(&op.Attempt)
		if op.Kind == TakeByKey {
			codeEntries(c, &op.Entries)
		}
	case Extend, Suspend, Postpone, Restore:
		c.ints(&op.Deadline)
	case RestoreOrdered:
		c.ints(&op.To, &op.Deadline, &op.Redeliveries)
		c.text(&op.Attempt)
	}
	c.ints(&op.PopTime)
	codeList(c, (*[]Word)(&op.Offsets), func(w *Word) {
		c.ints(&w.Index)
		c.bitmap(&w.Bits)
	})
}

const wordBits = 64

// Word is a non-empty set of offsets. Bit i stands for the offset 64*Index + i.
type Word struct {
	Index int64
	Bits  uint64
}

func wordOf(offset int64) Word { return Word{offset >> 6, 1 << (offset & (wordBits - 1))} }

// Bitmap is a sparse set of queue offsets.
type Bitmap []Word

// With returns b with an offset added. Like append, it may modify b.
func (b Bitmap) With(offset int64) Bitmap {
	w := wordOf(offset)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i].Index == w.Index {
			b[i].Bits |= w.Bits
			return b
		}
	}
	return append(b, w)
}

// Has reports whether an offset is in the set.
func (b Bitmap) Has(offset int64) bool {
	w := wordOf(offset)
	return slices.ContainsFunc(b, func(own Word) bool { return own.Index == w.Index && own.Bits&w.Bits != 0 })
}

// Len returns the number of offsets.
func (b Bitmap) Len() (n int64) {
	for _, w := range b {
		n += int64(bits.OnesCount64(w.Bits))
	}
	return n
}

// All yields the offsets. They ascend if they were added in ascending order.
func (b Bitmap) All() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for _, w := range b {
			for rest := w.Bits; rest != 0; rest &= rest - 1 {
				if !yield(w.Index*wordBits + int64(bits.TrailingZeros64(rest))) {
					return
				}
			}
		}
	}
}

// OpFor returns an operation on the single delivery of l.
func (l Lease) OpFor(kind Kind, deadline int64) Op {
	return Op{Kind: kind, Key: l.Key, Offsets: Bitmap{wordOf(l.Offset)}, PopTime: l.PopTime, Deadline: deadline}
}
