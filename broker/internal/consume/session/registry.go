package session

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// Deps lists the dependencies of a Registry.
type Deps struct {
	Config    func() *conf.Broker
	Clock     clock.Clock
	Log       *zap.Logger
	Tables    *state.Tables
	CommitLog *commitlog.Log
	Journal   *journal.Journal
	Meta      *meta.Catalog
	Refusals  *limits.Refusals
	// FirstOffsets returns where a group would start the queues of a topic now.
	FirstOffsets func(topic string, from body.ConsumeFromWhere) state.Starts
}

// Registry implements brokerapi.Sessions. It is safe for concurrent use.
type Registry struct {
	broadcastListeners []func(group string) // See OnBroadcast.

	bytes limits.Holdings // the sum of Member.bytes
	deps  Deps
	began time.Time
	// lastTerm is the term of the last round of notes, and lastTermSeen the time of its first. The rounds own both.
	lastTerm     *journal.Term
	lastTermSeen time.Time
	filters      filter.Cache
	recent       recentFilters
	calls        callLimiter
	replies      limits.Budget    // the memory of the replies that DecodeReply has read
	wake         lifecycle.Signal // signals that changed is not empty

	presences decodedNotes
	unflushed atomic.Bool // appendChanges has been called since the last flush.
	silences  silences

	mu            sync.RWMutex
	consumers     map[string]*Group
	departed      map[string]sighting  // the consumer groups that have gone offline since the last notePresence
	brokenAt      map[string]time.Time // By group. See MayReconnect.
	producers     map[string]memberSet
	clients       map[brokerapi.Session]*client
	producersByID map[string][]producerRef // the newest session of a client id is last
	lastSeq       int64
	changed       map[string]struct{} // consumer groups whose members must be notified
	isMaster      bool
}

var _ brokerapi.Sessions = (*Registry)(nil)

// Member is the membership of one session in one group.
type Member struct {
	Session  brokerapi.Session
	ClientID string
	Language code.Language
	Version  code.Version
	// LastSeenMs is the time of the last heartbeat.
	LastSeenMs int64
	// Seq orders members by the time at which they joined.
	Seq int64

	owner         limits.Owner
	bytes         int                      // estimated memory, with the subscriptions
	subscriptions map[string]*Subscription // by topic; immutable, and nil while they are unknown
	classKey      uint64                   // the digest of subscriptions
	changes       map[string]change        // by topic; immutable
	joinedAt      time.Time
	consumeType   body.ConsumeType
	fingerprint   int32 // of the last heartbeat; 0 for version 1 heartbeats
	unregistered  bool  // It is about to unregister at its own request.
	uncalled      bool  // It is known never to have asked for messages.
	broadcasts    bool  // Its last heartbeat has said so.
	listens       bool  // It is a push consumer behind a proxy.
	identity
}

type memberSet map[brokerapi.Session]*Member

// client lists the groups of one session.
type client struct {
	producers  map[string]struct{}
	consumers  map[string]int // estimated bytes of the subscriptions in each group
	bytes      int            // the sum over consumers
	refreshing bool           // RefreshSubscriptions is waiting for a reply
	// name is the result of Registry.Name. It describes the membership in the group namedIn.
	name, namedIn string
	// charged is the sum of Member.bytes over the memberships.
	charged int
	// Invariant: heartbeat.bytes <= charged, so the kept heartbeat at most doubles that memory.
	heartbeat keptHeartbeat
}

// charge changes what the memberships are charged, and drops a heartbeat that they no longer cover.
func (c *client) charge(bytes int) {
	c.charged += bytes
	if c.heartbeat.bytes > c.charged {
		c.heartbeat = keptHeartbeat{}
	}
}

func (c *client) groupCount() int { return len(c.consumers) + len(c.producers) }

// producerRef counts the producer groups that a session has joined under one client id.
type producerRef struct {
	session brokerapi.Session
	user    string // the limits.Owner key of its user, or ""
	groups  int
}

