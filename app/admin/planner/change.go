package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// Change has the wanted definitions. What it leaves out stays as it is.
type Change struct {
	// Want has whole definitions, by the name of a broker group. Those that are neither topics nor
	// consumer groups are written unchecked.
	Want map[string]map[adminclient.Key]any
	// OrderLists has the fixed queue lists that the tool writes with the topics. An empty one is deleted.
	OrderLists map[string]string
	// NewStatic has the static topics that the tool creates.
	NewStatic []body.TopicConfig
}

// Set wants a definition on a broker group.
func (ch *Change) Set(group string, key adminclient.Key, value any) {
	if ch.Want == nil {
		ch.Want = map[string]map[adminclient.Key]any{}
	}
	if ch.Want[group] == nil {
		ch.Want[group] = map[adminclient.Key]any{}
	}
	ch.Want[group][key] = value
}

// PutTopic wants the result of a request, whose attributes are changes as for Client.PutTopic.
func (ch *Change) PutTopic(g *Group, request body.TopicConfig) {
	have, _ := g.Topic(request.TopicName)
	request.Attributes = alter(schema.TopicAttributes, have.Attributes, request.Attributes)
	ch.Set(g.Name, adminclient.TopicKey(request.TopicName), request)
}

// PutGroup is PutTopic for a consumer group.
func (ch *Change) PutGroup(g *Group, request body.SubscriptionGroupConfig) {
	key := groupKey(request.GroupName)
	have, _ := g.Values[key].(body.SubscriptionGroupConfig)
	request.Attributes = alter(schema.GroupAttributes, have.Attributes, request.Attributes)
	ch.Set(g.Name, key, request)
}

// alter returns the attributes that a broker stores after some changes.
func alter(known map[string]schema.Attribute, have, changes map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, have)
	for signed, value := range changes {
		if name, removes := strings.CutPrefix(signed, "-"); removes {
			delete(all, name)
			continue
		}
		name := strings.TrimPrefix(signed, "+")
		rule := known[name]
		all[name] = rule.Stored(value)
	}
	return all
}

// Spread adapts a request that goes to every broker group to one of them. Where that lacks the
// topic, it adds the attributes that the topic has elsewhere, since not every broker inherits them.
// It returns "compacted" or "static" if the topic is of that kind and must stay off the group. It
// fails if keys would move while a group is missing.
func (c *Cluster) Spread(g *Group, request *body.TopicConfig) (staysOff string, _ error) {
	name := request.TopicName
	have, exists := g.Topic(name)
	isKnown := c.First(adminclient.TopicKey(name)) != nil
	if !isKnown && c.Hidden != "" {
		return "", fmt.Errorf("the topic %s is not put on %s: its attributes are unknown while %s does not answer",
			name, g.Name, c.Hidden)
	}
	model := body.TopicConfig{Order: request.Order, Attributes: map[string]string{}}
	for _, other := range slices.Backward(c.Groups) {
		switch t, _ := other.Topic(name); {
		case !exists && other.Static[name]:
			return "static", nil
		case !exists && rocketmq.IsCompacted(t.Attributes):
			return "compacted", nil
		case !exists || other == g:
			maps.Copy(model.Attributes, t.Attributes)
			model.Order = model.Order || t.Order
		}
	}
	model.Attributes = alter(schema.TopicAttributes, model.Attributes, request.Attributes)
	if !exists && isKnown {
		request.Attributes = adminclient.AttributeChanges(nil, model.Attributes)
	}
	changesQueues := !exists || have.WriteQueueNums != request.WriteQueueNums || have.Order != request.Order
	if whyOrdered(model) != "" && len(c.Missing) > 0 && changesQueues {
		return "", fmt.Errorf("the topic %s is not changed on %s: "+
			"its sharding keys would move to other queues, because %w",
			name, g.Name, c.Missing[slices.Min(slices.Collect(maps.Keys(c.Missing)))])
	}
	return "", nil
}
