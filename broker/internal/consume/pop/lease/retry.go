package lease

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
)

// MaxCopies is the number of retry copies per queue that a late acknowledgement can still cancel.
const MaxCopies = 256

// copyLink leads from an expired delivery to its retry copy.
type copyLink struct {
	offset, popTime int64
	toOffset        int64
	toQueue         int32
	toSource        receipt.Source
}

// Status is what an acknowledgement would find.
type Status uint8

// The statuses.
const (
	// Stale means that the message was acknowledged, or that there never was such a delivery.
	Stale Status = iota
	// Leased means that the message is leased in its own queue.
	Leased
	// Copied means that the lease expired, and that the acknowledgement cancels the retry copy.
	Copied
	// Forgotten means that there may be a retry copy, which can no longer be found.
	Forgotten
	// OutsideBatch means that the pop time is that of an ordered pop of lower offsets.
	OutsideBatch
)

// Copy applies the record that copies the message of an expired lease to a retry queue. If the
// lease was acknowledged or extended first, the copy is cancelled and Copy returns false.
func (t *Table) Copy(expired Lease, to Key, toOffset int64) bool {
	q := t.queues[expired.Key]
	l, ok := t.Find(expired.Key, expired.Offset, expired.PopTime)
	if !ok || l.Ordered || l.Deadline != expired.Deadline {
		t.ensure(to).cancel(toOffset)
		return false
	}
	t.release(q, wordOf(l.Offset))
	t.ensure(to)
	source, _ := receipt.SplitTopic(to.Group, to.Topic)
	q.copies = append(q.copies, copyLink{l.Offset, l.PopTime, toOffset, to.QueueID, source})
	if len(q.copies) == 1 {
		t.link(q)
	}
	if len(q.copies) > t.copyLimit {
		q.forget(q.copies[0])
		q.copies = q.copies[1:]
	}
	t.pruneLinks(q.key)
	if len(q.copies) > 0 && t.dropSettled(q) {
		t.pruneFamily(q.key.family())
	}
	return true
}

func (q *queue) forget(link copyLink) {
	q.forgottenOffset = max(q.forgottenOffset, link.offset)
	q.forgottenPop = max(q.forgottenPop, link.popTime)
}

// family identifies the queues of one group in a topic and in its retry topics. No link leaves it.
type family struct{ group, topic string }

func (k Key) family() family {
	_, topic := receipt.SplitTopic(k.Group, k.Topic)
	return family{k.Group, topic}
}

// link adds a queue to t.linked.
func (t *Table) link(q *queue) {
	if t.linked == nil {
		t.linked = map[family][]*queue{}
	}
	f := q.key.family()
	i, _ := slices.BinarySearchFunc(t.linked[f], q, func(a, b *queue) int { return a.key.Compare(b.key) })
	t.linked[f] = slices.Insert(t.linked[f], i, q)
}

// relink rebuilds t.linked and drops the settled links of all queues.
func (t *Table) relink() {
	t.linked = nil
	for _, q := range t.queues {
		if len(q.copies) > 0 {
			t.link(q)
		} else {
			q.copies = nil
		}
	}
	for f := range t.linked {
		t.pruneFamily(f)
	}
}

// pruneLinks drops the links that a change of a queue has settled. They all lead into retry queues.
func (t *Table) pruneLinks(k Key) {
	if len(t.linked) == 0 {
		return
	}
	if source, topic := receipt.SplitTopic(k.Group, k.Topic); source != receipt.Original {
		t.pruneFamily(family{k.Group, topic})
	}
}

func (t *Table) pruneFamily(f family) {
	if queues := slices.DeleteFunc(t.linked[f], t.dropSettled); len(queues) == 0 {
		delete(t.linked, f)
	} else if len(queues) < len(t.linked[f]) {
		t.linked[queues[0].key.family()] = queues // f may borrow its strings.
	}
}

