package session

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// Share says which messages of a topic are for one reader, in a group whose members differ. It is immutable.
type Share struct {
	// Yields means that the reader stops before a Rival message, because a wider member will take it.
	Yields bool

	group *Group
	// class is the reader's class, and wider holds those to which it yields. Their fields are guarded by
	// Registry.mu. untried is set if one of the wider classes has neither fetched nor had its trial.
	class   *class
	wider   []*class
	untried bool

	own *Subscription
	// others holds the subscriptions of other members that take messages which own rejects.
	others []*Subscription
	// foreign holds the subscriptions of the other parties, if the topic is the group's retry topic.
	foreign []map[string]*Subscription
}

// Claim says for whom a message is.
type Claim int

const (
	// Own means that the reader takes the message.
	Own Claim = iota
	// Unwanted means that no member takes it.
	Unwanted
	// Rival means that another member would take it. The group misses it if the reader passes it.
	Rival
	// Foreign means that it is a retry of a topic that only another party reads. All parties read the
	// whole retry topic, so that party receives it unless the group's offset passes it first.
	Foreign
)

// ErrNoSubscription refuses a pull whose filter the broker does not know.
var ErrNoSubscription = code.New(code.SubscriptionNotExist, "the consumer's subscription not exist%s", meta.FAQ)

// Subscription returns the subscription by which a session reads a topic: its own, or else its group's.
// s may be nil.
func (r *Registry) Subscription(g *Group, s brokerapi.Session, topic string) *Subscription {
	if g.Mixed() {
		r.mu.RLock()
		defer r.mu.RUnlock()
		if m := g.members[s]; m != nil && m.subscriptions[topic] != nil {
			return m.subscriptions[topic]
		}
	}
	return g.Subscription(topic)
}

// Share returns the share of a session that reads a topic with a subscription. It returns nil, and
// does not allocate, if the group's members agree. g and s may be nil.
func (r *Registry) Share(g *Group, s brokerapi.Session, topic string, own *Subscription) *Share {
	return r.share(g, s, topic, own, false)
}

func (r *Registry) share(g *Group, s brokerapi.Session, topic string, own *Subscription, anyQueue bool) *Share {
	if !g.Mixed() || g.Broadcasting() {
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	mine := g.classes.of(g.members[s])
	protected := r.protects(g.name)
	share := &Share{own: own, group: g, class: mine}
	for _, c := range g.classes.compared() {
		switch other := c.subscriptions[topic]; {
		case c == mine:
		case topic == message.RetryPrefix+g.name:
			if protected && mine != nil && c.party != mine.party {
				share.foreign = append(share.foreign, c.subscriptions)
			}
		case other != nil && other.Err == nil && own.mayPass(other) && c.called:
			share.others = append(share.others, other)
			if protected && mine != nil && other.widerThan(own) && c.willTakeFrom(mine, anyQueue) {
				share.wider = append(share.wider, c)
				share.untried = share.untried || c.evidence.needsFirstTrial()
			}
		}
	}
	if len(share.others)+len(share.foreign) == 0 {
		return nil
	}
	share.Yields = len(share.wider) > 0
	return share
}

// willTakeFrom reports whether c can be expected to take a message before which a narrower class stops.
// That needs the queue: either c gets it by the list, or both pop from all queues.
func (c *class) willTakeFrom(narrower *class, anyQueue bool) bool {
	if !c.evidence.isWider || c.idle() {
		return false
	}
	bothPopAllQueues := anyQueue && c.pops
	return bothPopAllQueues || c.canReplace(narrower)
}

// Filter returns a filter that takes the messages of all members, for Judge to tell apart.
func (s *Share) Filter(topic string, c *conf.Broker) store.Filter {
	all := append(slices.Clone(s.others), s.own)
	switch {
	case len(s.others) == 0:
		return s.own.Filter(topic, c)
	case !slices.ContainsFunc(all, func(sub *Subscription) bool { return sub.Tags == nil }):
		return store.Filter{Tags: func(code int64) bool {
			return slices.ContainsFunc(all, func(sub *Subscription) bool { return sub.Tags.MatchCode(code) })
		}}
	}
	return store.Filter{Cost: s.Cost, Props: func(p message.Props) bool { return s.Judge(topic, c, p) != Unwanted }}
}

// Cost is Subscription.Cost for Filter.
func (s *Share) Cost(propertyBytes int) int {
	cost := s.own.Cost(propertyBytes)
	for _, other := range s.others {
		cost += other.Cost(propertyBytes)
	}
	return cost
}

// Judge says for whom a message of a topic is.
func (s *Share) Judge(topic string, c *conf.Broker, p message.Props) Claim {
	for _, subscriptions := range s.foreign {
		if original := string(p.Lookup(message.PropRetryTopic)); original != topic && subscriptions[original] != nil {
			return Foreign
		}
	}
	switch {
	case s.own.Match(topic, c, p):
		return Own
	case slices.ContainsFunc(s.others, func(other *Subscription) bool { return other.Match(topic, c, p) }):
		return Rival
	}
	return Unwanted
}

// Split reports whether several parties of a group read its retry topic.
func (r *Registry) Split(group string) bool {
	g := r.Group(group)
	return g.Mixed() && !g.Broadcasting() && g.Settings().split && r.protects(group)
}
