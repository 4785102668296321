package meta

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// subscriptionBytes estimates the memory of a recorded subscription.
	subscriptionBytes = 2 << 10
	// positionBytes estimates what a scrape or a status takes for each queue of a subscription.
	positionBytes = 256
	// nameBytes estimates the memory of a name that the definitions know.
	nameBytes = 256
)

// maxNames bounds those names. That of a deleted topic or group stays for good, because a backup of
// any age may have it.
func maxNames() int64 { return limits.MemoryShare(4) / nameBytes }

// entryBytes estimates the memory of a topic or a group, without its queues and offsets. The limit counts such entries.
var entryBytes = limits.EntryKind.Cost

// limit returns the number of entries up to which clients may create further ones.
func (c *Catalog) limit() int64 { return c.memory.Limit(c.MaxEntries) }

// Entry names a topic or a consumer group.
type Entry struct {
	Name    string
	IsGroup bool
}

func withRetryTopic(group string) []Entry {
	return []Entry{{Name: group, IsGroup: true}, {Name: message.RetryPrefix + group}}
}

// charge says against whom a topic or a group counts, and how many times.
type charge struct {
	owner  limits.Owner
	weight int64
}

// creations remembers who has created topics and groups. See chargeStored for those of earlier masters.
type creations struct {
	credit, queues atomic.Int64 // See subscribedQueues.
	halfFull       atomic.Bool  // Measure has found half of the limit in use.

	mu      sync.Mutex
	added   additions
	charges map[Entry]charge
	counts  limits.Holdings // Invariant: it has the sum of the weights of each owner in charges.
	// expected has the growth that is admitted, and that the tables do not show yet.
	expected    map[Entry]int64
	expectedSum atomic.Int64 // Invariant: it is the sum of expected. It is read without the lock.
}

// expectLocked replaces the expected growth of an entry.
func (c *creations) expectLocked(e Entry, growth int64) {
	c.expectedSum.Add(growth - c.expected[e])
	if growth == 0 {
		delete(c.expected, e)
		return
	}
	if c.expected == nil {
		c.expected = map[Entry]int64{}
	}
	c.expected[Entry{strings.Clone(e.Name), e.IsGroup}] = growth
}

// setLocked replaces the charge of an entry. A weight of 0 removes it.
func (c *creations) setLocked(e Entry, next charge) {
	if old, ok := c.charges[e]; ok {
		delete(c.charges, e)
		c.counts.Add(old.owner, -old.weight)
	}
	if next.weight == 0 {
		return
	}
	if c.charges == nil {
		c.charges = map[Entry]charge{}
	}
	c.charges[Entry{strings.Clone(e.Name), e.IsGroup}] = next
	c.counts.Add(next.owner, next.weight)
}

// AdmitCreation counts the topics and groups that a client is about to create, or refuses them. They
// count until they are deleted. If the creation fails, the caller must call Settle.
func (c *Catalog) AdmitCreation(o limits.Owner, entries ...Entry) error {
	if err := c.checkNames(); err != nil {
		c.deps.Refusals.Add(limits.Metadata, o)
		return err
	}
	growth := make(map[Entry]int64, len(entries))
	for _, e := range entries {
		growth[e] = 1
	}
	return c.admit(o, growth)
}

// AdmitOnSend is AdmitCreation for a topic that a send creates. The retry topic of a stored group is
// always admitted, because a consumer sends its retry there when it cannot hand the message back.
func (c *Catalog) AdmitOnSend(o limits.Owner, topic string) error {
	group, isRetry := strings.CutPrefix(topic, message.RetryPrefix)
	if isRetry && c.Exists(Entry{Name: group, IsGroup: true}) {
		return nil
	}
	return c.AdmitCreation(o, Entry{Name: topic})
}

// admit charges entries to an owner, unless the growth that they bring exceeds its share.
func (c *Catalog) admit(o limits.Owner, growth map[Entry]int64) error {
	created := &c.created
	created.mu.Lock()
	defer created.mu.Unlock()
	var unexpected int64 // Concurrent requests for one name add it once.
	for e, n := range growth {
		unexpected += max(0, n-created.expected[e])
	}
	// An entry is applied before it leaves expected, so the lock keeps it from being missed in
	// both.
	isRepeated := len(growth) > 0 && unexpected == 0
	if !isRepeated && !c.fitsLocked(o, c.usage()+created.expectedSum.Load(), unexpected) {
		return c.refuse(o)
	}
	o.User = strings.Clone(o.User)
	for e, n := range growth {
		created.setLocked(e, charge{owner: o, weight: c.weight(e)})
		created.expectLocked(e, max(n, created.expected[e]))
	}
	return nil
}

// stopExpecting is called when the outcome of a change of some entries is known.
func (c *Catalog) stopExpecting(entries []Entry) {
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	for _, e := range entries {
		c.created.expectLocked(e, 0)
	}
}

// fitsLocked reports whether a growth of some entries is within the share of an owner.
func (c *Catalog) fitsLocked(o limits.Owner, total, growth int64) bool {
	_, own := c.created.counts.Held(o)
	own += c.created.added.byOwner[o] / entryBytes
	return limits.Fits(c.limit(), total, min(own, total), growth)
}

