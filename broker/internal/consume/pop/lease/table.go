// Package lease is the replicated state machine of POP. It does no I/O, reads no clock and is not
// safe for concurrent use.
//
// A Table is a function of the confirmed log. For each group and queue it holds a cursor, below
// which every message has been handed out, and the leases of the messages that are still
// unacknowledged. The master proposes operations from what it sees in its table. Each operation
// carries its preconditions and is void if they no longer hold when it is applied, so the order of
// the log settles every race, in the same way on every replica.
//
// # Invariants
//
//   - One operation moves the cursor and creates the leases, so no message is passed without one.
//   - The record that copies an expired message to the retry topic also ends its lease.
//   - An acknowledgement ends the lease or cancels the retry copy, whichever exists (retry.go).
//   - An ordered queue hands out nothing new while an earlier message is open, and its leases end
//     only from the front (order.go, Planner.Acknowledge).
//   - A queue that is ordered by key leases only the first open message of each key (lines.go).
//   - The first link of a queue leads to a retry copy that is still open (retry.go).
//
// Deadlines are in lease time: milliseconds that follow the master's monotonic clock and pause
// during a short outage. Pop times are wall-clock times and serve only to identify deliveries.
//
// The encodings are described in docs/internals/format/pop.md.
package lease

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/heap"
	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// Never is a deadline that does not pass.
	Never = math.MaxInt64
	// NotStarted is the cursor of a queue that the group has not popped yet.
	NotStarted = -1
	// maxOutageMs is the longest outage for which lease time pauses.
	maxOutageMs = 10_000
)

// Key identifies a queue as consumed by one group. A Table copies the strings that it keeps.
type Key struct {
	Group   string
	Topic   string
	QueueID int32
}

// Clone returns a key that shares no memory with k.
func (k Key) Clone() Key { return Key{strings.Clone(k.Group), strings.Clone(k.Topic), k.QueueID} }

// excess returns what the names of a queue are charged beside the queue.
func (k Key) excess() int64 {
	const usualBytes = 160
	return limits.Excess(len(k.Group)+len(k.Topic), usualBytes)
}

// Compare orders keys by group, topic and queue.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Group, o.Group), cmp.Compare(k.Topic, o.Topic), cmp.Compare(k.QueueID, o.QueueID))
}

// Lease describes one unacknowledged message.
type Lease struct {
	Key
	Offset, PopTime, Deadline int64
	// Suspended means that the next delivery does not count as a retry.
	Suspended bool
	// Ordered leases are delivered again from their own queue, and count that in Redeliveries.
	Ordered      bool
	Redeliveries int64
	// WasAcked means that the consumer has acknowledged a delivery of the message, which its batch repeats.
	WasAcked bool
}

// Table holds the state of all groups.
type Table struct {
	queues map[Key]*queue
	// Invariant: expiry holds exactly the blocks of all queues, so every unordered lease expires.
	expiry heap.Heap[*block]
	// Invariant: open == the sum of q.leased + len(q.held) + q.lines.len() over queues.
	open int64
	// Invariant: excess == the sum of Key.excess over queues.
	excess int64
	// linked holds the queues that have links to retry copies, in the order of their keys.
	// Invariant: len(q.copies) > 0 implies that q is in linked[q.key.family()].
	linked map[family][]*queue

	// fence is the log offset of the last deletion or reset. A take that has read its messages
	// before that is void, because their offsets may now mean other messages.
	fence     int64
	exported  int64 // the log offset of the last export
	now, wall int64 // the last Clock operation

	copyLimit int // see MaxCopies
}

type queue struct {
	key    Key
	cursor int64
	since  int64 // the log offset at which the group started on the queue

	blocks map[int64]*block // unordered leases, by Word.Index
	leased int64            // Invariant: leased == the number of messages in blocks.

	held    []heldMessage // ordered leases, by ascending offset
	attempt string        // of the last ordered take
	// lines is nil unless messages were taken by key.
	// Invariant: they lie below the cursor, and a queue does not have both held and lines.
	lines *lines

	copies                        []copyLink // the latest retry copies of this queue's messages
	forgottenOffset, forgottenPop int64      // the maxima over the links dropped from copies
	cancelled                     []int64    // sorted offsets that the cursor will pass without a lease
}

