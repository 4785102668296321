package lease

import (
	"cmp"
	"slices"
)

// claimedLines is what the proposed takes by key of a chain will do to the lines.
type claimedLines struct {
	takes    int
	waiting  int            // The number of entries that they do not lease.
	entered  map[uint64]int // The number of their entries in each line.
	heads    map[uint64]int // The lines whose present head they have claimed.
	attempts map[string]int
}

// lineClaim is the part of claimedLines that belongs to one take.
type lineClaim struct {
	waiting        int
	entered, heads []uint64
	attempt        string
}

// add counts a take in or out, for a sign of 1 or -1.
func (c *claimedLines) add(claim *lineClaim, sign int) {
	if c.entered == nil {
		c.entered = map[uint64]int{}
		c.heads = map[uint64]int{}
		c.attempts = map[string]int{}
	}
	c.takes += sign
	c.waiting += sign * claim.waiting
	for _, name := range claim.entered {
		count(c.entered, name, sign)
	}
	for _, name := range claim.heads {
		count(c.heads, name, sign)
	}
	if claim.attempt != "" {
		count(c.attempts, claim.attempt, sign)
	}
}

func count[K comparable](counts map[K]int, k K, n int) {
	counts[k] += n
	if counts[k] == 0 {
		delete(counts, k)
	}
}

// linesOf returns the lines of a queue, which may be nil, and what is claimed of them.
func (p *Planner) linesOf(k Key) (s *lines, claimed claimedLines) {
	if q := p.table.queues[k]; q != nil {
		s = q.lines
	}
	if c := p.chains[k]; c != nil {
		claimed = c.byKey
	}
	return s, claimed
}

// HasLines reports whether a queue has or will have lines. An ordered pop must then take by key.
func (p *Planner) HasLines(k Key) bool {
	s, claimed := p.linesOf(k)
	return s != nil || claimed.takes > 0
}

// Lines returns the number of lines that a queue will have after its proposed takes.
func (p *Planner) Lines(k Key) int64 {
	s, claimed := p.linesOf(k)
	n := int64(s.len() - s.waiting())
	for name := range claimed.entered {
		if s == nil || s.byName[name] == nil {
			n++
		}
	}
	return n
}

// PositionByKey is Position for a pop that takes by key. Unless admits is set, it only empties the lines.
func (p *Planner) PositionByKey(k Key, attempt string, admits bool, now int64) Position {
	pos := Position{ByKey: true, Next: NotStarted, NextDue: Never}
	s, claimed := p.linesOf(k)
	if q := p.table.queues[k]; q != nil {
		pos.Next = q.cursor
		pos.InFlight = q.leased
		pos.BlockedUntil = q.blockedUntil("")
		if len(q.held) > 0 {
			pos.Next = q.committed()
		}
	}
	if s != nil {
		pos.Repeated = s.attempts[attempt] > 0
		var due []*line
		due, pos.NextDue = s.due(now, claimed, 1)
		pos.Held = len(due) > 0 || pos.Repeated
	}
	pos.Open = !admits || s.waiting()+claimed.waiting >= MaxWaiting
	if pos.Open && !pos.Held {
		pos.BlockedUntil = Never
	}
	if c := p.chains[k]; c != nil {
		pos.Next = c.next
		repeatsClaim := claimed.attempts[attempt] > 0
		isBeingTaken := pos.Repeated && s.isClaimed(attempt, claimed)
		if repeatsClaim || isBeingTaken || c.takes > claimed.takes {
			pos.Repeated = repeatsClaim
			pos.BlockedUntil = Never
		}
	}
	return pos
}

// isClaimed reports whether a proposed take has claimed one of the heads that an attempt has taken.
func (s *lines) isClaimed(attempt string, claimed claimedLines) bool {
	for name := range claimed.heads {
		if l := s.byName[name]; l != nil && l.head.repeats(attempt) {
			return true
		}
	}
	return false
}

// due returns up to limit lines that are not claimed and whose head has no consumer. If those are
// fewer, next is the time at which the lease of another head ends, or Never.
func (s *lines) due(now int64, claimed claimedLines, limit int) (due []*line, next int64) {
	next = Never
	var visit func(i int)
	visit = func(i int) {
		if i >= s.heads.Len() || len(due) >= limit {
			return
		}
		l := s.heads.Items[i]
		if l.head.deadline > now {
			next = min(next, l.head.deadline)
			return
		}
		if claimed.heads[l.name] == 0 {
			due = append(due, l)
		}
		visit(2*i + 1)
		visit(2*i + 2)
	}
	visit(0)
	return due, next
}

// DueHeads returns up to limit heads that a pop can take, in the order of the queue. For a repeated
// attempt they are those of its first try. The heads in acked are not to be delivered, but ended.
func (p *Planner) DueHeads(k Key, attempt string, now int64, limit int) (due, acked []Lease) {
	s, claimed := p.linesOf(k)
	if s == nil {
		return nil, nil
	}
	var found []*line
	if s.attempts[attempt] == 0 {
		found, _ = s.due(now, claimed, limit)
	} else {
		found = slices.DeleteFunc(slices.Clone(s.heads.Items), func(l *line) bool { return !l.head.repeats(attempt) })
	}
	slices.SortFunc(found, func(a, b *line) int { return cmp.Compare(a.offsets[0], b.offsets[0]) })
	for _, l := range found {
		head := l.head.lease(p.table.queues[k], l.offsets[0])
		if l.head.acked {
			acked = append(acked, head)
		} else {
			due = append(due, head)
		}
	}
	return due, acked
}

// StillDue reports whether no other pop has claimed or taken one of the heads from DueHeads.
func (p *Planner) StillDue(k Key, heads []Lease) bool {
	s, claimed := p.linesOf(k)
	for _, head := range heads {
		l := s.find(head.Offset)
		if l == nil || claimed.heads[l.name] > 0 {
			return false
		}
		if l.head.popTime != head.PopTime || l.head.deadline != head.Deadline {
			return false
		}
	}
	return true
}

// ClaimByKey is Claim for a take whose Offsets are among the heads, which must be StillDue. It adds
// up to room entries to Offsets, namely those that begin a line. No other pop gets one of the heads
// until the take is resolved, so the caller can end those that it does not lease.
func (p *Planner) ClaimByKey(op *Op, heads []Lease, room int) *Claim {
	s, claimed := p.linesOf(op.Key)
	own := &lineClaim{}
	for _, head := range heads {
		own.heads = append(own.heads, s.find(head.Offset).name)
	}
	for _, e := range op.Entries {
		inTable := s != nil && s.byName[e.Line] != nil
		beginsLine := !inTable && claimed.entered[e.Line] == 0 && !slices.Contains(own.entered, e.Line)
		if beginsLine && room > 0 {
			op.Offsets = op.Offsets.With(e.Offset)
			room--
		} else {
			own.waiting++
		}
		own.entered = append(own.entered, e.Line)
	}
	if len(op.Offsets) > 0 {
		own.attempt = op.Attempt
	}
	claim := p.Claim(op)
	claim.byKey = own
	claim.chain.byKey.add(own, 1)
	return claim
}
