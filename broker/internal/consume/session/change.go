package session

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
)

// A consumer can change its filter while a broker holds its request. With the former filter, that request
// would pass messages that the consumer now wants. It cannot take the new filter either, because clients
// apply the tags of a request to its answer. So it ends without messages, and the consumer asks again.

// Overtaking is how long after the heartbeat with a new filter a request with the former one may arrive.
const Overtaking = time.Second

// change is the last change of a member's filter for a topic.
type change struct {
	at time.Time
	to *Subscription // It has the version with which the filter came.
}

// noteChanges records which of a member's filters differ from those of its previous heartbeat.
func (g *Group) noteChanges(m, previous *Member, now time.Time) {
	if previous == nil {
		m.joinedAt = now
		g.joined = now
		return
	}
	m.joinedAt = previous.joinedAt
	m.changes = previous.changes
	if previous.classKey == m.classKey {
		return
	}
	m.changes = map[string]change{}
	for topic, s := range m.subscriptions {
		m.changes[topic] = change{now, s}
		if s.SameFilter(previous.subscriptions[topic]) {
			m.changes[topic] = previous.changes[topic]
		}
	}
}

// ChangedAfter returns a member's subscription to a topic if its filter may have changed after a request began, or
// at most overtaking before, and otherwise nil. s may be nil.
func (r *Registry) ChangedAfter(
	group string, s brokerapi.Session, topic string, began time.Time, overtaking time.Duration,
) *Subscription {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil || g.members[s] == nil {
		return nil
	}
	switch m := g.members[s]; {
	case m.changes[topic].at.After(began.Add(-overtaking)):
		return m.changes[topic].to
	case m.joinedAt.After(began): // After a reconnection, requests come before the first heartbeat.
		return m.subscriptions[topic]
	}
	return nil
}

// JoinedAfter reports whether a group has gained a member after a time.
func (r *Registry) JoinedAfter(group string, t time.Time) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	return g != nil && g.joined.After(t)
}

// SameFilter reports whether two subscriptions have the same tags or the same expression. o may be nil.
func (s *Subscription) SameFilter(o *Subscription) bool {
	if o == nil || (s.Tags == nil) != (o.Tags == nil) {
		return false
	}
	if s.Tags == nil || s.Err != nil || o.Err != nil {
		return s.sameText(o)
	}
	return s.Tags.All() == o.Tags.All() && slices.Equal(s.Tags.Names(), o.Tags.Names())
}
