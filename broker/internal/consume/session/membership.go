package session

import (
	"cmp"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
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
// withoutSub keeps the member's subscriptions. It reports whether the client must resend them.
func (r *Registry) joinConsumer(m Member, d *body.ConsumerData, withoutSub bool) (resend bool) {
	var stated map[string]*Subscription
	if !withoutSub { // Expressions are compiled outside the lock.
		stated = r.compileAll(r.Group(d.GroupName).Settings(), d.SubscriptionDataSet)
	}
	m.uncalled = m.uncalled && !r.hasUsedAll(d.GroupName, stated)
	var awaited *Member
	var hasDiffered bool
	if known := r.Group(d.GroupName).Settings(); known == nil || len(known.Subscriptions) == 0 {
		awaited = r.widerPeer(d.GroupName, stated)
		hasDiffered = r.hasUsedOtherFilters(d.GroupName, stated)
	}
	m.consumeType = d.ConsumeType
	fresh := r.Group(d.GroupName) == nil && len(r.deps.Tables.OffsetsOfGroup(d.GroupName)) == 0
	r.mu.Lock()
	g := r.consumers[d.GroupName]
	old := g.Settings()
	if g == nil {
		g = &Group{name: d.GroupName, members: memberSet{}, classes: classes{}}
		r.consumers[g.name] = g
		g.visit = visit{sinceMs: r.deps.Clock.NowMs(), only: m.ClientID, fresh: fresh}
		if last, wasOnline := r.departed[g.name]; wasOnline && last.only != m.ClientID {
			g.visit.only = ""
		}
		delete(r.departed, g.name)
	}
	if g.visit.only != m.ClientID {
		g.visit.only = ""
	}
	if hasDiffered {
		g.hasDiffered.Store(true)
	}
	previous := g.members[m.Session]
	m.inherit(previous, stated)
	g.noteChanges(&m, previous, r.deps.Clock.Now())
	g.noteClassLocked(m.classKey)
	g.classes.add(&m)
	g.classes.remove(previous)
	if awaited != nil && d.MessageModel != body.Broadcasting && r.protects(g.name) {
		awaited.owner = m.owner
		r.keepClassLocked(g, awaited)
	}
	if previous == nil || previous.classKey != m.classKey {
		r.arrangeLocked(g)
		r.markChangedLocked(g)
	}
	next := g.publishLocked(Settings{ConsumeType: d.ConsumeType, Model: d.MessageModel, From: d.ConsumeFromWhere})
	if old == nil || !old.split {
		g.splitMs = m.LastSeenMs
	}
	size := statedBytes(d.SubscriptionDataSet, previous)
	if withoutSub {
		size = cmp.Or(r.clients[m.Session], &client{}).consumers[g.name]
	}
	m.bytes = memberBytes(g.name, m.ClientID) + size
	c := r.addMemberLocked(g.members, m)
	c.bytes += size - c.consumers[g.name]
	c.consumers[g.name] = size
	isNew := previous == nil || previous.ClientID != m.ClientID
	if isNew {
		c.setName(g.name, &m)
		g.ids.Store(nil)
	}
	unidentified := g.unidentifiedLocked(&m, isNew)
	if next.assigns() { // Such members divide no queues, and the question can stall them. See runninginfo.go.
		unidentified = nil
	}
	unasked := r.unknownStrategiesLocked(g)
	joined := g.visit
	r.removeIfClosedLocked(m.Session)
	r.mu.Unlock()

	for _, other := range unasked {
		r.askStrategy(g, other)
	}
	for _, other := range unidentified {
		r.identify(g, other)
	}
	var changes []state.Change
	if r.deps.Journal.Accepting() != nil {
		changes = r.subscriptionChanges(g, next, m.owner)
		if isNew {
			changes = append(changes, r.arrivalChanges(g.name, joined)...)
		}
	}
	g.noting.Lock()
	defer g.noting.Unlock()
	if r.deps.Journal.Accepting() != nil && !m.uncalled {
		changes = append(changes, r.extendHistories(m.owner, g.name, g.Settings(), d.SubscriptionDataSet)...)
	}
	r.saveFilters(m.owner, g.name, old, next, changes)
	return mustResend(previous, &m, withoutSub)
}

// inherit completes a member from the record of its previous heartbeat, which may be nil. stated is nil
// if this heartbeat has no subscriptions. A subscription is replaced only by one of a later version.
func (m *Member) inherit(previous *Member, stated map[string]*Subscription) {
	m.subscriptions = stated
	m.identity = identity{}
	if previous != nil && previous.ClientID == m.ClientID {
		m.identity = previous.identity
		m.listens = m.listens || previous.listens
	}
	if previous != nil && stated == nil {
		m.subscriptions = previous.subscriptions
	}
	for topic, s := range stated {
		if previous == nil {
			break
		}
		if old := previous.subscriptions[topic]; old != nil && old.Data.SubVersion >= s.Data.SubVersion {
			stated[topic] = old
		}
	}
	m.classKey = digest(m.subscriptions)
}

// publishLocked completes the settings from the classes, and makes them the group's.
func (g *Group) publishLocked(s Settings) *Settings {
	list := g.classes.compared()
	s.Subscriptions = g.classes.union()
	s.mixed = len(list) > 1
	s.split = slices.ContainsFunc(list, func(c *class) bool { return c.party != list[0].party })
	s.pushed = false
	for _, c := range g.classes {
		s.pushed = s.pushed || c.pushes || c.listens
	}
	isWider := func(c *class) bool { return c.evidence.isWider }
	s.contested = s.Model != body.Broadcasting && slices.ContainsFunc(list, isWider)
	g.settings.Store(&s)
	return &s
}

// mustResend reports whether a member's subscriptions have changed or are unknown to the broker.
func mustResend(previous, m *Member, withoutSub bool) bool {
	switch {
	case m.fingerprint == 0:
		return true
	case withoutSub:
		return previous == nil || previous.fingerprint != m.fingerprint || m.subscriptions == nil
	}
	return previous != nil && previous.fingerprint != 0 && previous.fingerprint != m.fingerprint
}

// compileAll compiles the subscriptions of a heartbeat, except for the expressions that the group
// already has. known may be nil.
func (r *Registry) compileAll(known *Settings, list []body.SubscriptionData) map[string]*Subscription {
	known = cmp.Or(known, &Settings{})
	all := make(map[string]*Subscription, len(list))
	for i := range list {
		d := &list[i]
		// A subscription gets a copy of its element, or it would keep the whole list in memory.
		switch s := known.Subscriptions[d.Topic]; {
		case s == nil || s.Data.SubString != d.SubString || s.Data.ExpressionType != d.ExpressionType:
			all[d.Topic] = r.compile(new(*d))
		case s.Data.SubVersion == d.SubVersion:
			all[d.Topic] = s
		default:
			all[d.Topic] = &Subscription{Data: new(*d), Tags: s.Tags, Err: s.Err, expr: s.expr}
		}
	}
	return all
}

// addMemberLocked stores m in set and returns the record of its session.
func (r *Registry) addMemberLocked(set memberSet, m Member) *client {
	growth := m.bytes
	if old := set[m.Session]; old != nil {
		m.Seq = old.Seq
		growth -= old.bytes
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
	c.charge(growth)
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
	for group := range cmp.Or(r.clients[s], &client{}).consumers {
		g := r.consumers[group]
		r.awaitLocked(g, g.members[s])
	}
	r.removeBeforeLocked(s, math.MaxInt64)
}

// Expire removes the members last seen before cutoffMs and closes sessions left without a group.
func (r *Registry) Expire(cutoffMs int64) {
	r.silences.expire(r.deps.Clock.Now())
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
	r.clients[s].charge(-set[s].bytes)
	delete(r.clients[s].producers, group)
	delete(set, s)
	if len(set) == 0 {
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
	c.charge(-g.members[s].bytes)
	delete(c.consumers, group)
	if c.namedIn == group {
		c.name = ""
		for other := range c.consumers {
			c.setName(other, r.consumers[other].members[s])
			break
		}
	}
	if g.members[s].unregistered {
		r.silences.end(consumerID{group, g.members[s].ClientID})
	}
	g.ids.Store(nil)
	ended := g.classes.remove(g.members[s])
	isNewlySplit := g.Settings().split && r.deps.Clock.NowMs()-g.splitMs < adminext.MaxLag.Milliseconds()
	if ended && g.members[s].unregistered && isNewlySplit {
		g.visit.replaced = r.storedTopics(g.members[s].subscriptions)
	}
	delete(g.members, s)
	if len(g.members) == 0 {
		delete(r.consumers, group)
		last := r.topicsOnly(g.name, g.Settings())
		r.departed[g.name] = sighting{visit: g.visit, settings: last, atMs: r.deps.Clock.NowMs()}
	} else if ended || g.Mixed() {
		r.arrangeLocked(g)
		g.publishLocked(*g.Settings())
	}
	r.markChangedLocked(g)
}

// topicsOnly returns the settings of a group that has left, for which nobody is charged any more.
func (r *Registry) topicsOnly(group string, s *Settings) *Settings {
	topics := r.storedTopics(s.Subscriptions)
	for _, topic := range r.awaitedTopics(group, s, nil) {
		topics[topic] = MatchAll
	}
	if len(topics) == 0 && len(s.Subscriptions) > 0 {
		topics[""] = MatchAll // Settings without any subscription would mean that the members assign queues.
	}
	return &Settings{ConsumeType: s.ConsumeType, Model: s.Model, Subscriptions: topics}
}

// storedTopics returns subscriptions that keep no expression in memory, and only topics that exist.
func (r *Registry) storedTopics(subscriptions map[string]*Subscription) map[string]*Subscription {
	topics := map[string]*Subscription{}
	for topic := range subscriptions {
		if config, ok := r.deps.Tables.Topic(topic); ok {
			topics[config.TopicName] = MatchAll
		}
	}
	return topics
}
