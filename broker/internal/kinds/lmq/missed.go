package lmq

// started reports whether a group has taken from a lite topic. Only a rewind leaves the offset 0 without
// a lease, and it asks for the messages that are left.
func started(offset, popTime int64) bool { return offset > 0 || popTime != 0 }

// Started reports whether the group is owed the messages from its offset on.
func (c *Claim) Started() bool { return started(c.Offset, c.PopTime) }

// Owes reports whether the group has neither acknowledged a message of the claim nor passed it before.
func (c *Claim) Owes(offset int64) bool {
	if offset >= c.leaseEnd {
		return true
	}
	h := c.find(offset)
	return h != nil && !h.wasAcked()
}

// Finish returns the number of owed messages that the Take of a claim passes. It moves End past those
// that the earlier lease has passed after its last message, so that no later Take counts them again.
func (c *Claim) Finish() (passed int64) {
	if n := len(c.held); n > 0 && c.held[n-1].offset < c.End {
		c.End = max(c.End, c.leaseEnd)
	}
	passed = max(c.End-max(c.Offset, c.leaseEnd), 0)
	for _, h := range c.held {
		if h.offset < c.End && !h.wasAcked() {
			passed++
		}
	}
	for _, offset := range c.Messages {
		if c.Owes(offset) {
			passed--
		}
	}
	return passed
}

// overtaken reports whether a link is the offset of a started group, and the queue begins after it.
func (t *Table) overtaken(id slot, l *link) bool {
	return t.groupsByID[l.owner] != nil && l.offset < t.firstFor(id, l.offset) &&
		started(l.offset, t.leases[readerKey{id, l.owner}].lastPopTime())
}

// uncounted reports whether a queue has an overtaken group.
func (t *Table) uncounted(id slot) bool {
	for l := range t.linksOf(id) {
		if t.overtaken(id, l) {
			return true
		}
	}
	return false
}

// ClaimOvertaken returns up to limit claims for a Take without messages, and their number. They move the
// offsets of groups to the starts of a parent's lite topics that begin after them, unless a lease runs there.
func (t *Table) ClaimOvertaken(parent string, limit int) (claims map[GroupKey][]Claim, n int) {
	claims = map[GroupKey][]Claim{}
	t.scan(parent, func(id slot, e *entry) {
		if e.min == 0 || n == limit {
			return
		}
		for link := range t.linksOf(id) {
			if n == limit || !t.overtaken(id, link) {
				continue
			}
			g := t.groupsByID[link.owner]
			k := readerKey{id, link.owner}
			_, claimed := t.claimed[k]
			l := t.leases[k]
			leased := l != nil && l.deadline > t.clock.Ms()
			if !claimed && !leased {
				c := t.claim(id, g)
				c.End = t.firstFor(id, link.offset)
				claims[g.GroupKey] = append(claims[g.GroupKey], c)
				n++
			}
		}
	})
	return claims, n
}
