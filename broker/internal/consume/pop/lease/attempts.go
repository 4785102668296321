package lease

// A redelivery of an ordered batch repeats all messages behind its first open one, also those that were
// acknowledged. It counts for those too, because applications look for duplicates by the count. The table
// therefore remembers their acks, so that the master can keep them from becoming dead letters.

// wasAcked reports whether the consumer has acknowledged a delivery of the message.
func (h *heldMessage) wasAcked() bool { return h.ackRemembered || h.ackedBefore || h.processed() }

// openMessages returns the messages of an ordered batch that a redelivery can have.
func (p *Planner) openMessages(k Key) (open []*heldMessage) {
	q := p.table.queues[k]
	for i := 0; q != nil && i < len(q.held); i++ {
		if h := &q.held[i]; !h.acked {
			open = append(open, h)
		}
	}
	return open
}

// Remember returns the operations that log the acks which an ordered take is about to withdraw. They must
// precede those of Reopen.
func (p *Planner) Remember(k Key) (ops []Op) {
	for _, h := range p.openMessages(k) {
		if h.wasAcked() && !h.ackRemembered {
			ops = append(ops, h.lease(p.table.queues[k]).OpFor(Remember, 0))
		}
	}
	return ops
}

func (t *Table) remember(op *Op) {
	q := t.queues[op.Key]
	if q == nil {
		return
	}
	for offset := range op.Offsets.All() {
		if h := q.findHeld(offset); h != nil && h.matches(op.PopTime) {
			h.ackRemembered = true
		}
	}
}

// Spare returns the operations that keep an ordered take from charging the unacknowledged messages behind one
// that is put off. A repeated attempt needs none, because it charges nothing.
//
// There are none while a lease of the queue runs, because they would end it. Only a repeated attempt can take then.
func (p *Planner) Spare(k Key, now int64) (ops []Op) {
	open := p.openMessages(k)
	firstIsPutOff := len(open) > 0 && open[0].current && open[0].suspended
	q := p.table.queues[k]
	if !firstIsPutOff || q.blockedUntil("") > now {
		return nil
	}
	for _, h := range open {
		if h.suspended || h.wasAcked() {
			continue
		}
		deadline := int64(AckedEarly + 1)
		if h.extendedTo > now { // That extension is not applied yet, and must void the take.
			deadline = h.extendedTo
		}
		ops = append(ops, h.lease(q).OpFor(Suspend, deadline))
	}
	return ops
}

// Spent returns the messages of an ordered batch that the caller must end and not repeat. See Acked.IsSpent.
func (p *Planner) Spent(k Key, attempt string, maxAttempts int64) (spent []Lease) {
	q := p.table.queues[k]
	for i, h := range p.openMessages(k) {
		hasFailed := h.current && !h.suspended && !h.processed() && !q.repeats(attempt)
		m := Acked{
			Redeliveries: h.redeliveries, HasJustFailed: i == 0 && hasFailed,
			IsFirstAck: h.processed() && !h.ackRemembered,
		}
		if h.wasAcked() && m.IsSpent(maxAttempts) {
			spent = append(spent, h.lease(q))
		}
	}
	return spent
}

// Extend returns an operation of the kind Extend or Suspend for a delivery that is Extendable.
func (p *Planner) Extend(l Lease, kind Kind, deadline int64) Op {
	if h := p.table.queues[l.Key].findHeld(l.Offset); h != nil {
		h.extendedTo = deadline
	}
	return l.OpFor(kind, deadline)
}
