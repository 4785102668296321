package dedup

import (
	"iter"

	"github.com/castor-mq/castor/internal/base/heap"
)

// entryList holds entries in log order, by their expiry, and by topic. Slots stand in for pointers,
// so the garbage collector has nothing to scan in the nodes.
type entryList struct {
	// nodes[0] holds no entry. It closes the ring of the others, which is in log order.
	nodes []node
	heap  heap.Heap[int32] // the slots in use, by their expiry in store time
	free  []int32

	// Invariant: topics and largest hold the same lists, and none of them is empty.
	topics  map[topicHash]*topicList
	largest heap.Heap[*topicList] // Of two lists of one length, that with the older entry comes first.
}

type node struct {
	entry
	answer                answer
	deadlineMs            int64 // the end of the window in steady time
	prev, next, heapIndex int32
	older, newer          int32 // the neighbours in its topicList, or 0
}

// topicList links the entries of one topic in log order.
type topicList struct {
	oldest, newest   int32
	count, heapIndex int
}

func newEntryList() *entryList {
	l := &entryList{nodes: make([]node, 1), topics: map[topicHash]*topicList{}}
	l.heap = heap.New(
		func(a, b int32) bool { return l.nodes[a].expiresMs() < l.nodes[b].expiresMs() },
		func(slot int32, i int) { l.nodes[slot].heapIndex = int32(i) })
	l.largest = heap.New(
		func(a, b *topicList) bool {
			if a.count != b.count {
				return a.count > b.count
			}
			return l.nodes[a.oldest].offset() < l.nodes[b.oldest].offset()
		},
		func(t *topicList, i int) { t.heapIndex = i })
	return l
}

// soonest returns the slot that expires first. The list must not be empty.
func (l *entryList) soonest() int32 { return l.heap.Items[0] }

// oldestOfLargest returns the oldest slot of the topic with the most entries. The list must not be
// empty.
func (l *entryList) oldestOfLargest() int32 { return l.largest.Items[0].oldest }

// add appends an entry and returns its slot.
func (l *entryList) add(e entry, a answer, deadlineMs int64) (slot int32) {
	if last := len(l.free) - 1; last >= 0 {
		slot = l.free[last]
		l.free = l.free[:last]
	} else {
		slot = int32(len(l.nodes))
		l.nodes = append(l.nodes, node{})
	}
	newest := l.nodes[0].prev
	l.nodes[slot] = node{entry: e, answer: a, deadlineMs: deadlineMs, prev: newest}
	l.nodes[newest].next = slot
	l.nodes[0].prev = slot
	l.heap.Push(slot)

	t := l.topics[e.topic()]
	if t == nil {
		t = &topicList{oldest: slot, newest: slot, count: 1}
		l.topics[e.topic()] = t
		l.largest.Push(t)
		return slot
	}
	l.nodes[slot].older = t.newest
	l.nodes[t.newest].newer = slot
	t.newest = slot
	t.count++
	l.largest.Fix(t.heapIndex)
	return slot
}

func (l *entryList) remove(slot int32) {
	n := &l.nodes[slot]
	l.nodes[n.prev].next, l.nodes[n.next].prev = n.next, n.prev
	l.heap.Remove(int(n.heapIndex))
	l.free = append(l.free, slot)

	t := l.topics[n.topic()]
	if t.count == 1 {
		delete(l.topics, n.topic())
		l.largest.Remove(t.heapIndex)
		return
	}
	l.nodes[n.older].newer, l.nodes[n.newer].older = n.newer, n.older // Those of nodes[0] are never read.
	if t.oldest == slot {
		t.oldest = n.newer
	} else if t.newest == slot {
		t.newest = n.older
	}
	t.count--
	l.largest.Fix(t.heapIndex)
}

// all yields the nodes in log order.
func (l *entryList) all() iter.Seq[*node] {
	return func(yield func(*node) bool) {
		for slot := l.nodes[0].next; slot != 0 && yield(&l.nodes[slot]); {
			slot = l.nodes[slot].next
		}
	}
}

// Len returns the number of entries.
func (l *entryList) Len() int { return l.heap.Len() }