// NewTable returns an empty table.
func NewTable() *Table {
	expiry := heap.New(
		func(a, b *block) bool { return a.deadline < b.deadline },
		func(b *block, i int) { b.heapIndex = i })
	return &Table{queues: map[Key]*queue{}, expiry: expiry, copyLimit: MaxCopies}
}

// Apply applies a confirmed operation. It returns false for a take that is void.
func (t *Table) Apply(op *Op) bool {
	defer t.pruneLinks(op.Key)
	switch op.Kind {
	case Clock:
		t.now = op.Now
		t.wall = op.Wall
	case Export:
		t.exported = op.Basis
	case Clear:
		t.deleteQueues(t.fence, func(Key) bool { return true })
	case Take, TakeOrdered, TakeByKey:
		return t.take(op)
	case Ack:
		for offset := range op.Offsets.All() {
			t.ack(op.Key, offset, op.PopTime)
		}
	case Extend, Suspend, Postpone:
		for offset := range op.Offsets.All() {
			t.extend(op, offset)
		}
	case Restore:
		for _, w := range op.Offsets {
			t.grant(t.ensure(op.Key), w.Index, grant{bits: w.Bits, popTime: op.PopTime, deadline: op.Deadline})
		}
	case RestoreOrdered:
		t.restoreOrdered(op)
	case Reinstate:
		return t.reinstate(op)
	case Remember:
		t.remember(op)
	}
	return true
}

func (t *Table) take(op *Op) bool {
	if op.Basis <= t.fence {
		return false
	}
	q := t.ensure(op.Key)
	if q.cursor == NotStarted && !op.Chained {
		q.cursor = op.From
		q.since = op.Basis
	}
	switch {
	case op.Kind == TakeByKey:
		if !t.takeByKey(q, op) {
			return false
		}
	case q.cursor != op.From:
		return false
	case op.Kind == TakeOrdered:
		extendsRepetition := q.repeats(op.Attempt) && op.To != op.From
		blocked := q.blockedUntil(op.Attempt) > op.Now || extendsRepetition
		if blocked || q.lines != nil {
			return false
		}
		t.hold(q, op)
	default:
		t.unorderLines(q)
		t.unorder(q)
		for _, w := range op.Offsets {
			t.grant(q, w.Index, grant{bits: w.Bits, popTime: op.PopTime, deadline: op.Deadline})
		}
	}
	q.cursor = op.To
	for len(q.cancelled) > 0 && q.cancelled[0] < q.cursor {
		t.release(q, wordOf(q.cancelled[0]))
		q.cancelled = q.cancelled[1:]
	}
	if len(q.cancelled) == 0 {
		q.cancelled = nil
	}
	return true
}

func (t *Table) extend(op *Op, offset int64) {
	l, ok := t.Find(op.Key, offset, op.PopTime)
	if !ok {
		return
	}
	deadline := op.Deadline
	suspended := op.Kind == Suspend
	if op.Kind == Postpone {
		deadline = max(deadline, l.Deadline)
		suspended = l.Suspended
	}
	q := t.queues[op.Key]
	w := wordOf(offset)
	if h := q.findHeld(offset); h != nil {
		h.ackedBefore = h.ackedBefore || h.deadline == AckedEarly
		h.deadline = deadline
		h.suspended = suspended
		return
	}
	if line := q.lines.find(offset); line != nil {
		head := line.head
		head.deadline = deadline
		head.suspended = suspended
		q.lines.setHead(line, head)
		return
	}
	t.grant(q, w.Index, grant{w.Bits, op.PopTime, deadline, suspended})
}

// Seek applies a consumer offset that a pull consumer or a tool committed, and reports whether it
// changed anything. Leases at or above the offset end, because the cursor reaches them again.
func (t *Table) Seek(k Key, offset int64) bool {
	q := t.queues[k]
	if q == nil || q.cursor == NotStarted || offset < 0 || offset == q.committed() {
		return false
	}
	q.cursor = offset
	t.releaseFrom(q, offset)
	t.pruneLinks(k)
	return true
}

