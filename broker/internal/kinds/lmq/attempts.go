package lmq

import "slices"

// A redelivery repeats all messages behind the first open one of a lease, also those that were acknowledged.
// It must not use up their attempts. No operation depends on the counts and no digest covers them, so it does
// no harm that a replica of 0.7.0 counts every redelivery.

// wasAcked reports whether the consumer has acknowledged a delivery of the message.
func (h *held) wasAcked() bool { return h.flags&(acked|ackedBefore) != 0 }

// lastingFlags returns the flags that the message brings into the next lease.
func (h *held) lastingFlags() heldFlags {
	if h.wasAcked() {
		return ackedBefore
	}
	return 0
}

// isSpared reports whether the next delivery of a message is free: it was put off, or it comes again only
// because of first, the first message of its lease.
func (h *held) isSpared(first *held) bool {
	if h.flags&suspended != 0 {
		return true
	}
	firstIsPutOff := first.flags&(delivered|suspended) == delivered|suspended
	hasNotFailed := h.wasAcked() || firstIsPutOff
	return h.offset != first.offset && hasNotFailed
}

// nextCount returns the number of earlier attempts that the next delivery of a message has.
func (h *held) nextCount(first *held, repeatsAttempt bool) int64 {
	if repeatsAttempt || h.isSpared(first) {
		return h.redeliveries
	}
	return h.redeliveries + 1
}

// find returns a message of the lease that the Take of a claim replaces, or nil.
func (c *Claim) find(offset int64) *held {
	if i := slices.IndexFunc(c.held, func(h held) bool { return h.offset == offset }); i >= 0 {
		return &c.held[i]
	}
	return nil
}

// IsSpent reports whether a message is acknowledged and has no attempt left. The Take must pass over it,
// because a proxy would make it a dead letter.
func (c *Claim) IsSpent(offset, maxAttempts int64, repeatsAttempt bool) bool {
	h := c.find(offset)
	return h != nil && h.wasAcked() && h.nextCount(&c.held[0], repeatsAttempt) >= maxAttempts
}

// IsFirstFailure reports whether the Take of a claim, which has given a message a count, is the first to charge it.
func (c *Claim) IsFirstFailure(offset, redeliveries int64) bool {
	h := c.find(offset)
	return h != nil && h.redeliveries == 0 && redeliveries > 0
}

// NoteAck takes note of an ack on the master, and reports whether it is the first for its message. An ack that a
// redelivery has overtaken ends no lease and is not logged, but it must keep its message from becoming a dead letter.
func (t *Table) NoteAck(k GroupKey, item *Item) (isFirst bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.groups[k]
	if g == nil {
		return false
	}
	l := t.leases[readerKey{t.findLite(g.parent, item.Name), g.id}]
	h := l.find(item.Offset)
	if h == nil || h.wasAcked() || item.PopTime > l.popTime {
		return false
	}
	h.flags |= ackedBefore
	return true
}