// dropSettled drops the first links of a queue while they lead to no open copy, and reports whether
// none is left. Links behind an open one stay. A link to an open copy is thus forgotten exactly when
// MaxCopies others follow it, as on replicas of the release that keeps settled links.
func (t *Table) dropSettled(q *queue) (empty bool) {
	for ; len(q.copies) > 0; q.copies = q.copies[1:] {
		switch status, _, _ := t.follow(q, q.copies[0]); status {
		case Copied:
			return false
		case Forgotten:
			q.forget(q.copies[0])
		}
	}
	q.copies = nil
	return true
}

// Status returns what the acknowledgement of a delivery would find.
func (t *Table) Status(k Key, offset, popTime int64) Status {
	status, _, _ := t.locate(k, offset, popTime)
	return status
}

func (t *Table) ack(k Key, offset, popTime int64) {
	switch status, q, offset := t.locate(k, offset, popTime); {
	case q == nil:
	case q.findHeld(offset) != nil:
		t.ackHeld(q, offset, popTime)
	case q.lines.find(offset) != nil:
		if status == Leased { // An ordered copy cannot be cancelled, because a consumer may have it.
			t.ackInLine(q, offset, popTime)
		}
	default:
		t.release(q, wordOf(offset))
		q.cancel(offset)
		if status == Copied {
			t.pruneLinks(q.key)
		}
	}
}

// locate returns the status of a delivery and, for Leased and Copied, where its message is now.
func (t *Table) locate(k Key, offset, popTime int64) (Status, *queue, int64) {
	q := t.queues[k]
	if q == nil {
		return Stale, nil, 0
	}
	g := q.findGrant(offset)
	h := q.findHeld(offset)
	leasedUnordered := g != nil && g.popTime == popTime
	leasedInBatch := h != nil && h.matches(popTime)
	if leasedUnordered || leasedInBatch {
		return Leased, q, offset
	}
	if l := q.lines.find(offset); l != nil {
		if d := l.deliveryOf(offset); d.firstPopTime <= popTime && popTime <= d.popTime {
			return Leased, q, offset
		}
	}
	for _, link := range q.copies {
		if link.offset == offset && link.popTime == popTime {
			return t.follow(q, link)
		}
	}
	switch {
	case offset >= q.cursor && len(q.held) > 0 && q.held[0].popTime == popTime:
		return OutsideBatch, nil, 0
	case offset <= q.forgottenOffset && popTime <= q.forgottenPop:
		return Forgotten, nil, 0
	}
	return Stale, nil, 0
}

// follow finds the newest copy of a message, which may have expired several times.
func (t *Table) follow(q *queue, link copyLink) (Status, *queue, int64) {
	_, topic := receipt.SplitTopic(q.key.Group, q.key.Topic)
	for range MaxCopies {
		if q = t.queues[Key{q.key.Group, link.toSource.Topic(q.key.Group, topic), link.toQueue}]; q == nil {
			return Stale, nil, 0
		}
		offset := link.toOffset
		switch next := slices.IndexFunc(q.copies, func(l copyLink) bool { return l.offset == offset }); {
		case next >= 0:
			link = q.copies[next]
		case offset >= q.cursor || q.findGrant(offset) != nil:
			return Copied, q, offset
		case offset <= q.forgottenOffset:
			return Forgotten, nil, 0
		default:
			return Stale, nil, 0
		}
	}
	return Forgotten, nil, 0
}

// cancel keeps a message that the cursor has not reached from being delivered.
func (q *queue) cancel(offset int64) {
	if i, found := slices.BinarySearch(q.cancelled, offset); !found && offset >= q.cursor {
		q.cancelled = slices.Insert(q.cancelled, i, offset)
	}
}

// unlinkTopic drops the links into a deleted topic, whose offsets will be used again.
func (q *queue) unlinkTopic(deleted string) {
	_, own := receipt.SplitTopic(q.key.Group, q.key.Topic)
	if source, topic := receipt.SplitTopic(q.key.Group, deleted); topic == own {
		q.copies = slices.DeleteFunc(q.copies, func(l copyLink) bool { return l.toSource == source })
	}
}
