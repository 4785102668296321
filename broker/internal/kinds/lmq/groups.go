package lmq

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/heap"
)

// NoOffset is the offset of a group that has not started on a lite topic.
const NoOffset = -1

type group struct {
	GroupKey
	id      ownerID
	parent  *parent
	clients map[string]*client

	// The remaining fields are not derived from the log. pattern is empty unless a client has asked
	// for the lite topics of a wildcard group, which are then offered in ready.
	pattern string
	ready   fifo
	listed  slotSet // the members of ready
}

type client struct {
	name   string
	id     ownerID
	group  *group
	user   userID
	queues map[slot]struct{} // its subscriptions
	ready  fifo              // It is not derived from the log, and may name queues that have nothing.
}

// consumers holds the groups of lite topics.
type consumers struct {
	links pool[link]
	// farLinks holds the links that have been behind the first longList of their queue.
	farLinks map[linkKey]slot

	groups        map[GroupKey]*group
	groupsByID    map[ownerID]*group
	clientsByID   map[ownerID]*client
	lastOwner     ownerID
	subscriptions int
	// ownersChanged counts the changes of groups and clients, and ownersSaved is its saved value.
	ownersChanged, ownersSaved uint64

	// Invariant: a lease that is removed from leases is not in running, attempts or marked.
	leases   map[readerKey]*lease
	running  heap.Heap[*lease]
	attempts map[string][]*lease // by the id of the attempt that took them
	// marked holds the leases that have had a Mark, by the receipt.Holder of their attempts.
	marked  map[string]map[*lease]struct{}
	claimed map[readerKey]struct{}
}

func newConsumers() consumers {
	return consumers{
		running: newLeaseHeap(),
		groups:  map[GroupKey]*group{}, groupsByID: map[ownerID]*group{}, clientsByID: map[ownerID]*client{},
		farLinks: map[linkKey]slot{},
		leases:   map[readerKey]*lease{}, attempts: map[string][]*lease{}, claimed: map[readerKey]struct{}{},
		marked: map[string]map[*lease]struct{}{},
	}
}

func (m *memory) nextOwner() ownerID {
	m.lastOwner++
	m.ownersChanged++
	return m.lastOwner
}

func (m *memory) ensureGroup(k GroupKey) *group {
	if g := m.groups[k]; g != nil {
		return g
	}
	return m.addGroup(k, m.nextOwner())
}

func (m *memory) addGroup(k GroupKey, id ownerID) *group {
	p := m.ensureParent(k.Parent)
	g := &group{GroupKey: GroupKey{strings.Clone(k.Group), p.name}, id: id, parent: p, clients: map[string]*client{}}
	m.groups[g.GroupKey] = g
	m.groupsByID[id] = g
	return g
}

func (m *memory) addClient(g *group, name, user string, id ownerID) *client {
	c := &client{name: strings.Clone(name), id: id, group: g, queues: map[slot]struct{}{}}
	if usageOfClient(name) != (usage{}) { // Any other is charged nothing, and its user need not be saved.
		c.user = m.users.ensure(user)
	}
	g.clients[c.name] = c
	m.clientsByID[id] = c
	m.charge(g.parent.index, c.user, 1, usageOfClient(name))
	return c
}

// removeIfUnused removes a queue that has neither links nor an offset to go on from.
func (m *memory) removeIfUnused(id slot) {
	if e := m.entries.at(id); e.next == 0 && e.links == none {
		m.remove(id)
	}
}

// offsetOf returns a group's offset in a queue.
func (m *memory) offsetOf(id slot, g *group) int64 {
	if l := m.findLink(id, g.id); l != nil {
		return l.offset
	}
	return NoOffset
}

func (m *memory) setOffset(id slot, g *group, offset int64) {
	if l := m.findLink(id, g.id); l != nil {
		l.offset = offset
	} else {
		m.addLink(id, g.id, offset)
	}
	m.changed.add(id)
}

// rival reports whether a link is the subscription of another client of c's group.
func (m *memory) rival(l *link, c *client) bool {
	other := m.clientsByID[l.owner]
	return other != nil && other != c && other.group == c.group
}

func (t *Table) subscribeLocked(at int64, op *Op) {
	g := t.ensureGroup(op.GroupKey)
	c := g.clients[op.Client]
	if c == nil {
		c = t.addClient(g, op.Client, op.User, t.nextOwner())
	}
	user := t.users.ensure(op.User)
	for _, item := range op.Items {
		id := t.ensureIn(g.parent.index, item.Name, user, at)
		taken := false
		switch op.Kind {
		case SubscribeAlone:
			if t.unlinkWhere(id, func(l *link) bool { return t.rival(l, c) }) && op.Rewind {
				t.seekLocked(id, g, 0)
			}
		case SubscribeIfFree:
			for l := range t.linksOf(id) {
				taken = taken || t.rival(l, c)
			}
		}
		if _, has := c.queues[id]; !has && !taken {
			t.addLink(id, c.id, 0)
			t.changed.add(id)
			t.offerLocked(id, g)
		}
	}
}

// unsubscribeLocked applies an Unsubscribe or a Leave. g may be nil.
func (t *Table) unsubscribeLocked(g *group, op *Op) {
	if g == nil || g.clients[op.Client] == nil {
		return
	}
	c := g.clients[op.Client]
	if op.Kind == Leave {
		t.removeClientLocked(c)
		return
	}
	for _, item := range op.Items {
		if id := t.findLite(g.parent, item.Name); id != none {
			t.dropSubscriptionLocked(c, id, op.Rewind)
		}
	}
}

func (t *Table) dropSubscriptionLocked(c *client, id slot, rewind bool) {
	had := t.unlinkWhere(id, func(l *link) bool { return l.owner == c.id })
	if had && rewind && t.offsetOf(id, c.group) != NoOffset {
		t.seekLocked(id, c.group, 0)
	}
	t.removeIfUnused(id)
}

func (t *Table) removeClientLocked(c *client) {
	for _, id := range slices.Sorted(maps.Keys(c.queues)) {
		t.dropSubscriptionLocked(c, id, false)
	}
	delete(c.group.clients, c.name)
	delete(t.clientsByID, c.id)
	t.charge(c.group.parent.index, c.user, -1, usageOfClient(c.name))
	t.ownersChanged++
}

func (t *Table) deleteGroupsLocked(match func(GroupKey) bool) {
	for _, g := range t.sortedGroups() {
		if !match(g.GroupKey) {
			continue
		}
		for _, c := range g.sortedClients() {
			t.removeClientLocked(c)
		}
		for id := range t.children(g.parent) {
			t.endLeaseLocked(readerKey{id, g.id})
			t.unlinkWhere(id, func(l *link) bool { return l.owner == g.id })
			t.removeIfUnused(id)
		}
		g.setPattern("")
		delete(t.groups, g.GroupKey)
		delete(t.groupsByID, g.id)
		t.ownersChanged++
	}
}

func (m *memory) sortedGroups() []*group {
	return slices.SortedFunc(maps.Values(m.groups), func(a, b *group) int { return cmp.Compare(a.id, b.id) })
}

func (g *group) sortedClients() []*client {
	return slices.SortedFunc(maps.Values(g.clients), func(a, b *client) int { return cmp.Compare(a.id, b.id) })
}

func (t *Table) seekLocked(id slot, g *group, offset int64) {
	if end := t.entries.at(id).next; end > 0 {
		t.endLeaseLocked(readerKey{id, g.id})
		t.setOffset(id, g, min(max(offset, 0), end))
		t.offerLocked(id, g)
	}
}
