package lmq

import "iter"

// longList is the number of links that a search follows before it uses a map.
const longList = 8

// ownerID identifies a group or a client in links, on every replica.
type ownerID uint32

// link ties a queue to a group, whose offset it holds, or to a client that subscribes to it.
type link struct {
	owner ownerID
	next  slot
	// offset is the group's. In a subscription it is 1 while the queue is in the client's ready list.
	offset int64
}

type linkKey struct {
	queue slot
	owner ownerID
}

// linksOf yields the links of a queue.
func (m *memory) linksOf(id slot) iter.Seq[*link] {
	return func(yield func(*link) bool) {
		for at := m.entries.at(id).links; at != none && yield(m.links.at(at)); {
			at = m.links.at(at).next
		}
	}
}

// findLink returns the link of a queue to an owner, or nil.
func (m *memory) findLink(id slot, owner ownerID) *link {
	at := m.entries.at(id).links
	for n := 0; at != none && m.links.at(at).owner != owner; n++ {
		at = m.links.at(at).next
		if n == longList-1 && at != none {
			at = m.farLinks[linkKey{id, owner}]
		}
	}
	if at == none {
		return nil
	}
	return m.links.at(at)
}

func (m *memory) addLink(id slot, owner ownerID, offset int64) {
	e := m.entries.at(id)
	at := m.links.take()
	*m.links.at(at) = link{owner, e.links, offset}
	e.links = at
	for n := 0; at != none && n < longList; n++ {
		at = m.links.at(at).next
	}
	if at != none {
		m.farLinks[linkKey{id, m.links.at(at).owner}] = at
	}
	if c := m.clientsByID[owner]; c != nil {
		c.queues[id] = struct{}{}
		m.subscriptions++
	}
}

// unlinkWhere removes the matching links of a queue, and reports whether there were any.
func (m *memory) unlinkWhere(id slot, match func(*link) bool) (found bool) {
	for at := &m.entries.at(id).links; *at != none; {
		l := m.links.at(*at)
		if !match(l) {
			at = &l.next
			continue
		}
		if c := m.clientsByID[l.owner]; c != nil {
			delete(c.queues, id)
			m.subscriptions--
		}
		delete(m.farLinks, linkKey{id, l.owner})
		removed := *at
		*at = l.next
		found = true
		m.links.release(removed)
		m.changed.add(id)
	}
	return found
}
