package session

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// The members of a group divide each topic's queues by their position in one list, and each passes the
// messages that its own filter rejects. If their filters differ, as they do during a rolling release, a
// message is lost whenever its queue belongs to a member that does not want it.
//
// The broker therefore sorts the members into classes with equal subscriptions. A class is covered if
// another has a wider filter for one of its topics, takes all of its other messages, and reads (see
// reading.go). Covered members are left out of the list, so the wider ones get their queues. A class
// that only has more topics covers nobody, because a topic whose queues have no reader loses nothing.
//
// The classes also form parties: two classes that share a topic are in one party, and each member is
// told only of its own party. Classes of one party can still pass each other's messages, which share.go
// counts.

// maxClasses bounds the classes that are compared. A group with more is one party.
const maxClasses = 16

// maxUsualRetryTopics bounds the retry topics in which the members of one class can differ. The class
// may keep those of a member that has left, for which nobody is charged.
const maxUsualRetryTopics = 4

// noTopics is the key of the class that subscribes to nothing but a retry topic. Its members choose
// their queues themselves, so they neither cover nor are covered, and they are in every list.
const noTopics = 0

// class holds the members of a group that have equal subscriptions.
type class struct {
	subscriptions map[string]*Subscription // By topic. The map is immutable.
	members       int                      // Invariant: members > 0.
	party         int
	// coveredAt is the time since which the class is covered, or zero.
	coveredAt time.Time
	// awaitedUntil is set while members counts an absent member. See await.go.
	awaitedUntil time.Time
	// pushes is set if a member's client library pulls without a call from the application. pops is set
	// if a member pops.
	pushes, pops bool
	// listens is set if Member.listens is set for a member.
	listens bool
	// called is set unless it is known that the application has never asked any member for
	// messages. See reading.go.
	called bool
	// ownStrategy is set if a member divides the queues by a rule of the application. A shorter list
	// could then leave a queue with no reader or with two. strategyAsked is set once a member was asked.
	ownStrategy, strategyAsked bool
	evidence                   evidence
}

func (c *class) covered() bool { return !c.coveredAt.IsZero() }

func (c *class) awaited() bool { return !c.awaitedUntil.IsZero() }

// present reports whether a member of the class is connected. An awaited member is counted in
// members, but is not connected.
func (c *class) present() bool { return c.members > 1 || !c.awaited() }

// classes holds the classes of a group by the digest of their subscriptions.
type classes map[uint64]*class

// add counts a member whose subscriptions are known.
func (all classes) add(m *Member) {
	if m.subscriptions == nil {
		return
	}
	c := all[m.classKey]
	if c == nil {
		c = &class{}
		all[m.classKey] = c
	}
	newest := maps.Clone(m.subscriptions)
	for topic, s := range c.subscriptions {
		own := newest[topic]
		isOfOthers := own == nil && len(newest) < len(m.subscriptions)+maxUsualRetryTopics
		isNewer := own != nil && own.Data.SubVersion <= s.Data.SubVersion
		if isOfOthers || isNewer {
			newest[topic] = s
		}
	}
	c.subscriptions = newest
	c.members++
	c.pushes = c.pushes || m.consumeType == body.ConsumePassively
	c.pops = c.pops || m.consumeType == body.ConsumePop
	c.listens = c.listens || m.listens
	c.called = c.called || !m.uncalled
}

// remove undoes add, and reports whether the class has ended. m may be nil.
func (all classes) remove(m *Member) (ended bool) {
	if m == nil || m.subscriptions == nil {
		return false
	}
	c := all[m.classKey]
	c.members--
	if c.members == 0 {
		delete(all, m.classKey)
	}
	return c.members == 0
}

// of returns the class of a member that takes part in the comparison, or nil. m may be nil.
func (all classes) of(m *Member) *class {
	if m == nil || m.classKey == noTopics {
		return nil
	}
	return all[m.classKey]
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

// arrange sets coveredAt and party, and reports whether a class has become covered or has ceased to be.
func (all classes) arrange(now time.Time) (changed bool) {
	list := all.compared()
	for i, c := range list {
		c.party = i
		takesOver := func(o *class) bool { return o.evidence.reading && o.present() && o.canReplace(c) }
		covered := len(list) <= maxClasses && slices.ContainsFunc(list, takesOver)
		if covered == c.covered() {
			continue
		}
		changed = true
		c.coveredAt = time.Time{}
		if covered {
			c.coveredAt = now
		}
	}
	if len(list) > maxClasses {
		for _, c := range list {
			c.party = 0
		}
		return changed
	}
	for _, a := range list {
		for _, b := range list {
			if a.party != b.party && a.overlaps(b) {
				joinParties(list, a.party, b.party)
			}
		}
	}
	return changed
}

func joinParties(list []*class, kept, dissolved int) {
	for _, c := range list {
		if c.party == dissolved {
			c.party = kept
		}
	}
}

// widerThan reports whether c has a wider filter than o for one of o's topics.
func (c *class) widerThan(o *class) bool {
	for topic, s := range o.subscriptions {
		if !message.IsRetryTopic(topic) && c.subscriptions[topic].widerThan(s) {
			return true
		}
	}
	return false
}

// canReplace reports whether o's queues can go to c, and whether that would save a message.
func (c *class) canReplace(o *class) bool {
	return !c.ownStrategy && !o.ownStrategy && c.widerThan(o) && c.covers(o)
}

// covers reports whether c takes every message that o takes.
func (c *class) covers(o *class) bool {
	for topic, s := range o.subscriptions {
		if message.IsRetryTopic(topic) {
			continue
		}
		if own := c.subscriptions[topic]; own == nil || !own.covers(s) {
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

// union returns a subscription for each topic of any class: the widest, or else the newest. A class that was
// never called adds only the topics that no other has.
func (all classes) union() (union map[string]*Subscription) {
	called := map[string]bool{} // By topic: whether the subscription in union is that of a called class.
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if len(all) == 1 {
			return all[key].subscriptions
		}
		if union == nil {
			union = map[string]*Subscription{}
		}
		for topic, s := range all[key].subscriptions {
			old := union[topic]
			if called[topic] && !all[key].called {
				continue
			}
			if old == nil || called[topic] != all[key].called || s.widerThan(old) || s.isNewerPeerOf(old) {
				union[topic] = s
				called[topic] = all[key].called
			}
		}
	}
	return union
}
