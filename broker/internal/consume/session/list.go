package session

import (
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/message"
)

// protects reports whether the members of a group get lists and locks of their own.
func (r *Registry) protects(group string) bool {
	g := r.deps.Meta.Group(group)
	return g == nil || !strings.EqualFold(g.Attributes[meta.MemberProtectionAttribute], "false")
}

// callerLocked returns the member that sends a request, or nil. g and s may be nil.
//
// A client with the VIP channel asks for lists and locks on a connection without heartbeats. Such a
// connection stands for the group's only consumer on its host.
func (r *Registry) callerLocked(g *Group, s brokerapi.Session) (caller *Member) {
	if g == nil || s == nil {
		return nil
	} else if m := g.members[s]; m != nil {
		return m
	}
	host := hostOf(s)
	for _, m := range g.members {
		if hostOf(m.Session) != host {
			continue
		} else if caller != nil && !caller.isSameProcess(m) {
			return nil
		}
		caller = m
	}
	return caller
}

func (m *Member) isSameProcess(o *Member) bool {
	return m.ClientID == o.ClientID && m.startMs == o.startMs
}

func hostOf(s brokerapi.Session) string {
	addr := s.RemoteAddr()
	return addr[:max(strings.LastIndexByte(addr, ':'), 0)]
}

// ConsumerIDs returns the sorted list by which the consumer of a session divides a group's queues.
// class.go and twin.go say how the lists of members differ. s may be nil, or the session of a stranger.
// Each id that gets queues then appears once. A caller that may be a twin is refused until that is known.
// The list must not be modified.
func (r *Registry) ConsumerIDs(group string, s brokerapi.Session) (ids []string, _ error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return nil, nil
	}
	agreed := len(g.classes) <= 1
	if kept := g.ids.Load(); agreed && kept != nil {
		return *kept, nil
	}
	protected := r.protects(group) && !g.Broadcasting()
	var caller *Member
	if protected {
		caller = r.callerLocked(g, s)
	}
	own := g.classes.of(caller)
	listed := map[string][]*Member{}
	for _, m := range g.members {
		if c := g.classes.of(m); !protected || c == nil || c.isListedFor(own) {
			listed[m.ClientID] = append(listed[m.ClientID], m)
		}
	}
	for id, same := range listed {
		if protected && r.mayBeAnyTwin(g, caller, same) {
			return nil, errUnidentified
		}
		entries := entriesFor(caller, same)
		if own != nil && own.covered() && id == caller.ClientID {
			// A wider member has the caller's id. The caller must not find that id in its list, or
			// both would read the same queues.
			entries = slices.Repeat([]string{id + "~"}, len(entries))
		}
		ids = append(ids, entries...)
	}
	slices.Sort(ids)
	if agreed && len(listed) == len(g.members) { // Every caller gets this list.
		kept := slices.Clip(ids)
		g.ids.Store(&kept)
	}
	return ids, nil
}

// isListedFor reports whether the members of c appear in the list that a member of the class caller
// gets. caller is nil if the broker does not know who asks.
func (c *class) isListedFor(caller *class) bool {
	sameParty := caller == nil || caller.party == c.party
	return sameParty && !c.covered()
}

// Conflicts describes what is wrong with the members of a group.
type Conflicts struct {
	// Clients counts the consumers, and Subscriptions their different sets of subscriptions.
	Clients, Subscriptions int
	// Narrower holds, for each topic whose filters differ, the sorted ids of the members that get no
	// queues or that pass messages which another member wants.
	Narrower map[string][]string
	// Twins holds, for each client id that several consumers have, their addresses.
	Twins map[string]string
}

// Conflicts compares the members of a group. Those of a broadcasting group may differ freely.
func (r *Registry) Conflicts(group string) (c Conflicts) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return c
	}
	byID := map[string][]*Member{}
	for _, m := range g.members {
		byID[m.ClientID] = append(byID[m.ClientID], m)
	}
	c.Twins = map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		processes := max(len(startsOf(byID[id])), 1)
		c.Clients += processes
		if processes > 1 && !g.Broadcasting() {
			c.Twins[id] = addressesOf(byID[id])
		}
	}
	if !g.Broadcasting() {
		c.Subscriptions = len(g.classes.compared())
	}
	if g.Mixed() && !g.Broadcasting() && r.protects(group) {
		c.Narrower = g.narrowerLocked()
	}
	return c
}

func (g *Group) narrowerLocked() map[string][]string {
	list := g.classes.compared()
	byTopic := map[string][]string{}
	for _, m := range g.members {
		c := g.classes.of(m)
		for topic := range m.subscriptions {
			if c != nil && slices.ContainsFunc(list, func(o *class) bool { return c.conflictsWith(o, topic) }) {
				byTopic[topic] = append(byTopic[topic], m.ClientID)
			}
		}
	}
	for topic, ids := range byTopic {
		slices.Sort(ids)
		byTopic[topic] = slices.Compact(ids)
	}
	return byTopic
}

// conflictsWith reports whether, because of o's filter for a topic, c gets no queues or skips
// messages that o wants. Neither happens among members that pop, if o's filter is the wider one.
func (c *class) conflictsWith(o *class, topic string) bool {
	own := c.subscriptions[topic]
	other := o.subscriptions[topic]
	if c == o || own == nil || other == nil || other.Err != nil || message.IsRetryTopic(topic) {
		return false
	}
	if !other.widerThan(own) {
		return own.mayPass(other) && !own.widerThan(other)
	}
	if !o.evidence.reading && !o.evidence.fetched {
		return false
	}
	return !c.pops || !o.willTakeFrom(c, true)
}

// ReadsRetries reports whether a member that subscribes to a topic pulls the retry topic of its group, as
// a push consumer does.
func (r *Registry) ReadsRetries(group, retryTopic, topic string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil {
		for _, m := range g.members {
			if m.subscriptions[retryTopic] != nil && m.subscriptions[topic] != nil {
				return true
			}
		}
	}
	return false
}
