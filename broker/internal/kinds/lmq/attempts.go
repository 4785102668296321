package lmq

import (
	"slices"

	poplease "github.com/castor-mq/castor/broker/internal/consume/pop/lease"
)

// A redelivery repeats all messages behind the first open one of a lease, also those that were acknowledged.
// It counts for those too, because applications look for duplicates by the count. The table therefore remembers
// their acks, so that the master can keep them from becoming dead letters. No operation depends on the counts
// and no digest covers them.

// wasAcked reports whether the consumer has acknowledged a delivery of the message.
func (h *held) wasAcked() bool { return h.flags&(acked|ackedBefore) != 0 }

// lastingFlags returns the flags that the message brings into the next lease.
func (h *held) lastingFlags() heldFlags {
	if h.wasAcked() {
		return ackedBefore
	}
	return 0
}

// isSpared reports whether the next delivery of a message is free: it was put off, or it is not acknowledged
// and first, the first message of its lease, was put off.
func (h *held) isSpared(first *held) bool {
	if h.flags&(suspended|acked) == suspended {
		return true
	}
	firstIsPutOff := first.flags&(delivered|suspended) == delivered|suspended
	return firstIsPutOff && !h.wasAcked()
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

// IsSpent reports whether the Take must pass over an acknowledged message, and not repeat it.
func (c *Claim) IsSpent(offset, maxAttempts int64, repeatsAttempt bool) bool {
	h := c.find(offset)
	if h == nil || !h.wasAcked() {
		return false
	}
	hasFailed := h.flags&(delivered|suspended|acked) == delivered && !repeatsAttempt
	m := poplease.Acked{
		Redeliveries: h.redeliveries, HasJustFailed: h == &c.held[0] && hasFailed, IsFirstAck: h.flags&ackedBefore == 0,
	}
	return m.IsSpent(maxAttempts)
}

// IsFirstFailure reports whether the Take of a claim, which has given a message a count, is the first to charge it.
func (c *Claim) IsFirstFailure(offset, redeliveries int64) bool {
	h := c.find(offset)
	return h != nil && h.redeliveries == 0 && redeliveries > 0 && !h.wasAcked()
}

// IsFirstAck reports whether an ack is the first for a message that is still leased.
func (t *Table) IsFirstAck(k GroupKey, item *Item) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.groups[k]
	if g == nil {
		return false
	}
	_, h := t.findUnacked(g, item)
	return h != nil
}

// findUnacked returns the leased message of which an item names any delivery, unless one was acknowledged.
func (m *memory) findUnacked(g *group, item *Item) (*lease, *held) {
	l := m.leases[readerKey{m.findLite(g.parent, item.Name), g.id}]
	if h := l.find(item.Offset); h != nil && !h.wasAcked() && item.PopTime <= l.popTime {
		return l, h
	}
	return nil, nil
}

// rememberAck applies an ack that a redelivery has overtaken. It ends no lease.
func (m *memory) rememberAck(g *group, item *Item) {
	if l, h := m.findUnacked(g, item); h != nil {
		h.flags |= ackedBefore
		m.changed.add(l.key.queue)
	}
}
