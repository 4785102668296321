package meta

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxDeletions bounds the names that are remembered for topics which no longer exist.
	maxDeletions = 10_000
	// trimEvery is the number of deleted topics between two checks of that bound. A check sorts all names.
	trimEvery = 100
)

// Reach says whose data a deletion removes.
type Reach bool

const (
	// ThisGroup removes only the messages and offsets of this broker group.
	ThisGroup Reach = false
	// Cluster tells every broker group to remove its own.
	Cluster Reach = true
)

// Deletion describes what one command removes from this broker group.
type Deletion struct {
	// Entry is the topic or the consumer group that the command names.
	Entry
	// Topics are the topics that go, with the named one. They need not exist.
	Topics []string
	// WithOffsets says that a consumer group loses its offsets.
	WithOffsets bool
	// AdoptedMs is the time of a command that was given to another broker group, and otherwise 0.
	AdoptedMs int64
}

// DeleteTopic deletes a topic with its queues and consumer offsets. A missing topic is no error.
func (c *Catalog) DeleteTopic(name string, reach Reach) error {
	term := c.deps.Journal.Active()
	if err := c.CheckDeletion(name); err != nil || len(name) > MaxNameLen {
		return err
	}
	name = strings.Clone(name)
	defer c.deletions.Take(c.stakesOfTopic(name)...)()
	return c.delete(term, []Deletion{c.deletionOf(name)}, func(b *definition.Batch) error {
		if reach == ThisGroup || !c.sharesTopic(name) {
			return nil
		}
		return c.end(b, definition.Topic, name, true)
	})
}

// stake is something that a deletion removes or keeps aside: a topic, a consumer group, or with both names
// the rows of that group in that topic.
type stake struct{ topic, group string }

func (c *Catalog) stakesOfTopic(name string) (list []stake) {
	for _, topic := range c.goingWith(name) {
		list = append(list, stake{topic: topic})
		for _, row := range c.deps.Tables.RowsOfTopic(topic) {
			list = append(list, stake{topic, row.Group})
		}
	}
	return list
}

// stakesOfGroup includes the groups with which a consumer group can share its retry topics.
func (c *Catalog) stakesOfGroup(name string) (list []stake) {
	for stem := range stems(name) {
		if stem == name || c.Exists(Entry{stem, true}) || len(c.deps.Tables.OffsetsOfGroup(stem)) > 0 {
			list = append(list, stake{group: stem})
		}
	}
	for _, topic := range c.retryTopicsOf(name) {
		list = append(list, stake{topic: topic})
	}
	for _, row := range c.deps.Tables.RowsOfGroup(name) {
		list = append(list, stake{row.Topic, name})
	}
	return list
}

func (c *Catalog) deletionOf(topic string) Deletion {
	return Deletion{Entry: Entry{Name: strings.Clone(topic)}, Topics: c.goingWith(topic)}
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
	defer c.deletions.TakeAll()()
	term := c.deps.Journal.Active()
	var unused []string
	for _, q := range c.deps.Queues.All() { // sorted by topic
		if c.Topic(q.Topic) == nil && !c.IsSystemTopic(q.Topic) && !c.isRestoring(q.Topic) {
			unused = append(unused, q.Topic)
		}
	}
	var list []Deletion
	for _, name := range slices.Compact(unused) {
		list = append(list, Deletion{Entry: Entry{Name: name}, Topics: []string{name}})
	}
	return c.delete(term, list, nil)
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
		other := name[:i]
		topic := name[min(i+1, len(name)):]
		endsName := i == len(name) || name[i] == '_' || name[i] == '+'
		if other == group || !endsName {
			continue
		}
		_, exists := c.deps.Tables.Group(other)
		reads := func(o state.QueueOffset) bool { return other == name || o.Topic == topic || o.Topic == retryTopic }
		fitsName := other == name || c.Topic(topic) != nil
		mayRetryThere := exists && fitsName
		if mayRetryThere || slices.ContainsFunc(c.deps.Tables.OffsetsOfGroup(other), reads) {
			return true
		}
	}
	return false
}

