package lmq

import (
	"path"
	"slices"
)

// fifo is a list of queues in the order in which they were offered.
type fifo struct {
	slots []slot
	first int
}

func (f *fifo) len() int { return len(f.slots) - f.first }

func (f *fifo) push(id slot) {
	if f.first > len(f.slots)/2 {
		f.slots = append(f.slots[:0], f.slots[f.first:]...)
		f.first = 0
	}
	f.slots = append(f.slots, id)
}

func (f *fifo) pop() slot {
	id := f.slots[f.first]
	f.first++
	if f.len() == 0 && cap(f.slots) > pageSize {
		*f = fifo{}
	}
	return id
}

// Matches reports whether a wildcard group's pattern, in which * and ? are special, covers a name.
func Matches(pattern, name string) bool {
	if pattern == "*" {
		return true
	}
	ok, _ := path.Match(pattern, name) // A malformed pattern matches nothing.
	return ok
}

// available reports whether a group has unread messages in a queue, and no batch in flight.
func (t *Table) available(id slot, g *group) bool {
	k := readerKey{id, g.id}
	offset := t.offsetOf(id, g)
	if _, claimed := t.claimed[k]; claimed || max(offset, t.firstFor(id, offset)) >= t.entries.at(id).next {
		return false
	}
	l := t.leases[k]
	return l == nil || l.index < 0
}

// offerLocked puts an available queue into the ready lists of a group.
func (t *Table) offerLocked(id slot, g *group) {
	if !t.available(id, g) {
		return
	}
	t.offerToWildcardLocked(id, g)
	for l := range t.linksOf(id) {
		if c := t.clientsByID[l.owner]; c != nil && c.group == g {
			t.offerToClientLocked(id, c, l)
		}
	}
}

// offerToAllLocked is offerLocked for every group of a queue.
func (t *Table) offerToAllLocked(id slot) {
	p := t.parents[t.entries.at(id).parent]
	if p == nil {
		return
	}
	for _, g := range p.wildcards {
		if t.available(id, g) {
			t.offerToWildcardLocked(id, g)
		}
	}
	for l := range t.linksOf(id) {
		if c := t.clientsByID[l.owner]; c != nil && l.offset == 0 && t.available(id, c.group) {
			t.offerToClientLocked(id, c, l)
		}
	}
}

func (t *Table) offerToWildcardLocked(id slot, g *group) {
	if g.pattern != "" && Matches(g.pattern, t.entries.at(id).name) && g.listed.add(id) {
		g.ready.push(id)
		if g.ready.len() == 1 && t.Ready != nil {
			t.Ready(g.GroupKey, "")
		}
	}
}

func (t *Table) offerToClientLocked(id slot, c *client, subscription *link) {
	if subscription.offset != 0 {
		return
	}
	subscription.offset = 1
	c.ready.push(id)
	if c.ready.len() > 2*len(c.queues)+pageSize { // Nobody pops on a follower.
		t.compactReady(c)
	}
	if c.ready.len() == 1 && t.Ready != nil {
		t.Ready(c.group.GroupKey, c.name)
	}
}

// compactReady drops the repeated entries of a ready list, and those of ended subscriptions.
func (m *memory) compactReady(c *client) {
	seen := map[slot]bool{}
	old := c.ready
	c.ready = fifo{}
	for old.len() > 0 {
		id := old.pop()
		if _, subscribed := c.queues[id]; subscribed && !seen[id] {
			seen[id] = true
			c.ready.push(id)
		}
	}
}

// Consumer says on whose behalf lite topics are claimed.
type Consumer struct {
	GroupKey
	Client string
	// Pattern is that of a wildcard group, and otherwise empty.
	Pattern string
}

// Claim is the sole right to propose a Take from a lite topic for a group. Item holds the Take's
// preconditions. It must be released, after the Take has been applied if there is one.
type Claim struct {
	Item
	// From is the offset of the first message to deliver, and To is the end of those that may be.
	From, To int64

	key readerKey
	// held and leaseEnd are those of the lease that the Take replaces.
	held     []held
	leaseEnd int64
}

func (t *Table) claim(id slot, g *group) Claim {
	e := t.entries.at(id)
	k := readerKey{id, g.id}
	t.claimed[k] = struct{}{}
	c := Claim{Item: Item{
		Name: e.name, Created: e.created, Offset: t.offsetOf(id, g), PopTime: t.leases[k].lastPopTime(),
	}}
	c.From = max(c.Offset, t.firstFor(id, c.Offset))
	c.To = e.next
	c.key = k
	if l := t.leases[k]; l != nil {
		c.held = slices.Clone(l.held)
		c.leaseEnd = l.end
	}
	if c.leaseEnd > c.From { // As in an ordered pop, a redelivery has no new messages.
		c.To = c.leaseEnd
	}
	return c
}

