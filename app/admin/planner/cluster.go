package planner

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// Cluster is what is known of a cluster before a change.
type Cluster struct {
	Groups []*Group
	// Missing has the reason for each broker group that a change will not reach, by name.
	Missing map[string]error
	// Hidden names a broker group that may have the topics of the change, but does not answer.
	Hidden string

	Holds      map[string]string // The command of castor group that holds the sends of each topic.
	OrderLists map[string]string // The fixed list of each topic's queues.
	// UseUnknown is why the holds, the lists, the consumer groups or their offsets could not be read.
	UseUnknown error
	// Members has the consumers that are known to be online, by consumer group.
	Members map[string]*body.ConsumerConnection
	Questions
}

// Questions are functions, because a plan needs their answers for few topics.
type Questions struct {
	// HasMessages reports whether a topic has messages in its queues from first on.
	HasMessages func(g *Group, topic string, first int32) (bool, error)

	// These are nil for a plan that has no client.
	orders   func(OrderQuery) map[string]Order
	checkOwn func(topic string) error
}

// Group is what one broker group has told. All but Settings is zero while it is unknown.
type Group struct {
	*adminclient.Settings
	Config   adminext.StatusTable
	Castor   bool
	Apache   bool
	Retiring bool
}

// Add adds a broker group with some consumer groups. A broker without a name is called by its address.
func (c *Cluster) Add(b adminclient.Broker, consumers map[string]body.SubscriptionGroupConfig) *Group {
	b.Name = cmp.Or(b.Name, b.Addr)
	g := &Group{Settings: &adminclient.Settings{
		Broker: b, Values: map[adminclient.Key]any{}, Static: map[string]bool{}, Unread: map[adminclient.Kind]error{},
	}}
	g.addConsumers(consumers)
	c.Groups = append(c.Groups, g)
	return g
}

func (g *Group) addConsumers(consumers map[string]body.SubscriptionGroupConfig) {
	for name, config := range consumers {
		g.Values[groupKey(name)] = config
	}
}

func groupKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindGroup, Name: name}
}

// CreatesGroups reports whether the broker creates a consumer group, with the defaults, when it meets one.
func (g *Group) CreatesGroups() bool { return g.Config["autoCreateSubscriptionGroup"] == "true" }

// Group returns the broker group of a name, or nil.
func (c *Cluster) Group(name string) *Group {
	if i := slices.IndexFunc(c.Groups, func(g *Group) bool { return g.Name == name }); i >= 0 {
		return c.Groups[i]
	}
	return nil
}

// First returns a definition from the first broker group that has it, or nil.
func (c *Cluster) First(key adminclient.Key) any {
	for _, g := range c.Groups {
		if value := g.Values[key]; value != nil {
			return value
		}
	}
	return nil
}

// HasTopic reports whether a broker group has more of a topic than a placeholder.
func (c *Cluster) HasTopic(name string) bool {
	return slices.ContainsFunc(c.Groups, func(g *Group) bool {
		t, _ := g.Topic(name)
		return !adminclient.IsPlaceholder(t)
	})
}

// Unopened returns the broker groups on which the creation of a topic has yet to open it. If it is
// open somewhere, those are the groups on which an interrupted creation has left a placeholder.
func (c *Cluster) Unopened(name string) (groups []*Group) {
	isNew := !c.HasTopic(name)
	for _, g := range c.Groups {
		t, has := g.Topic(name)
		isUnfinished := has && adminclient.IsPlaceholder(t)
		needsTopic := isNew || isUnfinished
		if needsTopic && !g.Retiring {
			groups = append(groups, g)
		}
	}
	return groups
}
