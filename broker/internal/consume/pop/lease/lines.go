package lease

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/heap"
	"github.com/castor-mq/castor/internal/base/invariant"
)

// A group that orders by key lets the cursor pass messages that cannot be delivered yet. They join
// the line of their sharding key. Only the head of a line is ever leased, and the next message
// becomes the head when that one is acknowledged. So each key keeps its order, and a key whose head
// fails holds up only its own line.

// MaxWaiting bounds the messages of a queue that wait behind the head of their line. At the limit
// the cursor stands still.
const MaxWaiting = 10_000

// Entry is a message that joins a line.
type Entry struct {
	Offset int64
	// Line is LineOf the message's sharding key.
	Line uint64
}

// LineOf returns the line of a sharding key. It is stored in the log, so it must never change. Keys
// that share a line merely wait for each other, as do all messages without a key.
func LineOf(shardingKey []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(shardingKey) // It never fails.
	return h.Sum64()
}

// lines holds the messages of a queue that were taken by key and are not acknowledged. It is never empty.
type lines struct {
	open   []Entry          // Invariant: it holds exactly the offsets of all lines, in ascending order.
	byName map[uint64]*line // Invariant: no line is empty.
	heads  heap.Heap[*line] // Invariant: it holds exactly the lines, by deadline and then by offset.
	// attempts counts the lines by the attempt id that has taken their heads. It has no empty id.
	attempts map[string]int
}

// line holds the open messages of one sharding key.
type line struct {
	name      uint64
	offsets   []int64 // ascending
	head      delivery
	heapIndex int
}

// delivery is the state of the head of a line. The zero value means that it was never delivered.
type delivery struct {
	deadline              int64
	firstPopTime, popTime int64
	redeliveries          int64
	attempt               string
	suspended             bool
	// acked means that an earlier delivery was acknowledged. The message is not delivered again,
	// but it blocks its line while the present consumer may still be processing it.
	acked bool
}

func newLines() *lines {
	earlier := func(a, b *line) bool {
		return cmp.Or(cmp.Compare(a.head.deadline, b.head.deadline), cmp.Compare(a.offsets[0], b.offsets[0])) < 0
	}
	return &lines{
		byName: map[uint64]*line{}, attempts: map[string]int{},
		heads: heap.New(earlier, func(l *line, i int) { l.heapIndex = i }),
	}
}

// len accepts a nil receiver, as do waiting and find.
func (s *lines) len() int {
	if s == nil {
		return 0
	}
	return len(s.open)
}

func (s *lines) waiting() int {
	if s == nil {
		return 0
	}
	return len(s.open) - len(s.byName)
}

// find returns the line of an open message, or nil.
func (s *lines) find(offset int64) *line {
	if s == nil {
		return nil
	}
	if i, found := s.index(offset); found {
		return s.byName[s.open[i].Line]
	}
	return nil
}

func (s *lines) index(offset int64) (int, bool) {
	return slices.BinarySearchFunc(s.open, offset, func(e Entry, o int64) int { return cmp.Compare(e.Offset, o) })
}

// deliveryOf returns the state of one of the line's messages.
func (l *line) deliveryOf(offset int64) delivery {
	if offset == l.offsets[0] {
		return l.head
	}
	return delivery{}
}

func (d delivery) lease(q *queue, offset int64) Lease {
	return Lease{q.key, offset, d.popTime, d.deadline, d.suspended, true, d.redeliveries, false}
}

// repeats reports whether a pop repeats the attempt that has taken the message.
func (d delivery) repeats(attempt string) bool {
	return attempt != "" && attempt == d.attempt && !d.acked
}

// setHead changes the state of a line's head, also after the line has lost its former head.
func (s *lines) setHead(l *line, next delivery) {
	if id := l.head.attempt; id != "" {
		s.attempts[id]--
		if s.attempts[id] == 0 {
			delete(s.attempts, id)
		}
	}
	if next.attempt != "" {
		s.attempts[next.attempt]++
	}
	l.head = next
	if len(l.offsets) > 0 {
		s.heads.Fix(l.heapIndex)
	}
}

