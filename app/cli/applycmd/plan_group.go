package applycmd

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/adminclient"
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
	// A consumer group that brokers have created for a client exists only where that client has been.
	// Writing it to the other broker groups would show a change although the file matches the cluster.
	existsOnlyElsewhere := !exists && p.first(key) != nil
	if existsOnlyElsewhere && !needed && g.CreatesGroups() && hasDefaults(want) {
		return
	}
	if !p.want(g, key, want, defaultGroup(name)) {
		return
	}
	// The group a_b has the retry topic in which the group a gets its POP retries of the topic b. Where
	// rights are checked, the new group could so read messages that it has no right to.
	checksRights := g.Config["authorizationEnabled"] == "true" || g.Config["aclEnable"] == "true"
	if owner := g.retryOwner(name); owner != "" && !exists && g.Castor && checksRights && p.hadRetries(g, name) {
		p.refuse(at, "%s would get the retries of %q, which has the same retry topic; choose another name", key, owner)
	}
}

// hasDefaults reports whether a consumer group is as a broker would create it.
func hasDefaults(c body.SubscriptionGroupConfig) bool {
	return maps.Equal(adminclient.Fields(c), adminclient.Fields(defaultGroup(c.GroupName)))
}

// readingOf checks how a consumer group reads single topics, which is its bans and its request modes.
// It returns those that concern a broker group. With local, the file has them for that group alone.
func (p *plan) readingOf(at place, g *brokerGroup, name string, r reading, local bool) map[adminclient.Key]any {
	values := map[adminclient.Key]any{}
	for i, topic := range r.Bans {
		key := adminclient.Key{Kind: adminclient.KindBan, Name: name, Topic: topic}
		at := at.in("readBans").in(i)
		if values[key] != nil {
			p.refuse(at, "%s is listed twice", key)
		} else if isNew := p.first(key) == nil; isNew {
			// A ban may precede its topic, so a missing topic is only worth a remark.
			if isValid := p.check(at, key, schema.ValidateTopic(topic)); isValid && !p.willHave(topic) {
				p.remarks.add(nil, "%s: there is no such topic", key)
			}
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
		// The plan shows a new setting by the fields in which it differs from baseline.
		baseline := values[key]
		if m, ok := baseline.(body.SetMessageRequestModeRequestBody); ok {
			pullsAlready := g.defaultMode() == body.ModePull && g.Values[key] == nil
			if m.Mode == body.ModePull && pullsAlready { // Once stored, a mode could not be deleted.
				continue
			}
			baseline = body.SetMessageRequestModeRequestBody{ConsumerGroup: m.ConsumerGroup, Topic: m.Topic}
		}
		changed = p.want(g, key, values[key], baseline) || changed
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
