package lmq

import (
	"maps"
	"slices"
)

// scanStep is the number of queues that a scan looks at before it lets others have the lock.
const scanStep = 4096

// scan calls f, under the lock, for the lite topics of a parent.
func (t *Table) scan(parentName string, f func(id slot, e *entry)) {
	for id, done := slot(1), false; !done; {
		t.mu.Lock()
		p := t.parentsByName[parentName]
		for end := min(id+scanStep, t.entries.end+1); p != nil && id < end; id++ {
			if e := t.entries.at(id); e.parent == p.index {
				f(id, e)
			}
		}
		done = p == nil || id > t.entries.end
		t.mu.Unlock()
	}
}

// Counts holds the sizes of a table.
type Counts struct {
	// Queues counts the LMQs and lite topics that have had a message.
	Queues                 int
	Clients, Subscriptions int
	Offsets, Leases        int
	// Unsaved counts the units that wait for a checkpoint.
	Unsaved int64
}

// Counts returns the sizes of the table.
func (t *Table) Counts() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Counts{
		Queues: t.filled, Clients: len(t.clientsByID), Subscriptions: t.subscriptions,
		Offsets: t.links.len() - t.subscriptions, Leases: len(t.leases), Unsaved: t.tail.len(),
	}
}

// Parents returns the number of lite topics of each topic that has any.
func (t *Table) Parents() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := map[string]int{}
	for name, p := range t.parentsByName {
		if p.filled > 0 {
			counts[name] = p.filled
		}
	}
	return counts
}

// Groups returns the groups that have had a client or an offset.
func (t *Table) Groups() (keys []GroupKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range t.sortedGroups() {
		keys = append(keys, g.GroupKey)
	}
	return keys
}

// Clients returns the ids of a group's clients in order.
func (t *Table) Clients(k GroupKey) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if g := t.groups[k]; g != nil {
		return slices.Sorted(maps.Keys(g.clients))
	}
	return nil
}

// Subscriptions returns the lite topics of a client in no order, and whether it is registered.
func (t *Table) Subscriptions(k GroupKey, clientID string) (names []string, registered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.clientLocked(k, clientID)
	if c == nil {
		return nil, false
	}
	names = make([]string, 0, len(c.queues))
	for id := range c.queues {
		names = append(names, t.entries.at(id).name)
	}
	return names, true
}

// Registered reports whether a client belongs to a group.
func (t *Table) Registered(k GroupKey, clientID string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clientLocked(k, clientID) != nil
}

func (t *Table) clientLocked(k GroupKey, clientID string) *client {
	if g := t.groups[k]; g != nil {
		return g.clients[clientID]
	}
	return nil
}

// Subscriber is a client that subscribes to a lite topic.
type Subscriber struct{ Group, Client string }

// Subscribers returns the clients that subscribe to a lite topic.
func (t *Table) Subscribers(parent, name string) (list []Subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id := t.findLite(t.parentsByName[parent], name); id != none {
		for l := range t.linksOf(id) {
			if c := t.clientsByID[l.owner]; c != nil {
				list = append(list, Subscriber{c.group.Group, c.name})
			}
		}
	}
	return list
}

// Progress says how far a group has come in a lite topic.
type Progress struct {
	Name    string
	Created int64
	// Offset is the group's, or NoOffset. The lite topic has the messages in [Min, End).
	Offset, Min, End int64
	// InFlight counts the messages that were delivered and are not acknowledged.
	InFlight int64
	// LastMs is the store time of the last message, rounded up to a second.
	LastMs int64
}

// Next returns the offset of the first message that the group has not consumed.
func (p Progress) Next() int64 { return max(p.Offset, p.Min) }

// Lag returns the number of messages that the group has not consumed.
func (p Progress) Lag() int64 { return max(0, p.End-p.Next()) }

// progress returns the progress of g, which may be nil.
func (t *Table) progress(id slot, g *group) Progress {
	e := t.entries.at(id)
	p := Progress{Name: e.name, Created: e.created, Offset: NoOffset, Min: e.min, End: e.next}
	p.LastMs = int64(e.lastSecond) * 1000
	if g == nil {
		return p
	}
	p.Offset = t.offsetOf(id, g)
	p.Min = t.firstFor(id, p.Offset)
	if l := t.leases[readerKey{id, g.id}]; l != nil {
		for _, h := range l.held {
			if h.flags&(delivered|acked) == delivered {
				p.InFlight++
			}
		}
	}
	return p
}

// Progress returns a group's progress in a lite topic, which need not exist.
func (t *Table) Progress(k GroupKey, name string) Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id := t.findLite(t.parentsByName[k.Parent], name); id != none {
		return t.progress(id, t.groups[k])
	}
	return Progress{Name: name, Offset: NoOffset}
}

// reads reports whether a group, which may be nil, consumes a queue or has done so.
func (m *memory) reads(id slot, g *group, pattern string) bool {
	if pattern != "" && Matches(pattern, m.entries.at(id).name) {
		return true
	}
	if g == nil {
		return false
	}
	for l := range m.linksOf(id) {
		c := m.clientsByID[l.owner]
		isSubscription := c != nil && c.group == g
		if l.owner == g.id || isSubscription {
			return true
		}
	}
	return false
}

