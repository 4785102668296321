package meta

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// IsLiteParent reports whether a topic has the message type of lite topics' parents.
func IsLiteParent(t *body.TopicConfig) bool { return t.Attributes[MessageTypeAttribute] == "LITE" }

// LiteMinutes returns the expiration of a topic's lite topics. They never expire unless it is positive.
func LiteMinutes(t *body.TopicConfig) int64 {
	if n, err := strconv.ParseInt(t.Attributes[schema.LiteExpiration], 10, 32); err == nil {
		return n
	}
	return -1
}

// pulledLiteQueues lists the lite topics of a parent in which an ordinary group has an offset. Such an
// offset must go with the parent, or it would hide the first messages of a new one.
func (c *Catalog) pulledLiteQueues(parent string) []string {
	return c.deps.Tables.TopicsWithOffsets(rocketmq.LiteQueue(parent, ""))
}

// LiteGroup says how a group consumes lite topics.
type LiteGroup struct {
	// Parent is empty if the group is an ordinary one.
	Parent string
	// Pattern is empty unless the group gets the matching lite topics without subscribing to them.
	Pattern   string
	Exclusive bool
	// RewindEvicted and RewindLeft start a lite topic over when a client is evicted or unsubscribes.
	RewindEvicted, RewindLeft bool
}

// LiteGroupOf returns the attributes of a group, which may be nil.
func LiteGroupOf(g *body.SubscriptionGroupConfig) LiteGroup {
	if g == nil || g.Attributes[schema.LiteParent] == "" {
		return LiteGroup{}
	}
	a := g.Attributes
	lite := LiteGroup{
		Parent: a[schema.LiteParent], Pattern: a[schema.LiteWildcard], Exclusive: a[schema.LiteModel] == "Exclusive",
		RewindEvicted: strings.EqualFold(a[schema.LiteRewindEvicted], "true"),
		RewindLeft:    strings.EqualFold(a[schema.LiteRewindLeft], "true"),
	}
	// Java takes any text for all lite topics.
	_, wildcard := a[schema.LiteWildcard]
	if wildcard && !isValidPattern(lite.Pattern) {
		lite.Pattern = "*"
	}
	return lite
}

func isValidPattern(text string) bool {
	return schema.IsPattern(text) && schema.CheckWildcard(text) == nil
}

// LiteGroups returns the consumer groups that are bound to a topic, by name.
func (c *Catalog) LiteGroups(parent string) map[string]LiteGroup {
	groups := map[string]LiteGroup{}
	for _, g := range c.deps.Tables.Groups() {
		if lite := LiteGroupOf(g); lite.Parent == parent {
			groups[g.GroupName] = lite
		}
	}
	return groups
}

// BoundGroups returns the sorted names of LiteGroups, if the topic's type lets them read lite topics.
func (c *Catalog) BoundGroups(parent string) []string {
	if topic := c.Topic(parent); topic == nil || !IsLiteParent(topic) {
		return nil
	}
	return slices.Sorted(maps.Keys(c.LiteGroups(parent)))
}

// RequestedParents returns the topics to which a request for a change would bind a group.
func RequestedParents(g *body.SubscriptionGroupConfig) (parents []string) {
	for signed, value := range g.Attributes {
		if key, remove, _ := splitSign(signed); key == schema.LiteParent && !remove && value != "" {
			parents = append(parents, value)
		}
	}
	return parents
}
