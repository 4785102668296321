package session

import (
	"cmp"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
)

// joinProducer adds or refreshes a member of a producer group.
func (r *Registry) joinProducer(m Member, group string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	set := r.producers[group]
	if set == nil {
		set = memberSet{}
		r.producers[group] = set
	}
	if old := set[m.Session]; old == nil || old.ClientID != m.ClientID {
		if old != nil {
			r.unrefProducerLocked(old)
		}
		r.refProducerLocked(&m)
	}
	m.bytes = memberBytes(group, m.ClientID)
	r.addMemberLocked(set, m).producers[group] = struct{}{}
	r.removeIfClosedLocked(m.Session)
}

// joinConsumer adds or refreshes a member of a consumer group and updates the group's settings.
// withoutSub keeps the subscriptions. It reports whether the client must resend them.
func (r *Registry) joinConsumer(m Member, d *body.ConsumerData, withoutSub bool) (resend bool) {
	for {
		// Expressions are compiled outside the lock, so retry if the group changed meanwhile.
		old := r.Group(d.GroupName).Settings()
		next, topicsChanged := r.nextSettings(old, d, withoutSub)
		r.mu.Lock()
		g := r.consumers[d.GroupName]
		if g.Settings() != old {
			r.mu.Unlock()
			continue
		}
		if g == nil {
			g = &Group{name: d.GroupName, members: memberSet{}}
			r.consumers[g.name] = g
		}
		g.settings.Store(next)
		previous := g.members[m.Session]
		if previous == nil {
			r.warnDuplicateIDLocked(g, &m)
		}
		if previous == nil || topicsChanged {
			r.markChangedLocked(g)
		}
		size := subscriptionBytes(d.SubscriptionDataSet)
		if !withoutSub {
			m.subscribed = digest(d.SubscriptionDataSet)
		} else if previous != nil {
			m.subscribed = previous.subscribed
		}
		if withoutSub {
			size = cmp.Or(r.clients[m.Session], &client{}).consumers[g.name]
		}
		m.bytes = memberBytes(g.name, m.ClientID) + size
		c := r.addMemberLocked(g.members, m)
		c.bytes += size - c.consumers[g.name]
		c.consumers[g.name] = size
		r.removeIfClosedLocked(m.Session)
		r.mu.Unlock()

		r.saveFilters(g.name, old, next, d.SubscriptionDataSet)
		return mustResend(previous, m.fingerprint, withoutSub, next)
	}
}

// mustResend reports whether a member's subscriptions have changed or are unknown to the broker.
func mustResend(previous *Member, fingerprint int32, withoutSub bool, s *Settings) bool {
	switch {
	case fingerprint == 0:
		return true
	case withoutSub:
		return previous == nil || previous.fingerprint != fingerprint || s.Subscriptions == nil
	}
	return previous != nil && previous.fingerprint != 0 && previous.fingerprint != fingerprint
}

// nextSettings applies a heartbeat to old, which is nil if the group was offline.
func (r *Registry) nextSettings(
	old *Settings, d *body.ConsumerData, withoutSub bool,
) (next *Settings, topicsChanged bool) {
	next = &Settings{ConsumeType: d.ConsumeType, Model: d.MessageModel, From: d.ConsumeFromWhere}
	var known map[string]*Subscription
	if old != nil {
		known = old.Subscriptions
	}
	if withoutSub {
		next.Subscriptions = known
		return next, false
	}
	next.Subscriptions = make(map[string]*Subscription, len(d.SubscriptionDataSet))
	for i := range d.SubscriptionDataSet {
		data := &d.SubscriptionDataSet[i]
		sub := known[data.Topic]
		topicsChanged = topicsChanged || sub == nil
		if sub == nil || data.SubVersion > sub.Data.SubVersion {
			sub = r.compile(data)
		}
		next.Subscriptions[data.Topic] = sub
	}
	return next, topicsChanged || len(next.Subscriptions) != len(known)
}

// isRelayed reports whether a member is connected through another broker's port keeper. Such a client
// normally has a direct connection as well.
func isRelayed(m *Member) bool {
	s, ok := m.Session.(interface{ Relayed() bool })
	return ok && s.Relayed()
}

// warnDuplicateIDLocked logs a second session with the same client id. Either the client has
// reconnected, or two clients share an id and will be assigned the same queues.
func (r *Registry) warnDuplicateIDLocked(g *Group, m *Member) {
	for _, other := range g.members {
		if other.ClientID == m.ClientID && !isRelayed(other) && !isRelayed(m) {
			r.deps.Log.Warn("two connections have the same client id: if it lasts, two consumers share queues; "+
				"give them different instance names",
				zap.String("group", g.name), zap.String("clientId", m.ClientID),
				zap.String("old", other.Session.RemoteAddr()), zap.String("new", m.Session.RemoteAddr()))
			return
		}
	}
}

