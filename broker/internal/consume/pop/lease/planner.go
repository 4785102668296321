package lease

import "slices"

// Planner is the master's view of a Table: it adds the takes that are proposed but not applied, so
// that pops of one queue need not wait for each other's confirmation. It lasts for one term.
type Planner struct {
	table  *Table
	chains map[Key]*chain
	claims map[int64]*Claim // by Op.ID
	lastID int64
}

// chain is a sequence of proposed takes, each of which starts where the previous one ends.
type chain struct {
	key      Key
	next     int64
	takes    int
	messages int64
	attempt  string
	byKey    claimedLines
}

// Claim is a proposed take.
type Claim struct {
	// Granted is set when the take has been applied and was not void.
	Granted bool

	chain    *chain
	messages int64
	byKey    *lineClaim // nil for other takes
}

// Position says what a pop may take from a queue.
type Position struct {
	// Next is the first offset that is neither handed out nor claimed, or NotStarted.
	Next     int64
	InFlight int64
	// Held means that the queue has ordered leases, so a take is due even without new messages.
	Held bool
	// Open means that one of those messages is still to be delivered again. Until then, an ordered
	// pop takes no new message.
	Open bool
	// Repeated means that the pop repeats the attempt that holds or has claimed the queue.
	Repeated bool
	// BlockedUntil is the time from which the pop may take.
	BlockedUntil int64

	// ByKey means that the pop must take by key. Held then means that the head of a line is due, and
	// Open that no new message may join a line. Unless Held is set, the next head is due at NextDue.
	ByKey   bool
	NextDue int64
}

// NewPlanner returns a planner without claims.
func NewPlanner(t *Table) *Planner {
	for _, q := range t.queues {
		for i := range q.held {
			q.held[i].ackSeen = false
			q.held[i].extendedTo = 0
		}
	}
	return &Planner{table: t, chains: map[Key]*chain{}, claims: map[int64]*Claim{}}
}

// Position returns the position of a pop in a queue.
func (p *Planner) Position(k Key, ordered bool, attempt string) Position {
	pos := Position{Next: NotStarted}
	if q := p.table.queues[k]; q != nil {
		pos.Next = q.cursor
		pos.InFlight = q.leased
		pos.Held = q.isOrdered()
		if ordered {
			pos.Open = q.committed() != q.cursor
			pos.Repeated = q.repeats(attempt)
			pos.BlockedUntil = q.blockedUntil(attempt)
		}
	}
	if c := p.chains[k]; c != nil {
		hasBatch := c.messages > 0 || pos.Held
		if ordered && hasBatch {
			pos.Repeated = attempt != "" && attempt == c.attempt
			pos.BlockedUntil = Never
		}
		pos.Next = c.next
		pos.Held = false
		pos.InFlight += c.messages
	}
	return pos
}

// Redeliveries returns the rest of an ordered batch, from its first unacknowledged message on, or
// all messages in lines.
func (p *Planner) Redeliveries(k Key) (leases []Lease) {
	if q := p.table.queues[k]; q != nil {
		for _, h := range q.held {
			if !h.acked {
				leases = append(leases, h.lease(q))
			}
		}
		q.eachInLine(func(l Lease, _ delivery) bool {
			leases = append(leases, l)
			return true
		})
	}
	return leases
}