// isBehind reports whether a group, which may be nil, has not reached the end of a queue.
func (m *memory) isBehind(id slot, g *group) bool {
	return g == nil || m.offsetOf(id, g) < m.entries.at(id).next
}

// EachBehind calls f for the lite topics in which a group has lag. They are those that it has an
// offset in or subscribes to, and those that match a wildcard group's pattern. f must be quick, and
// must not call the table.
func (t *Table) EachBehind(k GroupKey, pattern string, f func(Progress)) {
	t.scan(k.Parent, func(id slot, e *entry) {
		g := t.groups[k]
		if !t.isBehind(id, g) || !t.reads(id, g, pattern) {
			return
		}
		if p := t.progress(id, g); p.Min < p.End {
			f(p)
		}
	})
}

// Expired returns up to limit items for an Expire: the lite topics of a parent whose last message was
// stored before a time and that nobody has yet to read. A message counts as read once it has left the
// log, or once one group has consumed it and no other group that reads the lite topic still needs it.
// A lite topic stays until its overtaken groups have been moved on, and while it has copies, which the next one
// of its name would take for its own.
// patterns holds those of the parent's wildcard groups, by group. pulled holds the lowest offset of the
// ordinary groups by lite topic, or NoOffset for one that must stay.
func (t *Table) Expired(parent string, beforeMs int64, patterns map[string]string, pulled map[string]int64,
	limit int,
) (items []Item) {
	t.scan(parent, func(id slot, e *entry) {
		offset, isPulled := pulled[e.name]
		isOnlySubscribed := e.next == 0 && e.links != none
		if isOnlySubscribed || int64(e.lastSecond)*1000 > beforeMs || len(items) == limit || offset == NoOffset {
			return
		}
		hasReader := e.links != none
		if isPulled {
			hasReader = offset >= e.next
		}
		expired := e.min == e.next && !t.uncounted(id)
		if !expired && hasReader {
			expired = t.consumed(id, parent, patterns)
		}
		if expired && !t.hasCopies(id) {
			items = append(items, Item{Name: e.name, Created: e.created, Offset: e.min, End: e.next})
		}
	})
	return items
}

func (m *memory) consumed(id slot, parent string, patterns map[string]string) bool {
	e := m.entries.at(id)
	for name, pattern := range patterns {
		if g := m.groups[GroupKey{name, parent}]; Matches(pattern, e.name) && m.isBehind(id, g) {
			return false
		}
	}
	return !m.awaited(id)
}

// awaited reports whether a group that subscribes to a queue, or has an offset in it, is not at its end.
func (m *memory) awaited(id slot) bool {
	for l := range m.linksOf(id) {
		g := m.groupsByID[l.owner]
		if g == nil {
			g = m.clientsByID[l.owner].group
		}
		if m.offsetOf(id, g) < m.entries.at(id).next {
			return true
		}
	}
	return false
}

// Delivery says what has become of a delivered message.
type Delivery int

const (
	// Gone means that it was acknowledged or delivered again, or never was delivered.
	Gone Delivery = iota
	// Invisible means that its lease runs.
	Invisible
	// Overdue means that its lease has run out, and that it has not been delivered again yet.
	Overdue
)

// Delivery returns the state of the message that an item names by its Offset and PopTime, and the end
// of its lite topic.
func (t *Table) Delivery(k GroupKey, item *Item) (_ Delivery, end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := t.findLite(t.parentsByName[k.Parent], item.Name)
	g := t.groups[k]
	if id == none {
		return Gone, 0
	}
	end = t.entries.at(id).next
	if g == nil {
		return Gone, end
	}
	switch _, h := t.findDelivery(g, item); {
	case h == nil:
		return Gone, end
	case h.deadline <= t.clock.Ms():
		return Overdue, end
	}
	return Invisible, end
}

// Location describes one message of a lite topic in one group.
type Location struct {
	Progress
	// Reads is set if the group subscribes to the lite topic or has an offset in it.
	Reads bool
	// Leased is set while a consumer has the message, until UntilMs on the wall clock.
	Leased                bool
	UntilMs, Redeliveries int64
}

// Locate returns the state of the message at an offset. pattern is as in EachBehind.
func (t *Table) Locate(k GroupKey, pattern, name string, offset int64) (l Location) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := t.findLite(t.parentsByName[k.Parent], name)
	g := t.groups[k]
	if id == none {
		return l
	}
	l.Progress = t.progress(id, g)
	l.Reads = t.reads(id, g, pattern)
	if g != nil {
		if h := t.leases[readerKey{id, g.id}].find(offset); h != nil {
			l.Leased = true
			l.UntilMs = h.sinceMs + h.invisibleMs
			l.Redeliveries = h.redeliveries
		}
	}
	return l
}

// IsLeased reports whether a message of a lite topic is invisible to a group.
func (t *Table) IsLeased(k GroupKey, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := t.findLite(t.parentsByName[k.Parent], name)
	g := t.groups[k]
	if id == none || g == nil {
		return false
	}
	l := t.leases[readerKey{id, g.id}]
	return l != nil && l.deadline > t.clock.Ms()
}
