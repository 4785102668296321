package meta

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/store/state"
)

// MayDisplace reports whether the name of a restoration is in use by a topic without a definition of
// its own, as a send creates it.
func (c *Catalog) MayDisplace(r *Restoration) bool {
	if !r.Merges {
		return false
	}
	kept := r.Topics[0].Config
	present, exists := c.deps.Tables.Topic(kept.TopicName)
	_, restored := c.deps.Tables.Restored(kept.TopicName)
	if !exists || restored || c.QueueMapping(kept.TopicName) != nil {
		return false
	}
	going := c.goingWith(kept.TopicName)
	for _, t := range r.Topics {
		if c.IsStored(t.Config.TopicName) && !slices.Contains(going, t.Config.TopicName) {
			return false
		}
	}
	head := c.deps.Definitions.Family(definition.Topic, kept.TopicName).Get(definition.Head)
	// The definition has outlasted the deletion, or comes from the restoration on another group.
	isInherited := head.Ms < r.DeletedMs || head.Writer != c.deps.Definitions.Self
	if head.Decided() {
		return isInherited && maps.Equal(present.Attributes, kept.Attributes)
	}
	return len(present.Attributes) == 0
}

// Displace deletes that topic. The same record reserves the name, so its producers cannot create it again.
func (c *Catalog) Displace(r *Restoration) error {
	defer c.deletions.TakeAll()()
	d := c.deletionOf(r.Topics[0].Config.TopicName)
	return c.delete(r.Term, []Deletion{d}, func(b *definition.Batch) error {
		if !c.MayDisplace(r) {
			return InUse("the topic %s exists again", d.Name)
		}
		b.Put(nil, state.RestoredPut(d.Name, state.LogRanges{{}}))
		return nil
	})
}

// configureTopics is putTopics for an operator.
func (c *Catalog) configureTopics(intents map[string]intent, merge topicDecision) error {
	var names []Entry
	for name := range intents {
		names = append(names, Entry{Name: name})
	}
	if err := c.putTopics(names, intents, merge); err != nil {
		return err
	}
	for _, l := range c.listeners {
		if l.TopicsConfigured == nil {
			continue
		}
		if err := l.TopicsConfigured(slices.Sorted(maps.Keys(intents))); err != nil {
			return err
		}
	}
	return nil
}