// Group is a consumer group with at least one member. Its methods accept a nil receiver, which
// stands for an offline group.
type Group struct {
	name      string
	settings  atomic.Pointer[Settings]
	strangers strangers
	// ids holds the sorted client ids of the members, or nil. It is set only if they all differ.
	// Invariant: whoever adds or removes a member, or changes its id, clears it under the write lock.
	ids atomic.Pointer[[]string]
	// hasDiffered is set once the group is known to have had members with different subscriptions.
	hasDiffered atomic.Bool
	// noting orders the histories that concurrent heartbeats write, so that the last one has the latest settings.
	// It is held across an append, which can wait for the disk.
	noting longlock.Mutex
	// These fields are guarded by Registry.mu.
	firstClass uint64    // It is the classKey of the first member that has subscribed to a topic.
	joined     time.Time // When the newest member has joined.
	members    memberSet
	visit      visit
	splitMs    int64   // When the members last began to form several parties.
	classes    classes // Invariant: it counts the members whose subscriptions are known, and the awaited.
}

// Settings describes a consumer group as of its last heartbeat, with the topics of all its members.
// It is immutable.
type Settings struct {
	ConsumeType   body.ConsumeType
	Model         body.MessageModel
	From          body.ConsumeFromWhere
	Subscriptions map[string]*Subscription // by topic
	mixed         bool                     // The members have different subscriptions.
	contested     bool                     // One member has a wider filter for a topic than another.
	split         bool                     // The members form several parties.
	pushed        bool                     // See state.Subscription.
}

// Settings returns the group's current settings, or nil for an offline group.
func (g *Group) Settings() *Settings {
	if g == nil {
		return nil
	}
	return g.settings.Load()
}

// Broadcasting reports whether every member receives all messages.
func (g *Group) Broadcasting() bool { return g != nil && g.Settings().Model == body.Broadcasting }

// Mixed reports whether the members have different subscriptions.
func (g *Group) Mixed() bool { return g != nil && g.Settings().mixed }

// Subscription returns the group's subscription to a topic, or nil.
func (g *Group) Subscription(topic string) *Subscription {
	if g == nil {
		return nil
	}
	return g.Settings().Subscriptions[topic]
}

// New returns an empty registry.
func New(deps Deps) *Registry {
	return &Registry{
		bytes:         limits.Holdings{Memory: deps.Refusals.Open(limits.MembershipKind)},
		replies:       limits.Budget{Name: limits.RequestBytes, Limit: fastjson.MaxDecoded, Refusals: deps.Refusals},
		deps:          deps,
		began:         deps.Clock.Now(),
		brokenAt:      map[string]time.Time{},
		calls:         callLimiter{pending: map[brokerapi.Session]int{}},
		silences:      silences{byID: map[consumerID]silence{}},
		wake:          lifecycle.NewSignal(),
		consumers:     map[string]*Group{},
		departed:      map[string]sighting{},
		producers:     map[string]memberSet{},
		clients:       map[brokerapi.Session]*client{},
		producersByID: map[string][]producerRef{},
		changed:       map[string]struct{}{},
	}
}

// Len returns the number of sessions that belong to a group.
func (r *Registry) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.clients)
}

// Group returns a consumer group, or nil if it is offline.
func (r *Registry) Group(name string) *Group {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.consumers[name]
}

// StartsFrom returns where a group wants to start a queue, or "" if it is offline.
func (r *Registry) StartsFrom(group string) body.ConsumeFromWhere {
	return cmp.Or(r.Group(group).Settings(), &Settings{}).From
}

// Pushes reports whether a group's online members are push consumers that pull.
func (r *Registry) Pushes(group string) bool {
	return cmp.Or(r.Group(group).Settings(), &Settings{}).ConsumeType == body.ConsumePassively
}

// Contested reports whether one member of a group has a wider filter for a topic than another.
func (r *Registry) Contested(group string) bool {
	g := r.Group(group)
	return g != nil && g.Settings().contested
}