func (g *group) setPattern(pattern string) {
	g.pattern = pattern
	g.ready = fifo{}
	g.listed = nil
	p := g.parent
	p.wildcards = slices.DeleteFunc(p.wildcards, func(other *group) bool { return other == g })
	if pattern != "" {
		p.wildcards = append(p.wildcards, g)
	}
}

// readyListLocked returns the list from which a consumer takes, or nil if it has none.
func (t *Table) readyListLocked(who Consumer) (*group, *client, *fifo) {
	g := t.groups[who.GroupKey]
	unregistered := g != nil && who.Pattern == "" && g.clients[who.Client] == nil
	if g == nil || unregistered {
		return nil, nil, nil
	}
	if g.pattern != who.Pattern {
		g.setPattern(who.Pattern)
		for id := range t.children(g.parent) {
			t.offerLocked(id, g)
		}
	}
	if c := g.clients[who.Client]; who.Pattern == "" {
		return g, c, &c.ready
	}
	return g, nil, &g.ready
}

// nextLocked returns the first available queue of a ready list, or none. c is nil for a wildcard group.
func (t *Table) nextLocked(g *group, c *client, list *fifo, remove bool) slot {
	for list != nil && list.len() > 0 {
		id := list.slots[list.first]
		e := t.entries.at(id) // The slot may belong to another queue by now.
		var subscription *link
		if c != nil {
			subscription = t.findLink(id, c.id)
		}
		matchesWildcard := c == nil && e.parent == g.parent.index && Matches(g.pattern, e.name)
		covered := subscription != nil || matchesWildcard
		found := covered && t.available(id, g)
		if remove || !found {
			list.pop()
			if subscription != nil {
				subscription.offset = 0
			} else if c == nil {
				g.listed.remove(id)
			}
		}
		if found {
			return id
		}
	}
	return none
}

// HasReady reports whether Claim would succeed. If not, Ready is called before it would.
func (t *Table) HasReady(who Consumer) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, c, list := t.readyListLocked(who)
	return t.nextLocked(g, c, list, false) != none
}

// Claim returns the lite topic that has waited longest for a consumer, if there is one.
func (t *Table) Claim(who Consumer) (Claim, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, c, list := t.readyListLocked(who)
	if id := t.nextLocked(g, c, list, true); id != none {
		return t.claim(id, g), true
	}
	return Claim{}, false
}

// ClaimAgain returns the batches that an attempt of the consumer has in flight, whose reply was lost.
func (t *Table) ClaimAgain(who Consumer, attempt string) (claims []Claim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	g, c, _ := t.readyListLocked(who)
	for _, l := range t.attempts[attempt] {
		_, claimed := t.claimed[l.key]
		if g == nil || l.key.group != g.id || claimed {
			continue
		}
		if c != nil && t.findLink(l.key.queue, c.id) == nil { // The client has unsubscribed since.
			continue
		}
		var end int64
		for _, h := range l.held {
			if h.flags&delivered != 0 {
				end = h.offset + 1
			}
		}
		if end > t.firstFor(l.key.queue, l.held[0].offset) {
			claim := t.claim(l.key.queue, g)
			claim.To = end
			claims = append(claims, claim)
		}
	}
	return claims
}

// Release ends claims. For those that a Take at popTime has leased, it calls granted with the index
// of the claim, each message's number of earlier attempts, and whether one of those was acknowledged.
// granted must not call the table.
func (t *Table) Release(
	claims []Claim, popTime int64, granted func(claim int, offset, redeliveries int64, wasAcked bool),
) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range claims {
		k := claims[i].key
		delete(t.claimed, k)
		g := t.groupsByID[k.group]
		if g == nil || k.queue > t.entries.end || t.entries.at(k.queue).created == 0 {
			continue
		}
		if l := t.leases[k]; l != nil && l.popTime == popTime && t.entries.at(k.queue).created == claims[i].Created {
			for _, h := range l.held {
				if h.flags&delivered != 0 {
					granted(i, h.offset, h.redeliveries, h.wasAcked())
				}
			}
		}
		if t.entries.at(k.queue).parent == g.parent.index {
			t.offerLocked(k.queue, g)
		}
	}
}
