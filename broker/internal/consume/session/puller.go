package session

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq"
)

// A pull can come on a connection without heartbeats: on the VIP port, or from an older client that has
// reconnected. It names only the version of its subscription. With the filter of another member, the
// consumer would pass its own messages.

// Puller returns the session whose subscription applies to a pull on s. It returns ErrNoSubscription if the
// pull may come from a member with a filter of its own. g and s may be nil.
func (r *Registry) Puller(g *Group, s brokerapi.Session, topic string, version int64) (brokerapi.Session, error) {
	mayDiffer := g != nil && g.hasDiffered.Load()
	if !mayDiffer || r.MemberID(g.name, s) != "" {
		return s, nil
	}
	if member := r.Subscriber(g.name, topic, version); member != nil {
		return member, nil
	}
	if g.Mixed() || r.history(g.name, rocketmq.GoverningTopic(topic)).mayHaveSeveral() {
		return nil, ErrNoSubscription
	}
	return s, nil
}

// Subscriber returns the session of a member whose subscription to a topic has a version. It returns nil if
// there is none, or if members with different subscriptions have that version.
func (r *Registry) Subscriber(group, topic string, version int64) brokerapi.Session {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return nil
	}
	found := &Member{}
	for _, m := range g.members {
		switch s := cmp.Or(m.subscriptions[topic], m.subscriptions[rocketmq.GoverningTopic(topic)]); {
		case s == nil || s.Data.SubVersion != version:
		case found.Session != nil && found.classKey != m.classKey:
			return nil
		case m.Seq > found.Seq:
			found = m
		}
	}
	return found.Session
}

// noteClassLocked records the subscriptions of a member. The broker cannot know when a member with others is gone for
// good, so it remembers a difference while the group is online.
func (g *Group) noteClassLocked(key uint64) {
	if g.firstClass == noTopics {
		g.firstClass = key
	}
	if key != noTopics && key != g.firstClass {
		g.hasDiffered.Store(true)
	}
}

// hasUsedOtherFilters reports whether the histories of a group list a filter that is not one of these.
func (r *Registry) hasUsedOtherFilters(group string, own map[string]*Subscription) bool {
	for topic, s := range own {
		isOther := func(p period) bool { return p != periodOf(s.Data) }
		if slices.ContainsFunc(r.history(group, topic), isOther) {
			return true
		}
	}
	return false
}
