package meta

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// maxDeletions bounds the names that are remembered for topics which no longer exist.
const maxDeletions = 10_000

// Reach says whose data a deletion removes.
type Reach bool

const (
	// ThisGroup removes only the messages and offsets of this broker group.
	ThisGroup Reach = false
	// Cluster orders every broker group to remove its own.
	Cluster Reach = true
)

// DeleteTopic deletes a topic with its queues and consumer offsets. A missing topic is no error.
func (c *Catalog) DeleteTopic(name string, reach Reach) error {
	term := c.deps.Journal.Active()
	if err := c.CheckDeletion(name); err != nil || len(name) > MaxNameLen {
		return err
	}
	c.deletionMu.Lock()
	defer c.deletionMu.Unlock()
	return c.deleteTopics(term, c.goingWith(name), func(b *definition.Batch) error {
		if reach == ThisGroup || !c.sharesTopic(name) {
			return nil
		}
		return c.end(b, definition.Topic, name, true)
	})
}

// goingWith returns a topic and the others that its deletion removes.
func (c *Catalog) goingWith(name string) []string {
	names := append(c.pulledLiteQueues(name), strings.Clone(name))
	if c.deps.Config().ClearRetryTopicWhenDeleteTopic {
		names = append(names, c.popRetryTopics(name)...)
	}
	return names
}

// CheckDeletion returns the reason why a topic may not be deleted, or nil.
func (c *Catalog) CheckDeletion(name string) error {
	switch {
	case strings.TrimSpace(name) == "":
		return code.New(code.InvalidParameter, "The specified topic is blank.")
	case c.deps.Config().ValidateSystemTopicWhenUpdateTopic && c.IsSystemTopic(name):
		return systemConflict(name)
	}
	return c.CheckUnprotected(name, rocketmq.GoverningTopic(name))
}

// DeleteUnusedQueues deletes the queues of topics that are no longer configured.
func (c *Catalog) DeleteUnusedQueues() error {
	term := c.deps.Journal.Active()
	var unused []string
	for _, q := range c.deps.Queues.All() { // sorted by topic
		if c.Topic(q.Topic) == nil && !c.IsSystemTopic(q.Topic) {
			unused = append(unused, q.Topic)
		}
	}
	return c.deleteTopics(term, slices.Compact(unused), nil)
}

// popRetryTopics lists the retry topics of a topic's POP consumers, in both naming schemes.
func (c *Catalog) popRetryTopics(topic string) (names []string) {
	for _, o := range c.deps.Tables.OffsetsOfTopic(topic) {
		names = c.appendUnshared(names, o.Group, popRetryNames(o.Group, topic)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// retryTopicsOf lists the retry topics of a group, whether it pulls or pops.
func (c *Catalog) retryTopicsOf(group string) []string {
	candidates := []string{message.RetryPrefix + group}
	for _, o := range c.deps.Tables.OffsetsOfGroup(group) {
		if source, _ := receipt.SplitTopic(group, o.Topic); source != receipt.Original {
			candidates = append(candidates, o.Topic) // It can outlast the topic whose retries it holds.
		} else {
			candidates = append(candidates, popRetryNames(group, o.Topic)...)
		}
	}
	slices.Sort(candidates)
	return c.appendUnshared(nil, group, slices.Compact(candidates)...)
}

func popRetryNames(group, topic string) []string {
	return []string{receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic)}
}

// appendUnshared appends those retry topics of a group that exist and hold the retries of no other.
func (c *Catalog) appendUnshared(dst []string, group string, retryTopics ...string) []string {
	for _, name := range retryTopics {
		if c.IsStored(name) && !c.isShared(name, group) {
			dst = append(dst, name)
		}
	}
	return dst
}

// isShared reports whether a retry topic of a group may be another group's too. The other group can
// be a deleted one, if it has kept its offsets.
func (c *Catalog) isShared(retryTopic, group string) bool {
	name := strings.TrimPrefix(retryTopic, message.RetryPrefix)
	for i := 1; i <= len(name); i++ {
		other, topic := name[:i], name[min(i+1, len(name)):]
		if other == group || i < len(name) && name[i] != '_' && name[i] != '+' {
			continue
		}
		_, exists := c.deps.Tables.Group(other)
		reads := func(o state.QueueOffset) bool { return other == name || o.Topic == topic || o.Topic == retryTopic }
		if exists && (other == name || c.Topic(topic) != nil) ||
			slices.ContainsFunc(c.deps.Tables.OffsetsOfGroup(other), reads) {
			return true
		}
	}
	return false
}

// deleteTopics deletes topics. further, which may be nil, adds other changes to the same batch.
func (c *Catalog) deleteTopics(term *journal.Term, names []string, further func(*definition.Batch) error) error {
	configured, err := c.commitDeletions(term, names, further)
	if err != nil {
		return err
	}
	for _, name := range names {
		c.Settle(Entry{Name: name})
		c.deps.Stats.ForgetTopic(name)
		for _, l := range c.listeners {
			if l.TopicDeleted != nil {
				l.TopicDeleted(name)
			}
		}
	}
	c.notifyTopicsChanged(configured)
	return nil
}

// commitDeletions returns those of the names that had a configuration.
func (c *Catalog) commitDeletions(
	term *journal.Term, names []string, further func(*definition.Batch) error,
) (configured []string, _ error) {
	c.topicMu.Lock()
	defer c.topicMu.Unlock()
	c.groupMu.Lock()
	defer c.groupMu.Unlock()
	if err := c.CheckUnprotected(names...); err != nil {
		return nil, err
	}
	b, err := c.deps.Book.Begin(term)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if b.Put(nil, state.TopicDelete(name)); c.IsStored(name) {
			configured = append(configured, name)
		}
	}
	b.Put(nil, c.boundaries(configured)...)
	if further != nil {
		if err := further(b); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		b.Put(c.describeRemoval(b, name))
	}
	err = b.Commit()
	if exact := c.boundaries(configured); err == nil && len(exact) > 0 {
		// Only these boundaries cover the messages that were in flight. If they fail, the first ones stay.
		_ = term.Commit(append(exact, c.surplusBoundaries()...)...)
	}
	return configured, err
}

// boundaries returns the changes that tell the present records of topics from those of later topics
// with their names. LMQs and the key index still lead to such records after the deletion.
func (c *Catalog) boundaries(topics []string) (changes []state.Change) {
	for _, name := range topics {
		// The log offsets of an acting master mean nothing in the log of its group.
		if !rocketmq.IsGroupTopic(name) && !c.IsSystemTopic(name) && !c.deps.Journal.Forked() {
			changes = append(changes, state.DeletedBefore(name, c.deps.Store.Dispatched()))
		}
	}
	return changes
}

// surplusBoundaries returns the changes that forget the oldest deletions beyond maxDeletions. They
// drop the queues of their topics, so the caller holds topicMu and has no unconfirmed creation.
func (c *Catalog) surplusBoundaries() []state.Change {
	unused := slices.DeleteFunc(c.deps.Tables.Deletions(), func(d state.Change) bool {
		return c.Topic(d.Topic) != nil || c.IsSystemTopic(d.Topic)
	})
	if len(unused) <= maxDeletions {
		return nil
	}
	slices.SortFunc(unused, func(a, b state.Change) int { return cmp.Compare(b.Offset, a.Offset) })
	surplus := unused[maxDeletions:]
	for i := range surplus {
		surplus[i].Offset = 0
	}
	return surplus
}
