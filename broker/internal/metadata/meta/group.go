package meta

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

const (
	// MaxGroupConfigBytes bounds the encoded configuration of one group.
	MaxGroupConfigBytes = 64 << 10
	// ForbiddenRead is the bit that bars a group from reading a topic.
	ForbiddenRead = 4
)

// DefaultGroup returns the configuration of an automatically created group.
func DefaultGroup(name string) body.SubscriptionGroupConfig {
	var g body.SubscriptionGroupConfig
	g.SetDefaults()
	g.GroupName = name
	return g
}

// Group returns the configuration of a consumer group, or nil if it does not exist.
func (c *Catalog) Group(name string) *body.SubscriptionGroupConfig {
	if g, ok := c.deps.Tables.Group(name); ok {
		return g
	}
	return impliedGroup(name)
}

// EnsureGroup returns a consumer group, creating it if the configuration allows that. Creation
// yields brokerapi.ErrWouldCreate unless mayBlock is set. A replica returns the defaults without
// storing them, and its caller turns to the master.
func (c *Catalog) EnsureGroup(name string, mayBlock bool) (*body.SubscriptionGroupConfig, error) {
	if g := c.Group(name); g != nil {
		return g, nil
	}
	if err := c.checkAutoCreation(name); err != nil {
		return nil, err
	}
	defaults := c.newGroup(strings.Clone(name))
	term := c.deps.Journal.Accepting()
	if term == nil {
		return defaults, nil
	}
	if !mayBlock {
		return nil, brokerapi.ErrWouldCreate
	}
	err := c.change(term, []Entry{{Name: name, IsGroup: true}}, func(b *definition.Batch) error {
		c.putMissingGroup(b, name)
		return b.Commit()
	})
	if unlessReplica(err) != nil {
		return nil, err
	}
	return cmp.Or(c.Group(name), defaults), nil
}

// checkAutoCreation returns the reason why a client's request cannot create a missing group, or
// nil.
func (c *Catalog) checkAutoCreation(name string) error {
	if !c.deps.Config().AutoCreateSubscriptionGroup || ValidateGroup(name) != nil {
		return code.New(code.SubscriptionGroupNotExist, "subscription group not exist, %s%s", name, FAQ)
	}
	return c.checkRetryName(name)
}

// putMissingGroup returns a consumer group, and adds it to a batch if it does not exist.
func (c *Catalog) putMissingGroup(b *definition.Batch, name string) *body.SubscriptionGroupConfig {
	g := c.Group(name)
	if g == nil {
		g = c.newGroup(strings.Clone(name))
		changes := append(c.ownerPuts(Entry{Name: name, IsGroup: true}), state.GroupPut(g))
		b.Put(c.describeGroup(b, g, implicit), changes...)
	}
	return g
}

// IsPrepared reports whether a group from EnsureGroup is stored, with its retry topic.
func (c *Catalog) IsPrepared(g *body.SubscriptionGroupConfig) bool {
	lacksRetries := g.RetryQueueNums > 0 && c.Topic(message.RetryPrefix+g.GroupName) == nil
	return c.Group(g.GroupName) != nil && !lacksRetries
}

// UpdateGroups creates or updates all of the groups, or none if one is invalid. Existing retry
// topics grow to the configured number of queues. Unless owner is nil, the groups must fit into its share.
func (c *Catalog) UpdateGroups(list []body.SubscriptionGroupConfig, owner *limits.Owner) error {
	if len(list) > MaxBatch {
		return batchTooLarge(len(list), "groups")
	}
	start := c.deps.Clock.Now()
	for i := range list {
		if err := cmp.Or(checkGroup(&list[i]), c.checkRetryName(list[i].GroupName)); err != nil {
			return err
		}
	}
	var names []Entry
	for _, g := range list {
		names = append(names, Entry{Name: g.GroupName, IsGroup: true})
	}
	err := c.change(c.deps.Journal.Active(), names, func(b *definition.Batch) error {
		return c.commitGroups(b, list, owner)
	})
	c.deps.Stats.GroupUpdates.Observe(c.deps.Clock.Now().Sub(start), err, false)
	if err != nil {
		return err
	}
	return c.growRetryTopics(list)
}

func (c *Catalog) growRetryTopics(list []body.SubscriptionGroupConfig) error {
	var names []Entry
	for _, g := range list {
		names = append(names, Entry{Name: message.RetryPrefix + g.GroupName})
	}
	return c.putTopics(names, nil, func(*definition.Batch) (grown []*body.TopicConfig, _ error) {
		for _, g := range list {
			if old := c.Topic(message.RetryPrefix + g.GroupName); old != nil && old.ReadQueueNums < g.RetryQueueNums {
				t := *old
				t.ReadQueueNums = g.RetryQueueNums
				t.WriteQueueNums = max(old.WriteQueueNums, g.RetryQueueNums)
				grown = append(grown, &t)
			}
		}
		return grown, nil
	})
}

func checkGroup(g *body.SubscriptionGroupConfig) error {
	if err := ValidateGroup(g.GroupName); err != nil {
		return err
	}
	if g.RetryQueueNums < 0 || g.RetryQueueNums > queue.MaxQueueID {
		return code.New(code.InvalidParameter, "a retry topic has 0 to %d queues, not %d",
			queue.MaxQueueID, g.RetryQueueNums)
	}
	if n := len(fastjson.Marshal(g)); n > MaxGroupConfigBytes {
		return code.New(code.InvalidParameter, "the configuration of group %s has %d bytes, the limit is %d",
			g.GroupName, n, MaxGroupConfigBytes)
	}
	return nil
}

