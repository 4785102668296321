package meta

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
)

// Describe writes the entries of the topics and groups that were stored without any, and finds the conflicts.
func (c *Catalog) Describe(term *journal.Term) error {
	const batch = 5000 // It bounds the time for which other changes wait.
	for list := range slices.Chunk(c.Topics(), batch) {
		if err := c.describeAll(term, func(b *definition.Batch) {
			for _, listed := range list {
				if t := c.Topic(listed.TopicName); t != nil {
					b.Put(c.describeTopic(b, t, implicit, 0))
					c.noteConflict(b.Family(definition.Topic, t.TopicName))
				}
			}
		}); err != nil {
			return err
		}
	}
	for list := range slices.Chunk(c.deps.Tables.Groups(), batch) {
		if err := c.describeAll(term, func(b *definition.Batch) {
			for _, listed := range list {
				if g := c.Group(listed.GroupName); g != nil {
					b.Put(c.describeGroup(b, g, implicit))
					c.noteConflict(b.Family(definition.Group, g.GroupName))
				}
			}
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c *Catalog) describeAll(term *journal.Term, describe func(*definition.Batch)) error {
	c.topicMu.Lock()
	defer c.topicMu.Unlock()
	c.groupMu.Lock()
	defer c.groupMu.Unlock()
	b, err := c.deps.Definitions.Begin(term)
	if err != nil {
		return err
	}
	describe(b)
	return b.Commit()
}