// delete carries out deletions. It is the only place that removes a topic, a consumer group or their
// offsets on a command. further, which may be nil, adds other changes to the same batch.
func (c *Catalog) delete(term *journal.Term, list []Deletion, further func(*definition.Batch) error) error {
	configured, err := c.commitDeletions(term, list, further)
	if err != nil {
		return err
	}
	for _, name := range topicsOf(list) {
		c.Settle(Entry{Name: name})
		c.deps.Stats.ForgetTopic(name)
		for _, l := range c.listeners {
			if l.TopicDeleted != nil {
				l.TopicDeleted(name)
			}
		}
	}
	c.notifyTopicsChanged(configured)
	if len(configured) > 0 && c.untilTrim.Add(-int64(len(configured))) <= 0 {
		c.untilTrim.Store(trimEvery)
		c.trimBoundaries(term)
	}
	return nil
}

func topicsOf(list []Deletion) (names []string) {
	for _, d := range list {
		names = append(names, d.Topics...)
	}
	return names
}

// commitDeletions returns those of the topics that had a configuration.
func (c *Catalog) commitDeletions(
	term *journal.Term, list []Deletion, further func(*definition.Batch) error,
) (configured []string, _ error) {
	names := topicsOf(list)
	var claimed []Entry
	for _, d := range list {
		claimed = append(claimed, d.Entry)
	}
	for _, name := range names {
		claimed = append(claimed, Entry{Name: name})
	}
	defer c.claims.Take(claimed...)()
	if err := c.CheckUnprotected(names...); err != nil {
		return nil, err
	}
	b, err := c.deps.Definitions.Begin(term)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !c.isGone(name) {
			b.Put(nil, state.TopicDelete(name))
		}
		if c.IsStored(name) {
			configured = append(configured, name)
		}
	}
	b.Put(nil, c.boundaries(configured)...)
	for _, d := range list {
		if d.IsGroup {
			b.Put(nil, state.GroupDelete(d.Name, d.WithOffsets))
			b.Put(nil, c.lastingMarks(d, names)...)
		}
	}
	if further != nil {
		if err := further(b); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		b.Put(c.describeRemoval(b, name))
	}
	effective := slices.DeleteFunc(slices.Clone(list), func(d Deletion) bool { return !c.removesAnything(d) })
	defer c.closeToSends(configured)()
	after, err := c.announce(term, effective)
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return configured, err
	}
	c.logDeletions(effective)
	// Only these boundaries cover the messages that were in flight. If they fail, the first ones stay.
	_ = term.CommitAll(slices.Concat(c.boundaries(configured), after))
	return configured, nil
}

// lastingMarks puts back the marks of the dead letters that outlast their consumer group. They go
// with its offsets, and the group would get the resent and dismissed letters again once it is
// restored or created anew.
func (c *Catalog) lastingMarks(d Deletion, deletedTopics []string) []state.Change {
	k := note.Key{Group: d.Name, Topic: message.DLQPrefix + d.Name}
	if !d.WithOffsets || slices.Contains(deletedTopics, k.Topic) || !note.DeadLetters.Has(c.deps.Tables, k) {
		return nil
	}
	return []state.Change{note.DeadLetters.Repeat(c.deps.Tables, k)}
}

// isGone reports whether a deletion has removed all of a topic already. Another one would remove the notes
// about its former readers.
func (c *Catalog) isGone(name string) bool {
	_, deleted := c.deps.Tables.DeletedBefore(name)
	mayBeDeleted := deleted || message.IsRetryTopic(name) // A retry topic gets no boundary.
	return mayBeDeleted && c.Topic(name) == nil && c.deps.Queues.Topic(name) == nil &&
		!c.isRestoring(name) && len(c.deps.Tables.OffsetsOfTopic(name)) == 0
}

