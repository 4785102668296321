package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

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
	// Topics have the parts of the log that hold their records, from now on too.
	Topics []RestoredTopic
	// Group is nil for the deletion of a topic.
	Group *body.SubscriptionGroupConfig
	// Owner is nil unless the topics and the group must fit into somebody's share.
	Owner *limits.Owner
}

func (r *Restoration) entries() (list []Entry) {
	for _, t := range r.Topics {
		list = append(list, Entry{Name: t.Config.TopicName})
	}
	if r.Group != nil {
		list = append(list, Entry{Name: r.Group.GroupName, IsGroup: true})
	}
	return list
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
	head := c.deps.Book.Family(definition.Group, kept.GroupName).Get(definition.Head)
	adopted := head.Exists() && head.Decided() && head.Writer != c.deps.Book.Self && head.Value == encodeGroup(kept)
	return c.Exists(Entry{kept.GroupName, true}) && !adopted
}

// exclusively calls f while no topic or group can change, and once all earlier changes are applied.
func (c *Catalog) exclusively(term *journal.Term, f func(*definition.Batch) error) error {
	c.topicMu.Lock()
	defer c.topicMu.Unlock()
	c.groupMu.Lock()
	defer c.groupMu.Unlock()
	b, err := c.deps.Book.Begin(term)
	if err != nil {
		return err
	}
	return f(b)
}

// Reserve begins a restoration. It drops what an interrupted one has left.
func (c *Catalog) Reserve(r *Restoration) error {
	return c.exclusively(r.Term, func(b *definition.Batch) error {
		if err := c.CheckUnused(r); err != nil {
			return err
		}
		if err := c.admitRestoration(r); err != nil {
			return err
		}
		for _, t := range r.Topics {
			b.Put(nil, state.TopicDelete(t.Config.TopicName), state.RestoredPut(t.Config.TopicName, t.Ranges))
		}
		return b.Commit()
	})
}

// admitRestoration charges what comes back to the restoration's owner, or refuses it.
func (c *Catalog) admitRestoration(r *Restoration) error {
	growth := int64(len(r.Topics))
	if r.Group != nil && !c.Exists(Entry{Name: r.Group.GroupName, IsGroup: true}) {
		growth += 1 + definition.ConfigBlocks(encodeGroup(r.Group))
	}
	if r.Owner == nil || growth == 0 {
		return nil
	}
	return c.admit(*r.Owner, growth, r.entries())
}

// SettleRestoration must follow Reserve once the restoration has ended, whatever its outcome.
func (c *Catalog) SettleRestoration(r *Restoration) { c.Settle(r.entries()...) }

// isReserved reports whether the reservation of a topic is still that of Reserve.
func (c *Catalog) isReserved(t RestoredTopic) bool {
	ranges, _ := c.deps.Tables.Restored(t.Config.TopicName)
	return !c.IsStored(t.Config.TopicName) && slices.Equal(ranges, t.Ranges)
}

// WhileReserved calls f, unless a topic of the restoration has been deleted since Reserve. No topic or
// group changes meanwhile.
func (c *Catalog) WhileReserved(r *Restoration, f func(*definition.Batch) error) error {
	return c.exclusively(r.Term, func(b *definition.Batch) error {
		if slices.ContainsFunc(r.Topics, func(t RestoredTopic) bool { return !c.isReserved(t) }) {
			return errRestorationEnded
		}
		return f(b)
	})
}

// Release frees the names of a restoration that has failed.
func (c *Catalog) Release(r *Restoration) error {
	return c.exclusively(r.Term, func(b *definition.Batch) error {
		for _, t := range r.Topics {
			if c.isReserved(t) {
				b.Put(nil, state.TopicDelete(t.Config.TopicName))
			}
		}
		return b.Commit()
	})
}

// Publish ends a restoration. It logs the changes that rows returns, then the configurations, and last
// a change that says that all is done.
func (c *Catalog) Publish(r *Restoration, rows func() []state.Change, done state.Change) error {
	var names []string
	err := c.WhileReserved(r, func(b *definition.Batch) error {
		if err := c.CheckUnused(r); err != nil {
			return err
		}
		if err := r.Term.CommitAll(rows()); err != nil {
			return err
		}
		for _, t := range r.Topics {
			names = append(names, t.Config.TopicName)
			b.Put(c.describeTopic(b, t.Config, defining, b.Ms), state.TopicPut(t.Config))
		}
		if r.Group != nil {
			b.Put(c.describeGroup(b, r.Group, defining), state.GroupPut(r.Group))
		}
		b.Put(nil, done)
		return b.Commit()
	})
	c.notifyTopicsChanged(names)
	return err
}