// Acknowledge returns the operation for the ack of a delivery, unless the ack has no effect.
//
// Ordered leases end only from the front, so that a redelivery has no gaps. An ack out of sequence
// is noted in its lease, and the ack that closes the gap ends them together. An ack that a
// redelivery has overtaken counts only for the first open message, and is otherwise only remembered.
func (p *Planner) Acknowledge(l Lease) (_ Op, ok bool) {
	op := l.OpFor(Ack, 0)
	q := p.table.queues[l.Key]
	if q == nil {
		return op, true
	}
	h := q.findHeld(l.Offset)
	switch {
	case h == nil:
		return op, true
	case h.popTime != l.PopTime || !h.current || p.chains[l.Key] != nil:
		h.ackedBefore = h.ackedBefore || h.matches(l.PopTime)
		if l.Offset > q.committed() {
			return l.OpFor(Remember, 0), !h.ackRemembered
		}
		return op, true
	}
	h.ackSeen = true
	h.ackedBefore = true
	open := slices.IndexFunc(q.held, func(h heldMessage) bool { return !h.processed() })
	if open < 0 {
		open = len(q.held)
	} else if q.held[open].offset < l.Offset {
		return l.OpFor(Extend, AckedEarly), true
	}
	op.Offsets = op.Offsets[:0]
	for _, h := range q.held[:open] {
		if !h.acked || h.offset == l.Offset {
			op.Offsets = op.Offsets.With(h.offset)
		}
	}
	return op, true
}

// Extendable reports whether a delivery has a lease for which no ack has arrived.
func (p *Planner) Extendable(l Lease) bool {
	if _, ok := p.table.Find(l.Key, l.Offset, l.PopTime); !ok {
		return false
	}
	h := p.table.queues[l.Key].findHeld(l.Offset)
	return h == nil || !h.processed()
}

// Reopen returns the operations that must precede an ordered take. They withdraw the acks out of
// sequence, which a redelivery makes void even if it has no room for their messages.
func (p *Planner) Reopen(k Key) (ops []Op) {
	q := p.table.queues[k]
	for i := 0; q != nil && i < len(q.held); i++ {
		if h := &q.held[i]; h.processed() && !h.acked {
			h.ackSeen = false
			ops = append(ops, h.lease(q).OpFor(Postpone, AckedEarly+1))
		}
	}
	return ops
}

// Claim registers a take and sets its ID and Chained. It keeps the strings of op. The caller must
// propose takes in the order of their claims, and call Resolve for each.
func (p *Planner) Claim(op *Op) *Claim {
	c := p.chains[op.Key]
	op.Chained = c != nil
	if c == nil {
		c = &chain{key: op.Key}
		p.chains[op.Key] = c
	}
	claim := &Claim{chain: c, messages: op.Offsets.Len()}
	c.next = op.To
	c.attempt = op.Attempt
	c.takes++
	c.messages += claim.messages
	p.lastID++
	op.ID = p.lastID
	p.claims[op.ID] = claim
	return claim
}

// Resolve ends a claim, because its take was applied or could not be appended. After a failure,
// pops start again from the table's cursor.
func (p *Planner) Resolve(id int64, granted bool) {
	claim := p.claims[id]
	if claim == nil {
		return
	}
	delete(p.claims, id)
	claim.Granted = granted
	c := claim.chain
	c.takes--
	c.messages -= claim.messages
	if claim.byKey != nil {
		c.byKey.add(claim.byKey, -1)
	}
	chainEnds := c.takes == 0 || !granted
	if chainEnds && p.chains[c.key] == c {
		delete(p.chains, c.key)
	}
}

// CommittedAfter predicts Progress.Committed for the time when a proposed operation and all before it are applied.
// It reports false for other operations than unordered takes and ordered acks, and for a queue without a cursor. A
// prediction is wrong if the operation turns out to be void, and the table then has the right offset.
func (p *Planner) CommittedAfter(op *Op) (offset int64, ok bool) {
	if op.Kind != Take && op.Kind != Ack {
		return 0, false
	}
	q := p.table.queues[op.Key]
	switch {
	case q == nil || q.cursor == NotStarted:
		return 0, false
	case op.Kind == Take:
		return op.To, op.Basis > p.table.fence
	case len(q.held) == 0:
		return 0, false
	}
	for i := range q.held {
		if h := &q.held[i]; !h.processed() {
			return h.offset, true
		}
	}
	return q.cursor, true
}

// Pending returns the number of unresolved claims.
func (p *Planner) Pending() int { return len(p.claims) }
