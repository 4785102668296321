package adminclient

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Placements is what the broker groups of a roster have of one topic before a change.
type Placements struct {
	// On has the topic by the name of each group that has it.
	On map[string]*body.TopicConfigAndQueueMapping
	// Missing has the reason for each group that a change will not reach, by name.
	Missing map[string]error
	// Hidden names a group that has the topic according to its route, but does not answer.
	Hidden string
	// HoldsKeys names a group on which the topic is compacted and may have messages.
	HoldsKeys string
}

// NewPlacements returns the placements of a topic that no group has.
func (r *Roster) NewPlacements() *Placements {
	p := &Placements{On: map[string]*body.TopicConfigAndQueueMapping{}, Missing: map[string]error{}}
	for _, b := range r.Missing {
		p.Missing[b.Name] = b.Masterless()
	}
	return p
}

// Placements asks one broker of each registered group for a topic.
func (c *Client) Placements(ctx context.Context, r *Roster, topic string) *Placements {
	p := r.NewPlacements()
	brokers := OnePerName(r.Brokers)
	configs := make([]*body.TopicConfigAndQueueMapping, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) { configs[i], errs[i] = c.TopicMapping(ctx, b.Addr, topic) })
	for i, b := range brokers {
		if errs[i] == nil {
			p.On[b.Name] = configs[i]
			if rocketmq.IsCompacted(configs[i].Attributes) && !c.isEmpty(ctx, b, topic) {
				p.HoldsKeys = b.Name
			}
		} else if Code(errs[i]) == 0 {
			p.Missing[b.Name] = fmt.Errorf("%s does not answer", b.Name)
			routed, err := c.TopicBrokers(ctx, topic)
			routeUnknown := err != nil && Code(err) != code.TopicNotExist
			if IndexOf(routed, b.Name) >= 0 || routeUnknown {
				p.Hidden = b.Name
			}
		}
	}
	return p
}

// isEmpty reports whether a broker says that it has no message of a topic.
func (c *Client) isEmpty(ctx context.Context, b Broker, topic string) bool {
	stats, err := c.TopicStats(ctx, []Broker{b}, topic)
	return err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(stats.OffsetTable)),
		func(o body.TopicOffset) bool { return o.MaxOffset > o.MinOffset })
}

// Prepare decides on writing c to one group, as part of a change for the whole cluster. The keys of
// c.Attributes are changes. Where the group lacks the topic, it adds the attributes that the topic has
// elsewhere, since not every broker inherits them. It returns "compacted" or "static" if the topic is of
// that kind and must stay off the group. It fails if keys would move while a group is missing.
func (p *Placements) Prepare(group string, c *body.TopicConfig) (staysOff string, _ error) {
	old := p.On[group]
	if old == nil && len(p.On) == 0 && p.Hidden != "" {
		return "", fmt.Errorf("the topic %s is not put on %s: its attributes are unknown while %s does not answer",
			c.TopicName, group, p.Hidden)
	}
	if old != nil && p.HoldsKeys != "" && old.WriteQueueNums != c.WriteQueueNums { // Keys are hashed over all groups.
		return "", fmt.Errorf("the compacted topic %s holds keys on %s, which must stay in their queues; "+
			"keep its %d write queues on %s, or empty it first", c.TopicName, p.HoldsKeys, old.WriteQueueNums, group)
	}
	attributes := map[string]string{}
	ordered := c.Order
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.On))) {
		switch other := p.On[name]; {
		case old == nil && other.MappingDetail != nil:
			return "static", nil
		case old == nil && rocketmq.IsCompacted(other.Attributes):
			return "compacted", nil
		case old == nil || other == old:
			maps.Copy(attributes, other.Attributes)
			ordered = ordered || other.Order
		}
	}
	for change, value := range c.Attributes {
		if name, sets := strings.CutPrefix(change, "+"); sets {
			attributes[name] = value
		} else {
			delete(attributes, strings.TrimPrefix(change, "-"))
		}
	}
	if old == nil && len(p.On) > 0 {
		c.Attributes = AttributeChanges(nil, attributes)
	}
	kind := attributes["message.type"]
	keyed := ordered || kind == "FIFO" || kind == "LITE" || rocketmq.IsCompacted(attributes)
	changesQueues := old == nil || old.WriteQueueNums != c.WriteQueueNums || old.Order != c.Order
	if keyed && len(p.Missing) > 0 && changesQueues {
		return "", fmt.Errorf("the topic %s is not changed on %s: "+
			"its sharding keys would move to other queues, because %w",
			c.TopicName, group, p.Missing[slices.Min(slices.Collect(maps.Keys(p.Missing)))])
	}
	return "", nil
}
