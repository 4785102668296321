package meta

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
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
		if !f.Get(c.deps.Definitions.Self).Exists() {
			return ""
		}
		remedy := fmt.Sprintf("run `%v` to keep it, and after that",
			cmdline.Build("castor consumer create %s", f.Name))
		if c.Exists(Entry{f.Name, true}) {
			remedy = fmt.Sprintf("run `%v` to keep it, or", cmdline.Build(
				"castor admin updateSubGroup -g %s -c %s --keep", f.Name, c.deps.Config().BrokerClusterName))
		}
		return fmt.Sprintf("consumer group %q: it was deleted with its offsets, but has consumed or retried "+
			"messages here that were stored after that; %s `%v` if it is to go",
			f.Name, remedy, cmdline.Build("castor consumer delete %s", f.Name))
	}
	t, stored := c.deps.Tables.Topic(f.Name)
	if !stored || !c.sharesTopic(f.Name) {
		return ""
	}
	next, err := c.conform(f, t)
	if next != nil && c.holders(f) != nil {
		err = fmt.Errorf("the topic's attributes differ from the cluster's; run `%s`", updateCommand(t, next))
	}
	if err != nil {
		return fmt.Sprintf("topic %q: %v", f.Name, err)
	}
	return ""
}

// updateCommand returns the command line that changes a topic's attributes.
func updateCommand(from, to *body.TopicConfig) cmdline.Line {
	line := cmdline.Build("castor topic update %s", to.TopicName)
	for _, name := range slices.Sorted(maps.Keys(schema.TopicAttributes)) {
		if from.Attributes[name] != to.Attributes[name] {
			line = line.With("-attribute %s=%s", name, to.Attributes[name])
		}
	}
	return line
}

// Conflicts describes the definitions that this group has not applied, in sorted order.
func (c *Catalog) Conflicts() (lines []string) {
	c.conflictsMu.Lock()
	suspects := maps.Clone(c.conflicts)
	c.conflictsMu.Unlock()
	for id := range suspects {
		if line := c.conflict(c.deps.Definitions.Family(id.Kind, id.Name)); line != "" {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}
