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
// pull may come from an absent member with a filter of its own. g and s may be nil.
func (r *Registry) Puller(g *Group, s brokerapi.Session, topic string, version int64) (brokerapi.Session, error) {
	lacksMember := r.lacksMember(g)
	mayDiffer := lacksMember || g.Mixed()
	if !mayDiffer || r.MemberID(g.name, s) != "" {
		return s, nil
	}
	if member := r.Subscriber(g.name, topic, version); member != nil {
		return member, nil
	}
	if lacksMember && r.history(g.name, rocketmq.GoverningTopic(topic)).mayHaveSeveral() {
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

// noteAbsence records that a member with other subscriptions may return within awaitTime.
func (r *Registry) noteAbsence(g *Group) {
	until := r.deps.Clock.Now().Add(awaitTime)
	g.absentUntil.Store(&until)
}

// lacksMember reports whether an absence is recent. g may be nil.
func (r *Registry) lacksMember(g *Group) bool {
	if g == nil {
		return false
	}
	until := g.absentUntil.Load()
	return until != nil && r.deps.Clock.Now().Before(*until)
}

// usesOtherFilters reports whether the histories of a group list a filter as in use that is not one of these.
func (r *Registry) usesOtherFilters(group string, own map[string]*Subscription) bool {
	for topic, s := range own {
		isOther := func(p period) bool { return p.Until == 0 && p != periodOf(s.Data) }
		if slices.ContainsFunc(r.history(group, topic), isOther) {
			return true
		}
	}
	return false
}
