package meta

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
)

// Describe writes the entries of the topics and groups that were stored without any, and finds the conflicts.
func (c *Catalog) Describe(term *journal.Term) error {
	const batch = 5000 // It bounds the time for which other changes wait.
	var all []Entry
	for _, t := range c.Topics() {
		all = append(all, Entry{Name: t.TopicName})
	}
	for _, g := range c.deps.Tables.Groups() {
		all = append(all, Entry{Name: g.GroupName, IsGroup: true})
	}
	for list := range slices.Chunk(all, batch) {
		if err := c.change(term, list, func(b *definition.Batch) error {
			for _, e := range list {
				c.describe(b, e)
			}
			return b.Commit()
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c *Catalog) describe(b *definition.Batch, e Entry) {
	if t := c.Topic(e.Name); t != nil && !e.IsGroup {
		b.Put(c.describeTopic(b, t, implicit, 0))
		c.noteConflict(b.Family(definition.Topic, t.TopicName))
	}
	if g := c.Group(e.Name); g != nil && e.IsGroup {
		b.Put(c.describeGroup(b, g, implicit))
		c.noteConflict(b.Family(definition.Group, g.GroupName))
	}
}
