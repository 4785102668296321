package planner

import (
	"errors"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// maxGroupBytes is the broker's limit on the encoded configuration of a consumer group.
const maxGroupBytes = 64 << 10

const attributesField = "attributes"

// checkTopic checks all of a topic but its queues.
func (p *planning) checkTopic(g *Group, want body.TopicConfig) {
	have, exists := g.Topic(p.key.Name)
	model, isKnown := p.First(p.key).(body.TopicConfig)
	if exists {
		model = have
	}
	if err := schema.ValidateTopic(p.key.Name); err != nil {
		p.refuse(Invalid, say("%v", remarkOf(err)))
	}
	p.checkAttributes(schema.TopicAttributes, isKnown, model.Attributes, want.Attributes)
	p.checkNamedGroups(model, want)
	kind := want.Attributes[schema.MessageType]
	if kind == "MIXED" && have.Attributes[schema.MessageType] != kind && g.Config["enableMixedMessageType"] == "false" {
		p.refuse(Invalid, say("the type MIXED is off on %s; run %v",
			g.Name, cmdline.Build("castor config set enableMixedMessageType=true")),
			attributesField, schema.MessageType)
	}
	hours := reserveHours(want.Attributes)
	compacted := rocketmq.IsCompacted(want.Attributes)
	forbidsCompaction := hours > 0 || kind == "PRIORITY" || kind == "LITE"
	newReserve := hours > 0 && hours != reserveHours(have.Attributes)
	switch {
	case compacted && forbidsCompaction:
		p.refuse(Unsupported, say("a compacted topic has no reserve.time, and neither the type PRIORITY nor LITE"),
			attributesField, rocketmq.CleanupAttribute)
	case g.Apache && rocketmq.IsProtected(want.Attributes) && !rocketmq.IsProtected(have.Attributes):
		p.refuse(Unsupported, say("%s needs Castor on %s", rocketmq.ProtectionAttribute, g.Name),
			attributesField, rocketmq.ProtectionAttribute)
	case g.Retiring && compacted:
		p.refuse(Unsupported, say("it is compacted, and %s is being retired; finish or cancel that first", g.Name),
			attributesField)
	}
	setting := "fileReservedTime"
	if g.Config["coldStorePath"] != "" {
		setting = "coldStoreMaxReserveTime"
	}
	if limit := g.Config.Int(setting); g.Castor && newReserve && limit.Ok && hours > limit.V {
		p.refuse(Invalid, say("reserve.time cannot exceed %s, which is %d hours on %s", setting, limit.V, g.Name),
			attributesField, schema.Reserve)
		return
	}
	p.warn(Added(attributeOverrides(have, g.Config), attributeOverrides(want, g.Config)))
}

func (p *planning) checkGroup(g *Group, want body.SubscriptionGroupConfig) {
	have, exists := g.Values[p.key].(body.SubscriptionGroupConfig)
	if !exists {
		have.SetDefaults()
	}
	if err := schema.ValidateGroup(p.key.Name); err != nil {
		p.refuse(Invalid, say("%v", remarkOf(err)))
	}
	p.checkAttributes(schema.GroupAttributes, exists, have.Attributes, want.Attributes)
	if want.RetryQueueNums < 0 || want.RetryQueueNums > queue.MaxQueueID {
		p.refuse(Invalid, say("a number of queues is from 0 to %d", queue.MaxQueueID), "retryQueueNums")
	}
	if n := len(fastjson.Marshal(&want)); n > maxGroupBytes {
		p.refuse(Invalid, say("its configuration has %d bytes, and the limit is %d", n, maxGroupBytes))
	}
	if kind := want.GroupRetryPolicy.Type; kind != body.RetryCustomized && kind != body.RetryExponential {
		p.refuse(Invalid, say("the type is CUSTOMIZED or EXPONENTIAL"), "groupRetryPolicy", "type")
	}
	members := p.Members[p.key.Name]
	p.warn(Added(GroupOverrides(have, members), GroupOverrides(want, members)))
}

func (p *planning) checkAttributes(known map[string]schema.Attribute, exists bool, have, want map[string]string) {
	for _, signed := range slices.Sorted(maps.Keys(adminclient.AttributeChanges(have, want))) {
		name := signed[1:]
		switch rule, ok := known[name]; {
		case rule.Immutable && exists:
			p.refuse(Invalid, say("%s cannot change after the creation", name), attributesField, name)
		case signed[0] == '-':
		case !ok:
			hint := nearest.Hint(name, slices.Sorted(maps.Keys(known)))
			p.refuse(Invalid, say("there is no attribute %q%s", schema.Clip(name), hint), attributesField, name)
		default:
			if err := rule.Check(want[name]); err != nil {
				p.refuse(Invalid, say("%s: %v", name, remarkOf(err)), attributesField, name)
			}
		}
	}
}

// remarkOf returns the words of a validation without its response code.
func remarkOf(err error) Clause {
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		return Clause(refusal.Remark)
	}
	return Clause(err.Error())
}

// checkNamedGroups warns of each new name in keep.for that is known to be no consumer group's.
func (p *planning) checkNamedGroups(have, want body.TopicConfig) {
	for _, name := range schema.KeptFor(want.Attributes) {
		mayHave := func(g *Group) bool {
			return g.Unread[adminclient.KindGroup] != nil || p.after(g, groupKey(name)) != nil
		}
		if !schema.NamesReader(have.Attributes, name) && !slices.ContainsFunc(p.Groups, mayHave) {
			p.warn([]Sentence{say("it keeps all messages for %s, but there is no such consumer group", name)})
		}
	}
}
