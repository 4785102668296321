package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// A deleted topic comes back in several records: first its queues, and last its configuration. In
// between, its name has a state.RestoredPut and no configuration. That keeps everyone from creating the
// topic, also on the next master. Deleting the name ends the restoration.

var errRestorationEnded = errors.New("the topic was deleted again while it was being restored")

func (c *Catalog) isRestoring(topic string) bool {
	if c.IsStored(topic) {
		return false
	}
	_, restored := c.deps.Tables.Restored(topic)
	return restored
}

func (c *Catalog) checkNotRestoring(topic string) error {
	if c.isRestoring(topic) {
		return code.New(code.SystemBusy, "the topic %s is being restored; if that was interrupted, "+
			"restore it again, or delete it to give up", topic)
	}
	return nil
}

// Restoration brings back the topics and the consumer group of one deletion.
type Restoration struct {
	Term *journal.Term
	// Owner is charged for what comes back. It is nil for an administrator.
	Owner *limits.Owner
	// Topics have the parts of the log that hold their records, from now on too.
	Topics []RestoredTopic
	// Group is nil for the deletion of a topic.
	Group *body.SubscriptionGroupConfig
	// Merges means that the first topic takes the messages that were sent to its name since DeletedMs.
	Merges    bool
	DeletedMs int64
}

// RestoredTopic is a topic of a Restoration.
type RestoredTopic struct {
	Config *body.TopicConfig
	Ranges state.LogRanges
}

// InUseError says that a name of a Restoration is in use again.
type InUseError struct{ text string }

func (e *InUseError) Error() string { return e.text }

// InUse returns an *InUseError.
func InUse(format string, args ...any) error { return &InUseError{fmt.Sprintf(format, args...)} }

// CheckUnused returns an *InUseError if a restoration would overwrite something.
func (c *Catalog) CheckUnused(r *Restoration) error {
	if r.Group != nil && c.groupInUse(r.Group) {
		return InUse("the consumer group %s exists again", r.Group.GroupName)
	}
	for _, t := range r.Topics {
		name := t.Config.TopicName
		if c.IsStored(name) {
			return InUse("the topic %s exists again", name)
		}
		if r.Merges && !c.deps.Definitions.Family(definition.Topic, name).Get(definition.Head).Decided() {
			continue // Nobody has given it attributes on other groups.
		}
		// All broker groups share the attributes. The topic may rightly be on others, if it was deleted only here
		// or is restored there already.
		if d, holders := c.inherited(name); holders != nil && !maps.Equal(d.Attributes, t.Config.Attributes) {
			return InUse("the topic %s exists with other attributes on %s", name, strings.Join(holders, ", "))
		}
	}
	return nil
}

// groupInUse reports whether a consumer group exists for another reason than its restoration on another
// broker group, whose definition spreads at once.
func (c *Catalog) groupInUse(kept *body.SubscriptionGroupConfig) bool {
	head := c.deps.Definitions.Family(definition.Group, kept.GroupName).Get(definition.Head)
	adopted := head.Exists() && head.Decided() && head.Writer != c.deps.Definitions.Self &&
		head.Value == encodeGroup(kept)
	return c.Exists(Entry{kept.GroupName, true}) && !adopted
}

var errNoRoom = errors.New(
	"the broker is at its limit of topics and groups; delete others, or ask an administrator")

// AdmitRestoration refuses a restoration that exceeds what all owners together may hold. The share of
// its owner does not bound it, because a refusal can cost the messages of a topic that was deleted by
// mistake. An interrupted restoration has been admitted before.
func (c *Catalog) AdmitRestoration(o limits.Owner, r *Restoration) error {
	if slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool { return c.isRestoring(t.Config.TopicName) }) {
		return nil
	}
	growth := int64(len(r.Topics))
	if r.Group != nil && !c.Exists(Entry{Name: r.Group.GroupName, IsGroup: true}) {
		growth += 1 + definition.ConfigBlocks(encodeGroup(r.Group))
	}
	if growth > 0 && c.usage()+growth > int64(limits.Ceiling(int(c.limit()))) {
		c.deps.Refusals.Add(limits.Metadata, o)
		return errNoRoom
	}
	return nil
}