// Reset applies the offset reset at a log offset. It ends all leases of the queue.
func (t *Table) Reset(at int64, k Key, offset int64) {
	t.fence = at
	if q := t.queues[k]; q != nil {
		q.cursor = offset
		t.releaseFrom(q, 0)
		t.pruneLinks(k)
	}
}

// DeleteTopic applies the deletion of a topic at a log offset.
func (t *Table) DeleteTopic(at int64, topic string) {
	for _, q := range t.queues {
		q.unlinkTopic(topic)
	}
	t.deleteQueues(at, func(k Key) bool { return k.Topic == topic })
}

// Unsubscribe applies the end of a group's subscription to a topic at a log offset.
func (t *Table) Unsubscribe(at int64, group, topic string) {
	t.deleteQueues(at, func(k Key) bool { return k.Group == group && k.Topic == topic })
}

// DeleteGroup applies the deletion of a group at a log offset.
func (t *Table) DeleteGroup(at int64, group string) {
	t.deleteQueues(at, func(k Key) bool { return k.Group == group })
}

func (t *Table) deleteQueues(at int64, match func(Key) bool) {
	t.fence = at
	for k, q := range t.queues {
		if match(k) {
			t.releaseFrom(q, 0)
			delete(t.queues, k)
			t.excess -= k.excess()
		}
	}
	t.relink()
}

func (t *Table) ensure(k Key) *queue {
	q := t.queues[k]
	if q == nil {
		q = &queue{key: k.Clone(), cursor: NotStarted, since: math.MaxInt64, forgottenOffset: -1}
		t.queues[q.key] = q
		t.excess += k.excess()
	}
	return q
}

// ResumeTime returns the lease time at which a new master continues. Consumers can neither
// acknowledge nor extend during an outage, so its first seconds do not count. That also absorbs a
// difference between the clocks of the masters.
func (t *Table) ResumeTime(wallMs int64) int64 {
	if t.wall == 0 {
		return wallMs
	}
	return t.ResumeAfter(wallMs - t.wall)
}

// ResumeAfter is ResumeTime for a master that knows how long ago the last Clock operation was.
func (t *Table) ResumeAfter(outageMs int64) int64 { return t.now + max(0, outageMs-maxOutageMs) }

// Running reports whether any lease ends after the last Clock operation.
func (t *Table) Running() bool {
	if t.open == 0 {
		return false
	}
	for _, q := range t.queues {
		if q.blockedUntil("") > t.now {
			return true
		}
		runs := func(l *line) bool { return l.head.deadline > t.now }
		if q.lines != nil && slices.ContainsFunc(q.lines.heads.Items, runs) {
			return true
		}
		for _, b := range q.blocks {
			if slices.ContainsFunc(b.grants, func(g grant) bool { return g.deadline > t.now }) {
				return true
			}
		}
	}
	return false
}

// WallTime converts a deadline to the wall clock of the last master.
func (t *Table) WallTime(deadline int64) int64 { return deadline - t.now + t.wall }

// ExportedAt returns the log offset of the last export to a Java broker, or 0.
func (t *Table) ExportedAt() int64 { return t.exported }

// Len returns the number of leases.
func (t *Table) Len() int64 { return t.open }

// leasesPerQueue is the number of leases that take as much memory as a queue with short names.
const leasesPerQueue = 3

// Size returns the memory of the table, in units of one lease.
func (t *Table) Size() int64 { return t.open + leasesPerQueue*t.WeightOfQueues() }

// WeightOfQueues returns the memory of the queues, in units of one with short names.
func (t *Table) WeightOfQueues() int64 {
	return int64(len(t.queues)) + limits.LeaseKind.Units(t.excess)/leasesPerQueue
}

// Queues returns the number of Keys.
func (t *Table) Queues() int { return len(t.queues) }