func (c *Catalog) commitGroups(b *definition.Batch, list []body.SubscriptionGroupConfig, owner *limits.Owner) error {
	var entries []Entry
	growth := map[Entry]int64{}
	for _, g := range list {
		if owner != nil {
			if err := c.AdmitWidth(*owner, message.RetryPrefix+g.GroupName, g.RetryQueueNums); err != nil {
				return err
			}
		}
		old, exists := c.deps.Tables.Group(g.GroupName)
		if !exists {
			old = c.newGroup(g.GroupName)
		}
		changes := c.withoutRepeated(definition.Group, g.GroupName, old.Attributes, g.Attributes)
		isNew := !exists && len(old.Attributes) == 0
		var err error
		g.Attributes, err = alterAttributes(groupAttributes, isNew, old.Attributes, changes)
		if err != nil {
			return err
		}
		family := b.Family(definition.Group, g.GroupName)
		before := family.ConfigBlocks()
		b.Put(c.describeGroup(b, &g, defining), c.groupPut(&g)...)
		entry := Entry{Name: g.GroupName, IsGroup: true}
		entries = append(entries, entry)
		if family.ConfigBlocks() > before {
			growth[entry] += family.ConfigBlocks() - before
		}
	}
	if owner != nil && len(growth) > 0 {
		if err := c.admit(*owner, growth); err != nil {
			return err
		}
	}
	b.Put(nil, c.ownerPuts(entries...)...)
	defer c.Settle(entries...)
	return b.Commit()
}

// DeleteGroup deletes a consumer group for the cluster, and optionally its offsets. Its retry topics go
// with those, or the next group of that name would repeat every retry. A missing group is no error.
func (c *Catalog) DeleteGroup(name string, withOffsets bool, reach Reach) error {
	if len(name) > MaxNameLen {
		return nil
	}
	name = strings.Clone(name)
	defer c.deletions.Take(c.stakesOfGroup(name)...)()
	term := c.deps.Journal.Active()
	d := c.deletionOfGroup(name, withOffsets)
	return c.deleteGroups(term, []Deletion{d}, func(b *definition.Batch) error {
		if !sharesGroup(name) {
			return nil
		}
		err := c.end(b, definition.Group, name, withOffsets && reach == Cluster)
		f := b.Family(definition.Group, name)
		if withOffsets && f.Get(b.Writer).Exists() {
			f.Delete(b.Writer, b.Stamp)
		}
		b.Put(f)
		return err
	})
}

func (c *Catalog) deletionOfGroup(name string, withOffsets bool) Deletion {
	d := Deletion{Entry: Entry{name, true}, WithOffsets: withOffsets}
	if withOffsets && name != "" {
		d.Topics = c.retryTopicsOf(name)
	}
	return d
}

// deleteGroups deletes consumer groups here. describe, which may be nil, adds the entries.
func (c *Catalog) deleteGroups(term *journal.Term, list []Deletion, describe func(*definition.Batch) error) error {
	if len(list) == 0 {
		return nil
	}
	if err := c.delete(term, list, describe); err != nil {
		return err
	}
	for _, d := range list {
		c.Settle(withRetryTopic(d.Name)...)
		c.deps.Stats.ForgetGroup(d.Name)
		for _, l := range c.listeners {
			if l.GroupDeleted != nil {
				l.GroupDeleted(d.Name, d.WithOffsets)
			}
		}
	}
	return nil
}

// Readable reports whether a group may read a topic.
func (c *Catalog) Readable(group, topic string) bool {
	return c.deps.Tables.Forbidden(group, rocketmq.GoverningTopic(topic))&ForbiddenRead == 0
}

// SetReadable allows or forbids a group to read a topic. The names must be valid. Unless owner is nil, a
// new ban must fit into its share.
func (c *Catalog) SetReadable(group, topic string, readable bool, owner *limits.Owner) error {
	term := c.deps.Journal.Active()
	bits := c.deps.Tables.Forbidden(group, topic) &^ ForbiddenRead
	if !readable {
		bits |= ForbiddenRead
	}
	if owner != nil && bits != 0 {
		if err := c.AdmitRow(*owner, Addition{Part: BanPart, Group: group, Topic: topic}); err != nil {
			return err
		}
	}
	return term.Commit(state.ForbiddenPut(group, topic, bits))
}

// SetRequestMode sets how a group consumes a topic. Unless owner is nil, a group that it creates must fit
// into its share.
func (c *Catalog) SetRequestMode(mode *body.SetMessageRequestModeRequestBody, owner *limits.Owner) error {
	term := c.deps.Journal.Active()
	switch {
	case message.IsRetryTopic(mode.Topic):
		return code.New(code.NoPermission, "retry topic is not allowed to set mode")
	case mode.Mode != body.ModePull && mode.Mode != body.ModePop:
		return code.New(code.InvalidParameter, "the request mode is PULL or POP, not %.20q", mode.Mode)
	}
	if err := ValidateTopic(mode.Topic); err != nil && !c.IsImplied(mode.Topic) {
		return err
	}
	if c.Topic(mode.Topic) == nil {
		return UnknownTopic(mode.Topic)
	}
	if owner != nil && c.Group(mode.ConsumerGroup) == nil && c.deps.Config().AutoCreateSubscriptionGroup {
		created := Entry{Name: mode.ConsumerGroup, IsGroup: true}
		if err := c.AdmitCreation(*owner, created); err != nil {
			return err
		}
		defer c.Settle(created)
	}
	if _, err := c.EnsureGroup(mode.ConsumerGroup, true); err != nil {
		return err
	}
	if owner != nil {
		row := Addition{Part: ModePart, Group: mode.ConsumerGroup, Topic: mode.Topic}
		if err := c.AdmitRow(*owner, row); err != nil {
			return err
		}
	}
	return term.Commit(state.RequestModePut(mode))
}
