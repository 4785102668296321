package session

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
)

// A member that has lost its connection is unknown to the broker until its next heartbeat. If a narrower
// member took the queues meanwhile, it would pass messages that the group still wants. So the class of
// the wider member is kept for a while, unless that member has unregistered.

// awaitTime is a little longer than the interval of a client's heartbeats.
const awaitTime = 35 * time.Second

// awaitLocked keeps the class of a member for awaitTime, if it covers another.
func (r *Registry) awaitLocked(g *Group, m *Member) {
	wide := &class{subscriptions: m.subscriptions}
	narrower := func(c *class) bool { return wide.covers(c) && !c.covers(wide) }
	if !g.Broadcasting() && r.protects(g.name) && slices.ContainsFunc(g.classes.compared(), narrower) {
		r.keepClassLocked(g, &Member{subscriptions: m.subscriptions, subscribed: m.subscribed})
	}
}

// keepClassLocked counts an absent member until awaitTime from now.
func (r *Registry) keepClassLocked(g *Group, absent *Member) {
	until := r.deps.Clock.Now().Add(awaitTime)
	if c := g.classes[absent.subscribed]; c != nil && !c.keptUntil.IsZero() {
		c.keptUntil = until
		return
	}
	if g.classes.add(absent) {
		g.classes.arrange()
	}
	c := g.classes[absent.subscribed]
	c.keptUntil = until
	var release func()
	release = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if left := c.keptUntil.Sub(r.deps.Clock.Now()); left > 0 {
			r.deps.Clock.AfterFunc(left, release)
			return
		}
		c.keptUntil = time.Time{}
		if g.classes.remove(absent) && r.consumers[g.name] == g {
			g.classes.arrange()
			g.publishLocked(*g.Settings())
			r.markChangedLocked(g)
		}
	}
	r.deps.Clock.AfterFunc(awaitTime, release)
}

// widerPeer returns a member that stands for the wider filters which a group used beside these
// subscriptions when it was last online, or nil. They are known also after a restart.
func (r *Registry) widerPeer(group string, own map[string]*Subscription) *Member {
	widest := maps.Clone(own)
	for topic, s := range own {
		h := r.history(group, topic)
		if !slices.Contains(h, periodOf(s.Data)) {
			continue
		}
		for _, p := range h {
			if p.Until != 0 || p.Lost {
				continue
			}
			data := &body.SubscriptionData{Topic: topic, SubString: p.Expression, ExpressionType: TypeTag}
			if p.SQL {
				data.ExpressionType = TypeSQL
			}
			if other := r.compile(data); other.covers(widest[topic]) && !widest[topic].covers(other) {
				widest[topic] = other
			}
		}
	}
	if maps.Equal(widest, own) {
		return nil
	}
	return &Member{subscriptions: widest, subscribed: digest(widest)}
}

// widerAtStart returns the wider subscription that a reader without a heartbeat must wait for, or nil.
// After a restart, a pop can arrive before any heartbeat of its group.
func (r *Registry) widerAtStart(group, topic string, own *Subscription) *Subscription {
	if own.Tags != nil && own.Tags.All() || r.deps.Clock.Now().Sub(r.began) >= awaitTime || !r.protects(group) {
		return nil
	}
	if absent := r.widerPeer(group, map[string]*Subscription{topic: own}); absent != nil {
		return absent.subscriptions[topic]
	}
	return nil
}

// PopShare is Share for a pop, which needs no heartbeat.
func (r *Registry) PopShare(group string, s brokerapi.Session, topic string, own *Subscription) *Share {
	if wider := r.widerAtStart(group, topic, own); wider != nil && r.MemberID(group, s) == "" {
		return &Share{Covered: true, own: own, others: []*Subscription{wider}}
	}
	return r.Share(r.Group(group), s, topic, own)
}