// Keys returns the keys of all queues in order.
func (t *Table) Keys() []Key { return slices.SortedFunc(maps.Keys(t.queues), Key.Compare) }

// Lingering returns the queues whose state can outlast their messages, in order: those with ordered
// leases, and retry queues with links to them or with cancelled copies.
func (t *Table) Lingering() (keys []Key) {
	for k, q := range t.queues {
		f := k.family()
		linkedRetries := f.topic != k.Topic && t.linked[f] != nil
		if q.isOrdered() || len(q.cancelled) > 0 || linkedRetries {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, Key.Compare)
	return keys
}

// Progress summarizes a queue.
type Progress struct {
	// Cursor is the first offset that was never handed out, or NotStarted.
	Cursor int64
	// Committed is the consumer offset as Java defines it: the first open ordered message, if there
	// is one, and otherwise Cursor.
	Committed int64
	InFlight  int64
	// Cancelled counts the retry copies ahead of the cursor that will not be delivered.
	Cancelled int
	// Since is the log offset at which the group started on the queue, or math.MaxInt64.
	Since int64
	// Ordered means that the queue has ordered leases, last taken under the attempt id Attempt.
	Ordered bool
	Attempt string
	// ByKey means that those are in lines. Waiting of them wait behind the head of theirs.
	ByKey   bool
	Waiting int
}

// Progress returns the summary of a queue.
func (t *Table) Progress(k Key) Progress {
	q := t.queues[k]
	if q == nil {
		return Progress{Cursor: NotStarted, Committed: NotStarted, Since: math.MaxInt64}
	}
	return Progress{
		Cursor: q.cursor, Committed: q.committed(), InFlight: q.leased + int64(len(q.held)+q.lines.len()),
		Cancelled: len(q.cancelled), Since: q.since, Ordered: q.isOrdered(), Attempt: q.attempt,
		ByKey: q.lines != nil, Waiting: q.lines.waiting(),
	}
}

// Find returns the lease of a delivery, unless it has ended or the message was acknowledged.
func (t *Table) Find(k Key, offset, popTime int64) (Lease, bool) {
	q := t.queues[k]
	if q == nil {
		return Lease{}, false
	}
	if h := q.findHeld(offset); h != nil {
		return h.lease(q), h.popTime == popTime && !h.acked
	}
	if l := q.lines.find(offset); l != nil {
		d := l.deliveryOf(offset)
		return d.lease(q, offset), d.popTime == popTime && d.popTime != 0 && !d.acked
	}
	if g := q.findGrant(offset); g != nil {
		return g.lease(q, offset), g.popTime == popTime
	}
	return Lease{}, false
}

// At returns the lease of the message at an offset, if it has one. Otherwise it reports whether the
// message was acknowledged although the committed offset may not have passed it.
func (t *Table) At(k Key, offset int64) (_ Lease, leased, settled bool) {
	q := t.queues[k]
	if q == nil {
		return Lease{}, false, false
	}
	if h := q.findHeld(offset); h != nil {
		return h.lease(q), !h.processed(), h.processed()
	}
	if l := q.lines.find(offset); l != nil {
		d := l.deliveryOf(offset)
		return d.lease(q, offset), d.popTime != 0 && !d.acked, d.acked
	}
	if g := q.findGrant(offset); g != nil {
		return g.lease(q, offset), true, false
	}
	_, cancelled := slices.BinarySearch(q.cancelled, offset)
	return Lease{}, false, cancelled || offset < q.cursor
}

// Leases yields the ordered leases of a queue and then the others.
func (t *Table) Leases(k Key) iter.Seq[Lease] {
	return func(yield func(Lease) bool) {
		q := t.queues[k]
		if q == nil {
			return
		}
		for _, h := range q.held {
			if !h.acked && !yield(h.lease(q)) {
				return
			}
		}
		if !q.eachInLine(func(l Lease, d delivery) bool { return d.acked || yield(l) }) {
			return
		}
		for _, index := range slices.Sorted(maps.Keys(q.blocks)) {
			if !q.blocks[index].each(Never, yield) {
				return
			}
		}
	}
}