// enter adds a message, which must lie behind all open ones, to its line.
func (t *Table) enter(q *queue, e Entry) {
	if q.lines == nil {
		q.lines = newLines()
	}
	s := q.lines
	s.open = append(s.open, e)
	t.open++
	if l := s.byName[e.Line]; l != nil {
		l.offsets = append(l.offsets, e.Offset)
		return
	}
	l := &line{name: e.Line, offsets: []int64{e.Offset}}
	s.byName[e.Line] = l
	s.heads.Push(l)
}

// ackInLine applies the ack of an open message. The master acknowledges a lost message that was
// never delivered with the pop time 0.
func (t *Table) ackInLine(q *queue, offset, popTime int64) {
	s := q.lines
	l := q.lines.find(offset)
	if popTime != l.deliveryOf(offset).popTime {
		head := l.head
		head.acked = true
		head.attempt = ""
		s.setHead(l, head)
		return
	}
	i, _ := s.index(offset)
	s.open = deleteAt(s.open, i)
	t.open--
	if len(l.offsets) == 1 {
		s.heads.Remove(l.heapIndex)
		delete(s.byName, l.name)
	}
	place, _ := slices.BinarySearch(l.offsets, offset)
	l.offsets = deleteAt(l.offsets, place)
	if place == 0 {
		s.setHead(l, delivery{})
	}
	if len(s.open) == 0 {
		q.lines = nil
	}
}

// deleteAt removes an element, and moves the shorter side of the list for that.
func deleteAt[T any](list []T, i int) []T {
	if i >= len(list)/2 {
		return slices.Delete(list, i, i+1)
	}
	copy(list[1:], list[:i])
	return list[1:]
}

func (t *Table) dropLines(q *queue) {
	t.open -= int64(q.lines.len())
	q.lines = nil
}

// takeByKey applies a take to a queue whose cursor has been set, unless it is void. It replaces an
// ordered batch that is due again, by going back to its first open message.
func (t *Table) takeByKey(q *queue, op *Op) bool {
	start := q.cursor
	if len(q.held) > 0 {
		start = q.committed()
	}
	if start != op.From || q.blockedUntil("") > op.Now || !q.lines.permits(op) {
		return false
	}
	t.setHeld(q, nil)
	for _, e := range op.Entries {
		t.release(q, wordOf(e.Offset))
		t.enter(q, e)
	}
	attempt := strings.Clone(op.Attempt)
	for offset := range op.Offsets.All() {
		l := q.lines.find(offset)
		if invariant.Enabled {
			invariant.Check(offset == l.offsets[0], "offset %d of %v is leased before its key's turn", offset, q.key)
		}
		head := l.head
		if head.popTime == 0 {
			head.firstPopTime = op.PopTime
		} else if !head.suspended && !head.repeats(attempt) {
			head.redeliveries++
		}
		head.popTime = op.PopTime
		head.deadline = op.Deadline
		head.attempt = attempt
		head.suspended = false
		q.lines.setHead(l, head)
	}
	return true
}

// permits reports whether the entries of a take lie in its range, and whether each message that it
// leases is the head of its line and has no other consumer. It accepts a nil receiver.
func (s *lines) permits(op *Op) bool {
	next := op.From
	for _, e := range op.Entries {
		if e.Offset < next {
			return false
		}
		next = e.Offset + 1
	}
	if next > op.To {
		return false
	}
	for offset := range op.Offsets.All() {
		if !s.mayLease(op, offset) {
			return false
		}
	}
	return true
}

func (s *lines) mayLease(op *Op, offset int64) bool {
	if l := s.find(offset); l != nil {
		due := l.head.deadline <= op.Now && !l.head.acked
		available := due || l.head.repeats(op.Attempt)
		return offset == l.offsets[0] && available
	}
	i := slices.IndexFunc(op.Entries, func(e Entry) bool { return e.Offset == offset })
	if i < 0 {
		return false
	}
	name := op.Entries[i].Line
	followsInTable := s != nil && s.byName[name] != nil
	followsInTake := slices.ContainsFunc(op.Entries[:i], func(e Entry) bool { return e.Line == name })
	return !followsInTable && !followsInTake
}