// refuse counts a refusal, and returns its error.
func (c *Catalog) refuse(o limits.Owner) error {
	c.deps.Refusals.Add(limits.Metadata, o)
	return code.New(code.SystemBusy, "%s has its share of the limit of %d topics and groups; "+
		"queues, settings, offsets and subscriptions count too", o, c.limit())
}

// usage returns the sum of the weights of all topics and groups, of their queues, and of what the groups
// keep for the topics that they read.
func (c *Catalog) usage() int64 {
	tables := c.deps.Tables
	offsets, subscriptions := tables.OffsetsAndSubscriptions()
	keptBytes := int64(offsets+tables.OtherRows())*rowBytes + int64(subscriptions)*subscriptionBytes +
		c.subscribedQueues(subscriptions+offsets)*positionBytes + c.deps.Queues.Places()*queueBytes +
		tables.ExcessBytes()
	total := int64(tables.TopicsAndGroups()) + c.deps.Definitions.Table.ConfigBlocks() + keptBytes/entryBytes
	c.memory.Set(total)
	return total
}

// subscribedQueues walks all subscriptions, offsets and static mappings. With many of them it does so only
// for every few calls, so that a creation costs the same at any size.
func (c *Catalog) subscribedQueues(rows int) int64 {
	const walkedPerCall = 64
	if c.created.credit.Add(walkedPerCall) >= int64(rows) {
		c.created.credit.Store(0)
		c.created.queues.Store(c.deps.Tables.SubscribedQueues() + c.deps.Tables.MappingItems())
	}
	return c.created.queues.Load()
}

// weight returns how many times an entry counts: once, and once more for each block of its configuration.
func (c *Catalog) weight(e Entry) int64 {
	if !e.IsGroup {
		return 1
	}
	return 1 + c.deps.Definitions.Family(definition.Group, e.Name).ConfigBlocks()
}

// Settle counts the entries with their present weights, and stops counting those that do not exist.
func (c *Catalog) Settle(entries ...Entry) {
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	for _, e := range entries {
		next, isCharged := c.created.charges[e]
		next.weight = 0
		if isCharged && c.Exists(e) {
			next.weight = c.weight(e)
		}
		c.created.setLocked(e, next)
		c.created.expectLocked(e, 0)
	}
}

// settleAll counts what other masters have created, and stops counting what they have deleted.
func (c *Catalog) settleAll() {
	c.chargeStored()
	c.created.mu.Lock()
	entries := slices.Collect(maps.Keys(c.created.charges))
	c.created.mu.Unlock()
	c.Settle(entries...)
}

// Exists reports whether a request to create an entry would add nothing.
func (c *Catalog) Exists(e Entry) bool {
	if !e.IsGroup {
		return c.Topic(e.Name) != nil
	}
	_, stored := c.deps.Tables.Group(e.Name)
	return stored
}

// GroupFor is EnsureGroup for the request of a client.
func (c *Catalog) GroupFor(call *brokerapi.Call, name string) (*body.SubscriptionGroupConfig, error) {
	if !call.MayBlock || c.Group(name) != nil || !c.deps.Config().AutoCreateSubscriptionGroup ||
		c.deps.Journal.Accepting() == nil {
		return c.EnsureGroup(name, call.MayBlock)
	}
	entries := withRetryTopic(name)
	if err := c.AdmitCreation(call.Owner(), entries...); err != nil {
		return nil, err
	}
	defer c.stopExpecting(entries) // The retry topic follows with a heartbeat, or never.
	g, err := c.EnsureGroup(name, call.MayBlock)
	if !c.Exists(entries[0]) {
		c.Settle(entries...)
	}
	return g, err
}

// RetryOwners returns the groups whose POP retries are in the topic that would be the retry topic of
// a group with this name. Group "a" and topic "b" have the same one as group "a_b". A group that
// exists owns its retry topic.
func (c *Catalog) RetryOwners(name string) (owners []string) {
	if !strings.Contains(name, "_") || len(name) > MaxNameLen || c.Group(name) != nil ||
		c.Topic(message.RetryPrefix+name) == nil {
		return nil
	}
	for i := range len(name) {
		if name[i] == '_' && c.Group(name[:i]) != nil && c.Topic(name[i+1:]) != nil {
			owners = append(owners, name[:i])
		}
	}
	return owners
}

// checkRetryName refuses a new group that would receive the retries of another. Without access
// control the groups are not kept apart anyway.
func (c *Catalog) checkRetryName(name string) error {
	if !c.Authorizes() {
		return nil
	}
	if owners := c.RetryOwners(name); owners != nil && c.wasWritten(message.RetryPrefix+name) {
		return code.New(code.NoPermission, "the group %s cannot be created, because %s%s holds the retries of "+
			"the group %s; choose another name", name, message.RetryPrefix, name, owners[0])
	}
	return nil
}

// Authorizes reports whether rules decide who may use a topic or a group.
func (c *Catalog) Authorizes() bool {
	cfg := c.deps.Config()
	return cfg.AuthorizationEnabled || cfg.AclEnable
}

// wasWritten reports whether a topic has ever held a message.
func (c *Catalog) wasWritten(name string) bool {
	t := c.Topic(name)
	for id := int32(0); t != nil && id < max(t.ReadQueueNums, t.WriteQueueNums); id++ {
		if q := c.deps.Queues.Get(name, id); q != nil && q.Max() > 0 {
			return true
		}
	}
	return false
}
