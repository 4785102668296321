package lease

import "strings"

// Keeping asks for the renewal of a live client's ordered leases.
type Keeping struct {
	// Holder begins the attempt ids of the client's pops.
	Holder        string
	Now, Deadline int64
	// OldestPopTime is that of the oldest delivery that is still renewed.
	OldestPopTime int64
}

// Keep returns the operations that renew a client's ordered leases in a queue.
//
// It renews only running leases that are suspended, which is how a proxy records that a message has
// reached its client. Any other message may have been lost on the way, and must come again. A
// delivery that is too old loses the mark, so that its end counts as a retry.
func (p *Planner) Keep(k Key, ask Keeping) (ops []Op) {
	q := p.table.queues[k]
	if q == nil {
		return nil
	}
	keep := func(l Lease, attempt string) {
		isHeld := l.Suspended && l.Deadline > ask.Now && strings.HasPrefix(attempt, ask.Holder)
		switch {
		case !isHeld || !p.Extendable(l):
		case l.PopTime < ask.OldestPopTime:
			ops = append(ops, l.OpFor(Extend, l.Deadline))
		default:
			ops = append(ops, l.OpFor(Postpone, ask.Deadline))
		}
	}
	for _, h := range q.held {
		keep(h.lease(q), q.attempt)
	}
	if q.lines != nil {
		for _, l := range q.lines.heads.Items {
			keep(l.head.lease(q, l.offsets[0]), l.head.attempt)
		}
	}
	return ops
}