func (c *Catalog) removesAnything(d Deletion) bool {
	if d.IsGroup && c.Exists(d.Entry) {
		return true
	}
	if d.IsGroup && d.WithOffsets && len(c.deps.Tables.OffsetsOfGroup(d.Name)) > 0 {
		return true
	}
	return slices.ContainsFunc(d.Topics, func(name string) bool {
		return c.Topic(name) != nil || c.deps.Queues.Topic(name) != nil
	})
}

// closeToSends makes sends to topics wait until the returned function is called. A message that arrived
// during its topic's deletion would be acknowledged, and would be missing from what is kept aside.
func (c *Catalog) closeToSends(topics []string) (open func()) {
	c.setClosing(topics, true)
	return func() { c.setClosing(topics, false) }
}

func (c *Catalog) setClosing(topics []string, closed bool) {
	c.closingMu.Lock()
	defer c.closingMu.Unlock()
	next := map[string]bool{}
	if present := c.closing.Load(); present != nil {
		maps.Copy(next, *present)
	}
	for _, name := range topics {
		next[name] = closed
	}
	maps.DeleteFunc(next, func(_ string, closed bool) bool { return !closed })
	if len(next) == 0 {
		c.closing.Store(nil)
	} else {
		c.closing.Store(&next)
	}
}

// TopicForSend is like Topic, but returns nil while the topic is being deleted. CreateOnSend then waits
// for the outcome.
func (c *Catalog) TopicForSend(name string) *body.TopicConfig {
	if closing := c.closing.Load(); closing != nil && (*closing)[name] {
		return nil
	}
	return c.Topic(name)
}

// announce tells the listeners of deletions that are about to be logged.
func (c *Catalog) announce(term *journal.Term, list []Deletion) (after []state.Change, _ error) {
	if len(list) == 0 {
		return nil, nil
	}
	for _, l := range c.listeners {
		if l.Deleting == nil {
			continue
		}
		changes, err := l.Deleting(term, list)
		if err != nil {
			return nil, err
		}
		after = append(after, changes...)
	}
	return after, nil
}

func (c *Catalog) logDeletions(list []Deletion) {
	for _, d := range list {
		fields := []zap.Field{zap.String("name", d.Name), zap.Bool("orderedOnAnotherBrokerGroup", d.AdoptedMs != 0)}
		if d.IsGroup {
			fields = append(fields, zap.Bool("withOffsets", d.WithOffsets), zap.Strings("retryTopics", d.Topics))
			c.deps.Removals.Record("consumer group", removal.Command, "consumer group deleted", fields...)
		} else {
			c.deps.Removals.Record("topic", removal.Command, "topic deleted", fields...)
		}
	}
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

// trimBoundaries forgets the oldest deletions beyond maxDeletions, with their notes. That drops the queues
// of their topics, so it claims those names. What fails is left to the next call.
func (c *Catalog) trimBoundaries(term *journal.Term) {
	isUsed := func(topic string) bool {
		return c.Topic(topic) != nil || c.IsSystemTopic(topic) || c.isRestoring(topic)
	}
	unused := slices.DeleteFunc(c.deps.Tables.Deletions(), func(d state.Change) bool { return isUsed(d.Topic) })
	if len(unused) <= maxDeletions {
		return
	}
	slices.SortFunc(unused, func(a, b state.Change) int { return cmp.Compare(b.Offset, a.Offset) })
	surplus := unused[maxDeletions:]
	var names []Entry
	for _, d := range surplus {
		names = append(names, Entry{Name: d.Topic})
	}
	_ = c.change(term, names, func(*definition.Batch) error {
		var changes []state.Change
		for _, d := range surplus {
			if at, _ := c.deps.Tables.DeletedBefore(d.Topic); at == d.Offset && !isUsed(d.Topic) {
				changes = append(changes, state.TopicDelete(d.Topic), state.DeletedBefore(d.Topic, 0))
			}
		}
		return term.Commit(changes...)
	})
}
