package session

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
)

// A member that has lost its connection is unknown to the broker until its next heartbeat. If a narrower
// member read freely meanwhile, it would pass messages that the group still wants. So the class of the
// wider member is kept for a while, unless that member has asked to leave. The narrower members get the
// queues, and stop only before a message that the absent member wants.

// awaitTime is a little longer than the interval of a client's heartbeats.
const awaitTime = 35 * time.Second

// awaitLocked notes that a member has left without a goodbye. It keeps its class for awaitTime, if it reads with a
// wider filter than another.
func (r *Registry) awaitLocked(g *Group, m *Member) {
	if r.takesNotes(g.name) {
		r.brokenAt[g.name] = r.deps.Clock.Now()
	}
	c := g.classes.of(m)
	if c == nil || c.idle() || g.Broadcasting() || !r.protects(g.name) {
		return
	}
	if slices.ContainsFunc(g.classes.compared(), c.widerThan) {
		r.keepClassLocked(g, &Member{owner: m.owner, subscriptions: m.subscriptions, classKey: m.classKey})
	}
}

// keepClassLocked counts an absent member until awaitTime from now, and charges its owner.
func (r *Registry) keepClassLocked(g *Group, absent *Member) {
	until := r.deps.Clock.Now().Add(awaitTime)
	if c := g.classes[absent.classKey]; c != nil && !c.awaitedUntil.IsZero() {
		c.awaitedUntil = until
		return
	}
	g.classes.add(absent)
	c := g.classes[absent.classKey]
	c.awaitedUntil = until
	size := int64(keptBytes(absent.subscriptions))
	r.bytes.Add(absent.owner, size)
	var release func()
	release = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if left := c.awaitedUntil.Sub(r.deps.Clock.Now()); left > 0 {
			r.deps.Clock.AfterFunc(left, release)
			return
		}
		c.awaitedUntil = time.Time{}
		r.bytes.Add(absent.owner, -size)
		if g.classes.remove(absent) && r.consumers[g.name] == g {
			r.arrangeLocked(g)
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
			if other := r.compile(data); other.widerThan(widest[topic]) {
				widest[topic] = other
			}
		}
	}
	if maps.Equal(widest, own) {
		return nil
	}
	return &Member{subscriptions: widest, classKey: digest(widest)}
}

// widerAtStart returns the wider subscription that a reader without a heartbeat must wait for, or nil.
// After a restart, a pop can arrive before any heartbeat of its group.
func (r *Registry) widerAtStart(group, topic string, own *Subscription) *Subscription {
	takesAll := own.Tags != nil && own.Tags.All()
	if takesAll || r.deps.Clock.Now().Sub(r.began) >= awaitTime || !r.protects(group) {
		return nil
	}
	if absent := r.widerPeer(group, map[string]*Subscription{topic: own}); absent != nil {
		return absent.subscriptions[topic]
	}
	return nil
}

// PopShare is Share for a pop, which needs no heartbeat. anyQueue means that the pop names no queue.
func (r *Registry) PopShare(
	group string, s brokerapi.Session, topic string, own *Subscription, anyQueue bool,
) *Share {
	if wider := r.widerAtStart(group, topic, own); wider != nil && r.MemberID(group, s) == "" {
		return &Share{Yields: true, own: own, others: []*Subscription{wider}}
	}
	share := r.share(r.Group(group), s, topic, own, anyQueue)
	if share != nil && share.untried {
		r.beginFirstTrials(share)
	}
	return share
}