// eachInLine yields all open messages of the lines, in the order of the queue.
func (q *queue) eachInLine(yield func(Lease, delivery) bool) bool {
	for i := range q.lines.len() {
		e := q.lines.open[i]
		d := q.lines.byName[e.Line].deliveryOf(e.Offset)
		if !yield(d.lease(q, e.Offset), d) {
			return false
		}
	}
	return true
}

// unorderLines converts the lines of a group that no longer pops in order. A message that was never
// delivered expires at once, and that does not count as a retry.
func (t *Table) unorderLines(q *queue) {
	q.eachInLine(func(l Lease, d delivery) bool {
		if w := wordOf(l.Offset); !d.acked {
			t.grant(q, w.Index, grant{w.Bits, d.popTime, d.deadline, d.suspended || d.popTime == 0})
		}
		return true
	})
	t.dropLines(q)
}

// codeLines codes the open messages, and then the head of each line in the order of their offsets.
func (t *Table) codeLines(c *coder, q *queue) {
	var open []Entry
	if q.lines != nil {
		open = q.lines.open
	}
	codeEntries(c, &open)
	for i, e := range open {
		if c.decoding {
			ascends := i == 0 || e.Offset > open[i-1].Offset
			inOrder := ascends && e.Offset < q.cursor && len(q.held) == 0
			if !c.in.Require(inOrder, "state") {
				return
			}
			t.enter(q, e)
		}
		l := q.lines.byName[e.Line]
		if e.Offset != l.offsets[0] {
			continue
		}
		head := l.head
		c.ints(&head.deadline, &head.firstPopTime, &head.popTime, &head.redeliveries)
		c.text(&head.attempt)
		c.flag(&head.suspended)
		c.flag(&head.acked)
		if c.decoding {
			q.lines.setHead(l, head)
		}
	}
}

// codeEntries codes each offset as the difference from the one before.
func codeEntries(c *coder, entries *[]Entry) {
	var previous int64
	codeList(c, entries, func(e *Entry) {
		step := e.Offset - previous
		c.ints(&step)
		previous += step
		*e = Entry{previous, c.unsigned(e.Line)}
	})
}

// Head is the first message of a line.
type Head struct {
	Lease
	FirstPopTime int64
	// Waiting counts the messages behind it.
	Waiting int
}

func (l *line) describe(q *queue) Head {
	return Head{l.head.lease(q, l.offsets[0]), l.head.firstPopTime, len(l.offsets) - 1}
}

// StuckSince returns the unacknowledged heads that were first delivered at or before a pop time, in
// the order of the queue. If there are any, others is the first open offset outside their lines.
func (t *Table) StuckSince(k Key, popTime int64) (stuck []Head, others int64) {
	q := t.queues[k]
	if q == nil || q.lines == nil {
		return nil, 0
	}
	others = q.cursor
	for _, l := range q.lines.heads.Items {
		if l.head.popTime != 0 && l.head.firstPopTime <= popTime && !l.head.acked {
			stuck = append(stuck, l.describe(q))
		} else {
			others = min(others, l.offsets[0])
		}
	}
	slices.SortFunc(stuck, func(a, b Head) int { return cmp.Compare(a.Offset, b.Offset) })
	return stuck, others
}

// Longest returns the head of the longest line. The queue must have lines.
func (t *Table) Longest(k Key) Head {
	q := t.queues[k]
	byLength := func(a, b *line) int { return cmp.Compare(len(a.offsets), len(b.offsets)) }
	return slices.MaxFunc(q.lines.heads.Items, byLength).describe(q)
}

// HeadBefore returns the head of the line in which a message waits, if it does.
func (t *Table) HeadBefore(k Key, offset int64) (head int64, waits bool) {
	if q := t.queues[k]; q != nil {
		if l := q.lines.find(offset); l != nil {
			return l.offsets[0], l.offsets[0] != offset
		}
	}
	return 0, false
}
