package planner

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// Plan is what a change needs, and what speaks against it.
type Plan struct {
	// Placeholders has the new topics of several broker groups, by group. Writing them before all
	// Updates lets a tool be run again after a failure.
	Placeholders map[string][]body.TopicConfig
	// Updates has the writes of the broker groups that need any, by name.
	Updates map[string]*adminclient.Update
	// A finding that is true of several broker groups is listed for the first.
	Refusals, Warnings []Finding
}

// Findings returns the refusals and then the warnings.
func (p *Plan) Findings() []Finding { return slices.Concat(p.Refusals, p.Warnings) }

// Refuses reports whether one of some rules refuses the change.
func (p *Plan) Refuses(rules ...Rule) bool {
	return slices.ContainsFunc(p.Refusals, func(f Finding) bool { return slices.Contains(rules, f.Rule) })
}

// Err returns all refusals in one line, or nil.
func (p *Plan) Err() error {
	var texts []string
	for _, f := range p.Refusals {
		texts = append(texts, f.String())
	}
	if texts == nil {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

// planning is the state of one call of Cluster.Plan.
type planning struct {
	*Cluster
	change  Change
	result  Plan
	ordered map[string]string // The result of OrderedTopics.
	moving  []string          // The other topics whose keys move.

	key  adminclient.Key // The definition that is being planned.
	said map[string]bool // Its findings so far.
}

// Plan compares a change with the cluster. It modifies neither.
func (c *Cluster) Plan(change Change) *Plan {
	p := &planning{Cluster: c, change: change, said: map[string]bool{}, result: Plan{
		Placeholders: map[string][]body.TopicConfig{}, Updates: map[string]*adminclient.Update{},
	}}
	var all []*adminclient.Settings
	keys := map[adminclient.Key]any{}
	for _, g := range c.Groups {
		all = append(all, g.Settings)
		maps.Copy(keys, change.Want[g.Name])
	}
	for name := range change.OrderLists {
		keys[adminclient.TopicKey(name)] = nil
	}
	p.ordered = OrderedTopics(all, nil)
	for _, key := range adminclient.SortedKeys(keys) {
		p.begin(key)
		p.checkCluster(key.Kind == adminclient.KindTopic && p.drawsSends())
		for _, g := range c.Groups {
			p.planOn(g)
		}
		if key.Kind == adminclient.KindTopic {
			p.checkOrderList()
			p.checkKeysStay()
			p.planPlaceholders()
		}
	}
	for _, topic := range change.NewStatic {
		p.begin(adminclient.TopicKey(topic.TopicName))
		p.checkCluster(true)
		for _, g := range c.Groups {
			p.checkTopic(g, topic)
		}
	}
	p.planOffsets()
	p.checkUse(all)
	return &p.result
}

func (p *planning) begin(key adminclient.Key) {
	p.key = key
	clear(p.said)
}

// planOn plans the current definition on one broker group.
func (p *planning) planOn(g *Group) {
	have := g.Values[p.key]
	want := p.change.Want[g.Name][p.key]
	isChecked := p.key.Kind == adminclient.KindTopic || p.key.Kind == adminclient.KindGroup
	isUnchanged := isChecked && have != nil && maps.Equal(adminclient.Fields(have), adminclient.Fields(want))
	if want == nil || isUnchanged {
		return
	}
	switch want := want.(type) {
	case body.TopicConfig:
		p.checkTopic(g, want)
		p.checkQueues(g, want)
	case body.SubscriptionGroupConfig:
		p.checkGroup(g, want)
	}
	u := p.result.Updates[g.Name]
	if u == nil {
		replaced := &adminclient.Settings{Broker: g.Broker, Values: map[adminclient.Key]any{}}
		u = &adminclient.Update{Have: replaced, Want: map[adminclient.Key]any{}}
		p.result.Updates[g.Name] = u
	}
	u.Have.Values[p.key] = have
	u.Want[p.key] = want
}

func (p *planning) refuse(rule Rule, text Sentence, path ...string) {
	id := text.Format
	if rule == Invalid { // Several values can be wrong in the same way.
		id += strings.Join(path, " ")
	}
	if !p.said[id] {
		p.said[id] = true
		p.result.Refusals = append(p.result.Refusals, Finding{rule, p.key, path, text})
	}
}

func (p *planning) warn(overrides []Sentence) {
	for _, text := range overrides {
		if !p.said[text.String()] {
			p.said[text.String()] = true
			p.result.Warnings = append(p.result.Warnings, Finding{Rule: Overridden, Key: p.key, Text: text})
		}
	}
}

// before returns a definition as it is, or nil.
func before(g *Group, key adminclient.Key) any { return g.Values[key] }

// after returns a definition as it will be, or nil.
func (p *planning) after(g *Group, key adminclient.Key) any {
	if want := p.change.Want[g.Name][key]; want != nil {
		return want
	}
	return g.Values[key]
}

func (p *planning) planPlaceholders() {
	if len(p.Groups) < 2 || p.HasTopic(p.key.Name) {
		return
	}
	for _, g := range p.Groups {
		if want, ok := p.after(g, p.key).(body.TopicConfig); ok && g.Values[p.key] == nil {
			p.result.Placeholders[g.Name] = append(p.result.Placeholders[g.Name], adminclient.Placeholder(want))
			// The update must not repeat the attributes: Apache's brokers take some only once.
			p.result.Updates[g.Name].Have.Values[p.key] = body.TopicConfig{Attributes: want.Attributes}
		}
	}
}

// planOffsets makes the consumer groups of a topic read its new queues from the beginning.
func (p *planning) planOffsets() {
	subscriptions := map[adminclient.Subscription]bool{}
	for _, g := range p.Groups {
		for sub := range g.Offsets {
			subscriptions[sub] = true
		}
	}
	for name, u := range p.result.Updates {
		g := p.Group(name)
		for sub := range subscriptions {
			want, _ := u.Want[adminclient.TopicKey(sub.Topic)].(body.TopicConfig)
			key := groupKey(sub.Group)
			canRead := p.after(g, key) != nil || g.CreatesGroups()
			// An offset that could not be read must not be replaced.
			if canRead && p.First(key) != nil && p.UseUnknown == nil {
				u.Offsets = append(u.Offsets, g.FirstOffsets(sub, want)...)
			}
		}
	}
}