// addMemberLocked stores m in set and returns the record of its session.
func (r *Registry) addMemberLocked(set memberSet, m Member) *client {
	if old := set[m.Session]; old != nil {
		m.Seq = old.Seq
		r.bytes.Add(old.owner, -int64(old.bytes))
	} else {
		r.lastSeq++
		m.Seq = r.lastSeq
	}
	set[m.Session] = &m
	r.bytes.Add(m.owner, int64(m.bytes))
	c := r.clients[m.Session]
	if c == nil {
		c = &client{consumers: map[string]int{}, producers: map[string]struct{}{}}
		r.clients[m.Session] = c
	}
	return c
}

// removeIfClosedLocked undoes a join whose heartbeat was still queued when the session closed.
func (r *Registry) removeIfClosedLocked(s brokerapi.Session) {
	if !s.Alive() {
		r.removeBeforeLocked(s, math.MaxInt64)
	}
}

func (r *Registry) refProducerLocked(m *Member) {
	refs := r.producersByID[m.ClientID]
	if i := indexOfSession(refs, m.Session); i >= 0 {
		refs[i].groups++
		return
	}
	ref := producerRef{session: m.Session, groups: 1}
	if m.owner.User != "" {
		ref.user = m.owner.Key()
	}
	r.producersByID[m.ClientID] = append(refs, ref)
}

func (r *Registry) unrefProducerLocked(m *Member) {
	refs := r.producersByID[m.ClientID]
	switch i := indexOfSession(refs, m.Session); {
	case i < 0:
	case refs[i].groups > 1:
		refs[i].groups--
	case len(refs) == 1:
		delete(r.producersByID, m.ClientID)
	default:
		r.producersByID[m.ClientID] = slices.Delete(refs, i, i+1)
	}
}

func indexOfSession(refs []producerRef, s brokerapi.Session) int {
	return slices.IndexFunc(refs, func(ref producerRef) bool { return ref.session == s })
}

// Unregister implements brokerapi.Sessions.
func (r *Registry) Unregister(s brokerapi.Session, producerGroup, consumerGroup string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaveProducerLocked(s, producerGroup)
	r.leaveConsumerLocked(s, consumerGroup)
	if c := r.clients[s]; c != nil && c.groupCount() == 0 {
		delete(r.clients, s)
	}
}

// Disconnect implements brokerapi.Sessions.
func (r *Registry) Disconnect(s brokerapi.Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeBeforeLocked(s, math.MaxInt64)
}

// Expire removes the members last seen before cutoffMs and closes sessions left without a group.
func (r *Registry) Expire(cutoffMs int64) {
	var idle []brokerapi.Session
	r.mu.Lock()
	for s := range r.clients {
		if r.removeBeforeLocked(s, cutoffMs) {
			idle = append(idle, s)
		}
	}
	r.mu.Unlock()
	for _, s := range idle {
		r.deps.Log.Info("a client sends no heartbeats: its connection is closed", zap.String("client", s.RemoteAddr()))
		s.Close()
	}
}

// removeBeforeLocked removes a session's memberships that were last refreshed before cutoffMs, and
// reports whether none is left.
func (r *Registry) removeBeforeLocked(s brokerapi.Session, cutoffMs int64) bool {
	c := r.clients[s]
	if c == nil {
		return true
	}
	for group := range c.producers {
		if r.producers[group][s].LastSeenMs < cutoffMs {
			r.leaveProducerLocked(s, group)
		}
	}
	for group := range c.consumers {
		if r.consumers[group].members[s].LastSeenMs < cutoffMs {
			r.leaveConsumerLocked(s, group)
		}
	}
	if c.groupCount() > 0 {
		return false
	}
	delete(r.clients, s)
	return true
}

func (r *Registry) leaveProducerLocked(s brokerapi.Session, group string) {
	set := r.producers[group]
	if set[s] == nil {
		return
	}
	r.unrefProducerLocked(set[s])
	r.bytes.Add(set[s].owner, -int64(set[s].bytes))
	delete(r.clients[s].producers, group)
	if delete(set, s); len(set) == 0 {
		delete(r.producers, group)
	}
}

func (r *Registry) leaveConsumerLocked(s brokerapi.Session, group string) {
	g := r.consumers[group]
	if g == nil || g.members[s] == nil {
		return
	}
	c := r.clients[s]
	c.bytes -= c.consumers[group]
	r.bytes.Add(g.members[s].owner, -int64(g.members[s].bytes))
	delete(c.consumers, group)
	if delete(g.members, s); len(g.members) == 0 {
		delete(r.consumers, group)
	}
	r.markChangedLocked(g)
}
