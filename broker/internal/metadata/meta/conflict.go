package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
)

func (c *Catalog) noteConflict(f *definition.Family) {
	if c.conflict(f) != "" {
		c.suspectConflict(f.ID)
	}
}

func (c *Catalog) suspectConflict(id definition.ID) {
	c.conflictsMu.Lock()
	defer c.conflictsMu.Unlock()
	c.conflicts[id] = true
}

// conflict describes why a definition is not applied here, or returns "".
func (c *Catalog) conflict(f *definition.Family) string {
	if f.Kind == definition.Group {
		if !f.Get(c.deps.Book.Self).Exists() {
			return ""
		}
		return fmt.Sprintf("consumer group %q: it was deleted with its offsets, but has consumed or retried "+
			"messages here that were stored after that; run deleteSubGroup -r true again, or updateSubGroup to keep it",
			f.Name)
	}
	t, stored := c.deps.Tables.Topic(f.Name)
	if !stored || !c.sharesTopic(f.Name) {
		return ""
	}
	next, err := c.conform(f, t)
	if next != nil && c.holders(f) != nil {
		err = errors.New("the topic's attributes differ from the cluster's; set them again with updateTopic")
	}
	if err != nil {
		return fmt.Sprintf("topic %q: %v", f.Name, err)
	}
	return ""
}

// Conflicts describes the definitions that this group has not applied, in sorted order.
func (c *Catalog) Conflicts() (lines []string) {
	c.conflictsMu.Lock()
	suspects := maps.Clone(c.conflicts)
	c.conflictsMu.Unlock()
	for id := range suspects {
		if line := c.conflict(c.deps.Book.Family(id.Kind, id.Name)); line != "" {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}
