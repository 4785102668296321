package applycmd

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/internal/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// planGroups follows planTopics, because a request mode needs its topic.
func (p *plan) planGroups() {
	listed := map[*brokerGroup]map[adminclient.Key]any{} // The bans and modes.
	for _, g := range p.groups {
		listed[g] = map[adminclient.Key]any{}
	}
	for _, name := range sortedKeys(p.Groups) {
		at := top.in(groupsSection).in(name)
		c := p.Groups[name]
		if isSystemGroup(name) {
			p.refuse(at, "%s belongs to a server or a tool", groupKey(name))
			continue
		}
		for own := range c.BrokerGroups {
			p.checkGroupName(at.in("brokerGroups").in(own), own)
		}
		for _, g := range p.groups {
			own := p.readingOf(at, g, name, c.reading, false)
			maps.Copy(own, p.readingOf(at.in("brokerGroups").in(g.Name), g, name, c.BrokerGroups[g.Name].reading, true))
			maps.Copy(listed[g], own)
			p.planGroup(at, g, name, p.planReading(g, own))
		}
	}
	for _, key := range p.keys(adminclient.KindGroup, adminclient.KindBan, adminclient.KindMode) {
		if _, ok := p.Groups[key.Name]; !ok && p.Groups != nil && key.Kind == adminclient.KindGroup {
			p.deleteUnlisted(key,
				"which loses its offsets, retries and dead letters; castor consumer restore can undo that")
		} else if ok && key.Kind != adminclient.KindGroup {
			for _, g := range p.groups {
				if g.Values[key] != nil && listed[g][key] == nil {
					p.removeReading(g, key)
				}
			}
		}
	}
}

// planGroup plans a configuration. needed says that the consumer group gets a ban or a mode on g.
func (p *plan) planGroup(at place, g *brokerGroup, name string, needed bool) {
	key := groupKey(name)
	c := p.Groups[name]
	have, exists := g.Values[key].(body.SubscriptionGroupConfig)
	want := c.SubscriptionGroupConfig
	want.GroupName = name
	want.Attributes = merge(p, g, key, have.Attributes, c.Attributes)
	want.SubscriptionDataSet = slices.Clone(want.SubscriptionDataSet)
	adminclient.SortSubscriptions(want.SubscriptionDataSet)
	c.BrokerGroups[g.Name].applyTo(&want)
	if !exists && !needed && p.first(key) != nil && g.CreatesGroups() &&
		maps.Equal(adminclient.Fields(want), adminclient.Fields(defaultGroup(name))) {
		return
	}
	if !p.want(g, key, want, defaultGroup(name)) {
		return
	}
	checksRights := g.Config["authorizationEnabled"] == "true" || g.Config["aclEnable"] == "true"
	if owner := g.retryOwner(name); owner != "" && !exists && g.Castor && checksRights && p.hadRetries(g, name) {
		p.refuse(at, "%s would get the retries of %q, which has the same retry topic; choose another name", key, owner)
	}
}

// readingOf checks bans and modes, and returns those that concern a broker group. With local, the file
// has them for that group alone.
func (p *plan) readingOf(at place, g *brokerGroup, name string, r reading, local bool) map[adminclient.Key]any {
	values := map[adminclient.Key]any{}
	for i, topic := range r.Bans {
		key := adminclient.Key{Kind: adminclient.KindBan, Name: name, Topic: topic}
		if values[key] != nil {
			p.refuse(at.in("readBans").in(i), "%s is listed twice", key)
		} else if p.first(key) == nil && p.check(at.in("readBans").in(i), key, schema.ValidateTopic(topic)) &&
			!p.willHave(topic) {
			p.remarks.add(nil, "%s: there is no such topic", key)
		}
		values[key] = body.GroupForbidden{Group: name, Topic: topic}
	}
	for topic, m := range r.Modes {
		at := at.in("requestModes").in(topic)
		key := adminclient.Key{Kind: adminclient.KindMode, Name: name, Topic: topic}
		switch {
		case m.Mode != body.ModePull && m.Mode != body.ModePop:
			p.refuse(at.in("mode"), "%s: the mode is PULL or POP", key)
		case !p.willHave(topic):
			p.refuse(at, "%s: there is no such topic, or -prune deletes it", key)
		case p.after(g, adminclient.TopicKey(topic)) != nil || p.createsStatic(g, topic):
			values[key] = body.SetMessageRequestModeRequestBody{
				ConsumerGroup: name, Topic: topic, Mode: m.Mode, PopShareQueueNum: m.PopShare,
			}
		case local:
			p.refuse(at, "%s: %s does not have the topic", key, g.Name)
		}
	}
	return values
}

// willHave reports whether the cluster has a topic at the end.
func (p *plan) willHave(name string) bool {
	_, listed := p.Topics[name]
	prunes := p.prune && p.Topics != nil
	stays := !prunes && p.first(adminclient.TopicKey(name)) != nil
	return listed || stays
}

// planReading plans bans and modes, and reports whether one of them is written.
func (p *plan) planReading(g *brokerGroup, values map[adminclient.Key]any) (changed bool) {
	for _, key := range adminclient.SortedKeys(values) {
		usual := values[key]
		if m, ok := usual.(body.SetMessageRequestModeRequestBody); ok {
			if m.Mode == body.ModePull && g.defaultMode() == body.ModePull && g.Values[key] == nil {
				continue
			}
			usual = body.SetMessageRequestModeRequestBody{ConsumerGroup: m.ConsumerGroup, Topic: m.Topic}
		}
		changed = p.want(g, key, values[key], usual) || changed
	}
	return changed
}

// removeReading lifts a ban. A mode cannot be deleted, so it becomes the broker's default.
func (p *plan) removeReading(g *brokerGroup, key adminclient.Key) {
	var none any = body.GroupForbidden{Group: key.Name, Topic: key.Topic, Readable: true}
	if key.Kind == adminclient.KindMode {
		share, _ := strconv.ParseInt(cmp.Or(g.Config["defaultPopShareQueueNum"], "-1"), 10, 32)
		none = body.SetMessageRequestModeRequestBody{
			ConsumerGroup: key.Name, Topic: key.Topic, Mode: g.defaultMode(), PopShareQueueNum: int32(share),
		}
	}
	if g.Values[key] != none && p.removes(g, key) {
		p.change.Set(g.Name, key, none)
		p.changes.add(g, "- %s", key)
	}
}
