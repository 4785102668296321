package lease

import (
	"slices"
	"strings"
)

// AckedEarly is the deadline of an ordered lease that was acknowledged before those ahead of it.
// Such a lease stays, because a redelivery of its batch repeats it. To a Table it is an ordinary
// deadline that has passed, so replicas of all releases derive the same state.
const AckedEarly = -1

// heldMessage is an ordered lease. It stays after its deadline, until it and all before it are
// acknowledged.
type heldMessage struct {
	offset, deadline      int64
	firstPopTime, popTime int64
	redeliveries          int64
	suspended             bool
	current               bool // the queue's attempt took the message
	// acked means that an earlier delivery was acknowledged. The message is not delivered again,
	// but it blocks the queue while the present consumer may still be processing it.
	acked bool
	// ackRemembered means that the log has an ack of the message, which a redelivery has withdrawn or overtaken.
	ackRemembered bool

	// Replicas can differ in the remaining fields, so no snapshot and no effect of an operation may depend on them.

	// ackSeen means that the Planner has received the ack of the present delivery.
	ackSeen bool
	// ackedBefore means that this process has seen an ack of any delivery, which may not be remembered yet.
	ackedBefore bool
	// extendedTo is the last deadline that the Planner has proposed for the present delivery.
	extendedTo int64
}

// processed reports whether the message is acknowledged, and was not left out of a redelivery since.
func (h *heldMessage) processed() bool {
	if h.acked {
		return true
	}
	ackArrived := h.ackSeen || h.deadline == AckedEarly
	return h.current && ackArrived
}

func (h *heldMessage) lease(q *queue) Lease {
	return Lease{q.key, h.offset, h.popTime, h.deadline, h.suspended, true, h.redeliveries, h.wasAcked()}
}

// matches reports whether a pop time can belong to a delivery of the message.
func (h *heldMessage) matches(popTime int64) bool {
	return h.firstPopTime <= popTime && popTime <= h.popTime
}

func (q *queue) findHeld(offset int64) *heldMessage {
	for i := range q.held {
		if q.held[i].offset == offset {
			return &q.held[i]
		}
	}
	return nil
}

func (q *queue) isOrdered() bool { return len(q.held) > 0 || q.lines != nil }

func (q *queue) committed() int64 {
	if q.lines != nil {
		return q.lines.open[0].Offset
	}
	for _, h := range q.held {
		if !h.acked {
			return h.offset
		}
	}
	return q.cursor
}

// repeats reports whether a pop repeats the attempt that holds the queue.
func (q *queue) repeats(attempt string) bool {
	return attempt != "" && attempt == q.attempt &&
		slices.ContainsFunc(q.held, func(h heldMessage) bool { return h.current && !h.acked })
}

// blockedUntil returns the time from which an ordered pop may take from the queue.
func (q *queue) blockedUntil(attempt string) (until int64) {
	if q.repeats(attempt) {
		return 0
	}
	for _, h := range q.held {
		until = max(until, h.deadline)
	}
	return until
}

// hold applies an ordered take. Its offsets below the cursor are redeliveries.
func (t *Table) hold(q *queue, op *Op) {
	repeated := q.repeats(op.Attempt)
	t.setHeld(q, slices.DeleteFunc(q.held, func(h heldMessage) bool { return h.acked }))
	q.attempt = strings.Clone(op.Attempt)
	for i := 0; !repeated && i < len(q.held); i++ {
		q.held[i].current = false
	}
	for offset := range op.Offsets.All() {
		h := q.findHeld(offset)
		outsideAttempt := h != nil && repeated && !h.current
		switch {
		case h != nil && !outsideAttempt:
			if !repeated && !h.suspended {
				h.redeliveries++
			}
			h.popTime = op.PopTime
			h.deadline = op.Deadline
			h.suspended = false
			h.current = true
			h.ackSeen = false
			h.extendedTo = 0
		case h == nil && offset >= op.From:
			t.addHeld(q, op, offset)
		}
	}
}

func (t *Table) restoreOrdered(op *Op) {
	q := t.ensure(op.Key)
	q.cursor = op.To
	q.attempt = strings.Clone(op.Attempt)
	t.dropLines(q)
	for offset := range op.Offsets.All() {
		if n := len(q.held); n > 0 && q.held[n-1].offset >= offset { // The import is being repeated.
			t.setHeld(q, nil)
		}
		t.addHeld(q, op, offset)
	}
}

func (t *Table) addHeld(q *queue, op *Op, offset int64) {
	t.release(q, wordOf(offset))
	t.setHeld(q, append(q.held, heldMessage{
		offset: offset, deadline: op.Deadline, firstPopTime: op.PopTime, popTime: op.PopTime,
		redeliveries: op.Redeliveries, current: true,
	}))
}

func (t *Table) ackHeld(q *queue, offset, popTime int64) {
	if h := q.findHeld(offset); h.popTime != popTime {
		h.acked = true
		return
	}
	t.setHeld(q, slices.DeleteFunc(q.held, func(h heldMessage) bool { return h.offset == offset }))
}

// unorder converts the leases of a group that no longer pops in order, so that they expire.
func (t *Table) unorder(q *queue) {
	for _, h := range q.held {
		if w := wordOf(h.offset); !h.acked {
			t.grant(q, w.Index, grant{w.Bits, h.popTime, h.deadline, h.suspended})
		}
	}
	t.setHeld(q, nil)
}

func (t *Table) setHeld(q *queue, held []heldMessage) {
	t.open += int64(len(held) - len(q.held))
	q.held = held
	if len(held) == 0 {
		q.held = nil
	}
}
