package session

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/message"
)

// The members of a group divide each topic's queues by their position in one list, and each passes the
// messages that its own filter rejects. If their subscriptions differ, as they do during a rolling
// release, a message is lost whenever its queue belongs to a member that does not want it.
//
// The broker therefore sorts the members into classes with equal subscriptions. A class is covered if
// another takes all of its messages. Its members are left out of the list, so they get no queues until
// the wider members have left. The other classes form parties: two classes that share a topic are in
// one party, and each member is told only of its own party. Classes of one party can still pass each
// other's messages, which share.go counts.
//
// All of this depends only on the heartbeats, which a client sends to every replica of every broker
// group. So all brokers give a member the same list.

// maxClasses bounds the classes that are compared. A group with more is one party.
const maxClasses = 16

// noTopics is the key of the class that subscribes to nothing but a retry topic. Its members choose
// their queues themselves, so they neither cover nor are covered, and they are in every list.
const noTopics = 0

// class holds the members of a group that have equal subscriptions.
type class struct {
	subscriptions map[string]*Subscription // By topic. The map is immutable.
	members       int                      // Invariant: members > 0.
	covered       bool
	party         int
	// keptUntil is set while members counts an absent member. See await.go.
	keptUntil time.Time
}

// classes holds the classes of a group by the digest of their subscriptions.
type classes map[uint64]*class

// add counts a member whose subscriptions are known, and reports whether its class is new.
func (all classes) add(m *Member) (isNew bool) {
	if m.subscriptions == nil {
		return false
	}
	c := all[m.subscribed]
	if isNew = c == nil; isNew {
		c = &class{}
		all[m.subscribed] = c
	}
	newest := maps.Clone(m.subscriptions)
	for topic, s := range c.subscriptions {
		if own := newest[topic]; own == nil || own.Data.SubVersion <= s.Data.SubVersion {
			newest[topic] = s
		}
	}
	c.subscriptions, c.members = newest, c.members+1
	return isNew
}

// remove undoes add, and reports whether the class has ended. m may be nil.
func (all classes) remove(m *Member) (ended bool) {
	if m == nil || m.subscriptions == nil {
		return false
	}
	c := all[m.subscribed]
	if c.members--; c.members == 0 {
		delete(all, m.subscribed)
	}
	return c.members == 0
}

// of returns the class of a member that takes part in the comparison, or nil. m may be nil.
func (all classes) of(m *Member) *class {
	if m == nil || m.subscribed == noTopics {
		return nil
	}
	return all[m.subscribed]
}

// compared returns the classes that have topics, in the order of their keys.
func (all classes) compared() (list []*class) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if key != noTopics {
			list = append(list, all[key])
		}
	}
	return list
}

// arrange sets covered and party.
func (all classes) arrange() {
	list := all.compared()
	for _, c := range list {
		c.covered, c.party = false, 0
	}
	if len(list) > maxClasses {
		return
	}
	for i, c := range list {
		c.party = i
		c.covered = slices.ContainsFunc(list, func(o *class) bool { return o.covers(c) && !c.covers(o) })
	}
	for _, a := range list {
		for _, b := range list {
			if a.party != b.party && a.overlaps(b) {
				joinParties(list, a.party, b.party)
			}
		}
	}
}

func joinParties(list []*class, kept, dissolved int) {
	for _, c := range list {
		if c.party == dissolved {
			c.party = kept
		}
	}
}

// covers reports whether c takes every message that o takes.
func (c *class) covers(o *class) bool {
	for topic, s := range o.subscriptions {
		if own := c.subscriptions[topic]; !message.IsRetryTopic(topic) && (own == nil || !own.covers(s)) {
			return false
		}
	}
	return true
}

func (c *class) overlaps(o *class) bool {
	for topic := range o.subscriptions {
		if !message.IsRetryTopic(topic) && c.subscriptions[topic] != nil {
			return true
		}
	}
	return false
}

// union returns a subscription for each topic of any class: the widest, or else the newest.
func (all classes) union() (union map[string]*Subscription) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if len(all) == 1 {
			return all[key].subscriptions
		}
		if union == nil {
			union = map[string]*Subscription{}
		}
		for topic, s := range all[key].subscriptions {
			old := union[topic]
			if old == nil || s.covers(old) && !old.covers(s) ||
				s.covers(old) == old.covers(s) && s.Data.SubVersion > old.Data.SubVersion {
				union[topic] = s
			}
		}
	}
	return union
}