// names returns the topics and the consumer group that come back.
func (r *Restoration) names() (list []Entry) {
	for _, t := range r.Topics {
		list = append(list, Entry{Name: t.Config.TopicName})
	}
	if r.Group != nil {
		list = append(list, Entry{Name: r.Group.GroupName, IsGroup: true})
	}
	return list
}

// Reserve begins a restoration. It drops what an interrupted one has left.
func (c *Catalog) Reserve(r *Restoration) error {
	return c.change(r.Term, r.names(), func(b *definition.Batch) error {
		if err := c.CheckUnused(r); err != nil {
			return err
		}
		for _, t := range r.Topics {
			b.Put(nil, state.TopicDelete(t.Config.TopicName), state.RestoredPut(t.Config.TopicName, t.Ranges))
		}
		return b.Commit()
	})
}

// isReserved reports whether the reservation of a topic is still that of Reserve.
func (c *Catalog) isReserved(t RestoredTopic) bool {
	ranges, _ := c.deps.Tables.Restored(t.Config.TopicName)
	return !c.IsStored(t.Config.TopicName) && slices.Equal(ranges, t.Ranges)
}

// WhileReserved calls f, unless a topic of the restoration has been deleted since Reserve.
// Meanwhile its names do not change, and nothing is deleted.
func (c *Catalog) WhileReserved(r *Restoration, f func(*definition.Batch) error) error {
	defer c.deletions.TakeAll()()
	return c.change(r.Term, r.names(), func(b *definition.Batch) error {
		if slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool { return !c.isReserved(t) }) {
			return errRestorationEnded
		}
		return f(b)
	})
}

// Release frees the names of a restoration that has failed.
func (c *Catalog) Release(r *Restoration) error {
	return c.change(r.Term, r.names(), func(b *definition.Batch) error {
		for _, t := range r.Topics {
			if c.isReserved(t) {
				b.Put(nil, state.TopicDelete(t.Config.TopicName))
			}
		}
		return b.Commit()
	})
}

// Publish ends a restoration. It logs the first changes that rows returns, then the configurations,
// and then the last changes, which say that all is done.
func (c *Catalog) Publish(r *Restoration, rows func() (first, last []state.Change)) error {
	var names []string
	err := c.WhileReserved(r, func(b *definition.Batch) error {
		if err := c.CheckUnused(r); err != nil {
			return err
		}
		first, last := rows()
		if err := r.Term.CommitAll(first); err != nil {
			return err
		}
		for _, t := range r.Topics {
			names = append(names, t.Config.TopicName)
			b.Put(c.describeTopic(b, t.Config, defining, b.Ms), state.TopicPut(t.Config))
		}
		if r.Group != nil {
			b.Put(c.describeGroup(b, r.Group, defining), state.GroupPut(r.Group))
		}
		if r.Owner != nil {
			c.charge(*r.Owner, r.names()...)
			defer c.Settle(r.names()...)
			b.Put(nil, c.ownerPuts(r.names()...)...)
		}
		b.Put(nil, last...)
		return b.Commit()
	})
	c.notifyTopicsChanged(names)
	return err
}

// RestoredTopic returns a topic if it is the one whose deletion was prepared at a log offset.
func (c *Catalog) RestoredTopic(name string, deletedAt int64) (*body.TopicConfig, error) {
	ranges, _ := c.deps.Tables.Restored(name)
	if t := c.Topic(name); t != nil && ranges.Contains(deletedAt-1) {
		return t, nil
	}
	return nil, errRestorationEnded
}

// WhileRestored calls f unless RestoredTopic fails. Meanwhile the topic does not change, and
// nothing is deleted.
func (c *Catalog) WhileRestored(term *journal.Term, name string, deletedAt int64, f func() error) error {
	if c.deps.Journal.Writable() != term { // A planned switch waits for the log to stop growing.
		return brokerapi.ErrNotMaster
	}
	defer c.deletions.TakeAll()()
	return c.change(term, []Entry{{Name: name}}, func(*definition.Batch) error {
		if _, err := c.RestoredTopic(name, deletedAt); err != nil {
			return err
		}
		return f()
	})
}