// ConsumerGroups returns the sorted names of the online consumer groups.
func (r *Registry) ConsumerGroups() []string {
	return sortedNames(r.mu.RLocker(), &r.consumers)
}

// Subscribers returns the online groups that subscribe to a topic, in no particular order.
func (r *Registry) Subscribers(topic string) (groups []string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for name, g := range r.consumers {
		if g.Subscription(topic) != nil {
			groups = append(groups, name)
		}
	}
	return groups
}

// AllSubscribers returns Subscribers for every topic.
func (r *Registry) AllSubscribers() map[string][]string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := map[string][]string{}
	for name, g := range r.consumers {
		for topic := range g.Settings().Subscriptions {
			all[topic] = append(all[topic], name)
		}
	}
	return all
}

// Unsubscribed reports whether a group is online and subscribes only to other topics. A POP retry
// topic is in no heartbeat, and counts as its original topic. A group never leaves its own retry topic.
func (r *Registry) Unsubscribed(group, topic string) bool {
	return r.Group(group).Settings().lacks(group, topic)
}

// lacks accepts a nil receiver.
func (s *Settings) lacks(group, topic string) bool {
	_, original := receipt.SplitTopic(group, topic)
	return s != nil && len(s.Subscriptions) > 0 && s.Subscriptions[topic] == nil && s.Subscriptions[original] == nil &&
		topic != message.RetryPrefix+group
}

// Consumers returns the members of a consumer group, oldest first.
func (r *Registry) Consumers(group string) []Member {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil {
		return g.members.sorted()
	}
	return nil
}

// Consumer returns the newest membership of a client in a consumer group.
func (r *Registry) Consumer(group, clientID string) (Member, bool) {
	for _, m := range slices.Backward(r.Consumers(group)) {
		if m.ClientID == clientID {
			return m, true
		}
	}
	return Member{}, false
}

// MemberID returns the client id of a session in a consumer group, or "" if it is not a member.
func (r *Registry) MemberID(group string, s brokerapi.Session) string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil && g.members[s] != nil {
		return g.members[s].ClientID
	}
	return ""
}

// Membership is the place of a held request's consumer in its group. It is zero for a consumer that is no member.
type Membership struct {
	group   string
	session brokerapi.Session
}

// Membership does not retain the name of the group.
func (r *Registry) Membership(group string, s brokerapi.Session) Membership {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil && g.members[s] != nil {
		return Membership{g.name, s}
	}
	return Membership{}
}

// HasEnded reports whether a consumer has left its group. Its connection stays open if its process has other
// producers or consumers.
func (r *Registry) HasEnded(m Membership) bool {
	return m.session != nil && r.MemberID(m.group, m.session) == ""
}

// ProducerGroups returns the sorted names of the online producer groups.
func (r *Registry) ProducerGroups() []string {
	return sortedNames(r.mu.RLocker(), &r.producers)
}

// Producers returns the members of a producer group, oldest first.
func (r *Registry) Producers(group string) []Member {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.producers[group].sorted()
}

// Producer returns the newest session of a client in any producer group, or nil. A client id belongs
// to its user, whose limits.Owner key is given. Without one, it is the user that took the id first.
func (r *Registry) Producer(clientID, user string) brokerapi.Session {
	r.mu.RLock()
	defer r.mu.RUnlock()
	refs := r.producersByID[clientID]
	for _, ref := range slices.Backward(refs) {
		if ref.user == cmp.Or(user, refs[0].user) {
			return ref.session
		}
	}
	return nil
}

func (set memberSet) sorted() []Member {
	list := make([]Member, 0, len(set))
	for _, m := range set {
		list = append(list, *m)
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Compare(a.Seq, b.Seq) })
	return list
}

// sortedNames returns the keys of a table, without holding its lock for long.
func sortedNames[V any](lock sync.Locker, table *map[string]V) (names []string) {
	for name := range longlock.Walk(lock, table) {
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
