package applycmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

func (p *plan) planTopics() {
	var all []*adminclient.Settings
	var brokers []adminclient.Broker
	for _, g := range p.groups {
		all = append(all, g.Settings)
		brokers = append(brokers, g.Broker)
	}
	ordered := adminclient.OrderedTopics(all, nil)
	for _, name := range sortedKeys(p.Topics) {
		at := top.in(topicsSection).in(name)
		t := p.Topics[name]
		key := adminclient.TopicKey(name)
		if adminclient.IsSystemTopic(name, brokers) {
			p.refuse(at, "%s belongs to the brokers or to a consumer group", key)
			continue
		}
		p.checkPlacement(at, key, t.placement)
		for group, own := range t.Placement {
			p.checkGroupName(at.in("placement").in(group), group)
			p.checkPlacement(at.in("placement").in(group), key, own)
		}
		if _, static := p.static[name]; static || t.StaticQueues != nil {
			p.planStatic(at, name, t)
		} else {
			p.planTopic(at, name, t)
		}
		p.planOrderList(at, name, t)
		if p.orderLists[name] != "" {
			ordered[name] = cmp.Or(ordered[name], "it has a fixed list of queues")
		}
		if ordered[name] != "" {
			p.keepKeys(at, name, ordered[name])
		}
	}
	for _, key := range p.keys(adminclient.KindTopic) {
		if _, listed := p.Topics[key.Name]; !listed && p.Topics != nil {
			p.deleteUnlisted(key, "which loses all its messages; castor topic restore can undo that")
			for _, g := range p.groups {
				if c, _ := g.Topic(key.Name); p.prune && rocketmq.IsProtected(c.Attributes) {
					p.refuse(top.in(topicsSection), "%s", rocketmq.ProtectionRemark(key.Name))
				}
			}
		}
	}
}

func (p *plan) checkPlacement(at place, key adminclient.Key, own placement) {
	p.checkQueues(at.in("queues"), key, own.Queues)
	p.checkQueues(at.in("readQueueNums"), key, own.ReadQueues)
	p.checkQueues(at.in("writeQueueNums"), key, own.WriteQueues)
	if own.Queues != nil && cmp.Or(own.ReadQueues, own.WriteQueues) != nil {
		p.refuse(at.in("queues"), "%s: give queues, or readQueueNums and writeQueueNums", key)
	}
	if isOutOfRange(own.Perm, rocketmq.PermInherit|rocketmq.PermReadWrite) {
		p.refuse(at.in("perm"), "%s: perm is a sum of 4 (read), 2 (write) and 1 (inherit)", key)
	}
	if own.FilterType != nil && *own.FilterType != defaultFilterType && *own.FilterType != "MULTI_TAG" {
		p.refuse(at.in("topicFilterType"), "%s: topicFilterType is SINGLE_TAG or MULTI_TAG", key)
	}
}

func (p *plan) checkQueues(at place, key adminclient.Key, n *int32) {
	if isOutOfRange(n, queue.MaxQueueID) {
		p.refuse(at, "%s: a number of queues is from 0 to %d", key, queue.MaxQueueID)
	}
}

// isOutOfRange reports whether a number is given, and is not from 0 to highest.
func isOutOfRange(n *int32, highest int32) bool {
	if n == nil {
		return false
	}
	return *n < 0 || *n > highest
}

// isNew reports whether no broker group has more of a topic than a placeholder.
func (p *plan) isNew(name string) bool {
	return !slices.ContainsFunc(p.groups, func(g *brokerGroup) bool { return g.Places(name) })
}

func (p *plan) planTopic(at place, name string, t topic) {
	key := adminclient.TopicKey(name)
	if t.Placement != nil && len(t.Placement) == 0 {
		p.refuse(at.in("placement"), "%s: the placement names no broker group", key)
	}
	if t.Queues != nil && *t.Queues == 0 && t.Placement == nil && p.isNew(name) {
		p.remarks.add(nil, "%s has 0 queues, so it takes no message", key)
	}
	everywhere := t.Placement == nil && p.isNew(name)
	for _, g := range p.groups {
		_, has := g.Topic(name)
		_, listed := t.Placement[g.Name]
		if has && !listed && t.Placement != nil && p.removes(g, key) {
			p.refuse(at.in("placement"), "%s is also on %s, where its removal would strand messages; list it there "+
				"with perm: 4, or use castor group retire", key, g.Name)
		}
		getsItByDefault := everywhere && !g.retiring
		if !has && !listed && !getsItByDefault {
			continue
		}
		want, _ := g.Topic(name)
		if !g.Places(name) {
			want = adminclient.NewTopic(name)
		}
		if listed || t.Placement == nil {
			t.applyTo(&want)
			t.Placement[g.Name].applyTo(&want)
		}
		want = p.wantTopic(at, g, want, t.Attributes)
		if everywhere && !has && len(p.groups) > 1 { // Otherwise a second run could not tell where it belongs.
			p.placeholders[g] = append(p.placeholders[g], adminclient.Placeholder(want))
		}
	}
}

// wantTopic plans a topic on one broker group, and returns it with its attributes.
func (p *plan) wantTopic(at place, g *brokerGroup, want body.TopicConfig, listed map[string]string) body.TopicConfig {
	key := adminclient.TopicKey(want.TopicName)
	model, known := p.first(key).(body.TopicConfig)
	have, exists := g.Topic(key.Name)
	if exists {
		model = have
	}
	want.Attributes = merge(p, g, key, model.Attributes, listed)
	usual := adminclient.NewTopic(key.Name)
	// No topic has -1 queues, so the plan always shows the numbers of a new one.
	usual.ReadQueueNums = -1
	usual.WriteQueueNums = -1
	if !p.want(g, key, want, usual) {
		return want
	}
	var old *map[string]string
	if known {
		old = &model.Attributes
	}
	p.checkTopic(at, g, old, want)
	here := at.in("placement").in(g.Name)
	if want.ReadQueueNums == have.ReadQueueNums && want.WriteQueueNums == have.WriteQueueNums &&
		want.Perm == have.Perm {
		return want
	}
	switch {
	case p.holds[key.Name] != "":
		p.refuse(here, "%s: its sends are held by castor group %s; finish that first", key, p.holds[key.Name])
	case g.retiring:
		p.refuse(here, "%s: %s is being retired; finish or cancel that first", key, g.Name)
	case want.WriteQueueNums > want.ReadQueueNums:
		p.refuse(here, "%s: with %d write queues and %d read queues, messages would be stranded",
			key, want.WriteQueueNums, want.ReadQueueNums)
	case want.ReadQueueNums < have.ReadQueueNums && p.wasWritten(here, g, key, want.ReadQueueNums):
		p.refuse(here, "%s: fewer read queues on %s would strand messages; lower writeQueueNums, wait until those "+
			"queues have no lag, and use mqadmin updateTopic --keep -r", key, g.Name)
	}
	return want
}

func (p *plan) wasWritten(at place, g *brokerGroup, key adminclient.Key, first int32) bool {
	written, err := p.written(g, key.Name, first)
	return p.check(at, fmt.Sprintf("%s: read the queues of %s", key, g.Name), err) && written
}

// checkTopic refuses the name and the attributes that a broker group would. old is nil for a new topic.
func (p *plan) checkTopic(at place, g *brokerGroup, old *map[string]string, want body.TopicConfig) {
	key := adminclient.TopicKey(want.TopicName)
	p.check(at, key, schema.ValidateTopic(key.Name))
	p.checkAttributes(at, key, schema.TopicAttributes, old, want.Attributes)
	have, _ := g.Topic(key.Name)
	at = at.in("attributes")
	kind := want.Attributes[schema.MessageType]
	if kind == "MIXED" && have.Attributes[schema.MessageType] != kind && g.config["enableMixedMessageType"] == "false" {
		p.refuse(at.in(schema.MessageType), "%s: MIXED needs enableMixedMessageType on %s", key, g.Name)
	}
	hours, _ := strconv.ParseInt(want.Attributes[schema.Reserve], 10, 64)
	forbidsCompaction := hours > 0 || kind == "PRIORITY" || kind == "LITE"
	if rocketmq.IsCompacted(want.Attributes) && forbidsCompaction {
		p.refuse(at.in(rocketmq.CleanupAttribute), "%s: a compacted topic has no %s, and neither the type PRIORITY "+
			"nor LITE", key, schema.Reserve)
	}
	newReserve := hours > 0 && have.Attributes[schema.Reserve] != want.Attributes[schema.Reserve]
	_, static := p.static[key.Name]
	compacted := rocketmq.IsCompacted(want.Attributes)
	becomesStatic := !static && p.Topics[key.Name].StaticQueues != nil
	needsLevel3 := compacted || newReserve || becomesStatic
	switch {
	case g.below4 && rocketmq.IsProtected(want.Attributes) && !rocketmq.IsProtected(have.Attributes):
		p.refuse(at.in(rocketmq.ProtectionAttribute), "%s: %s needs Castor at format level 4 on %s",
			key, rocketmq.ProtectionAttribute, g.Name)
	case g.below3 && needsLevel3:
		p.refuse(at, "%s: compaction, %s and static topics need format level 3 on %s", key, schema.Reserve, g.Name)
	case g.retiring && compacted:
		p.refuse(at, "%s is compacted, and %s is being retired; finish or cancel that first", key, g.Name)
	}
	setting := "fileReservedTime"
	if g.config["coldStorePath"] != "" {
		setting = "coldStoreMaxReserveTime"
	}
	limit, err := strconv.ParseInt(g.config[setting], 10, 64)
	if g.castor && err == nil && hours > limit && newReserve {
		p.refuse(at.in(schema.Reserve), "%s: %s cannot exceed %s, which is %d hours on %s",
			key, schema.Reserve, setting, limit, g.Name)
	}
}

// planStatic creates a static topic, or changes all of it but its queues.
func (p *plan) planStatic(at place, name string, t topic) {
	key := adminclient.TopicKey(name)
	static, exists := p.static[name]
	switch {
	case t.Placement != nil || cmp.Or(t.Queues, t.ReadQueues, t.WriteQueues) != nil:
		p.refuse(at, "%s is static, so it has staticQueues and no other queues or placement", key)
	case exists && t.StaticQueues != nil && int(*t.StaticQueues) != len(static.Layout.Queues):
		p.refuse(at.in("staticQueues"), "%s has %d queues, and another number would move sharding keys; use mqadmin "+
			"updateStaticTopic", key, len(static.Layout.Queues))
	case exists:
		for _, g := range p.groups {
			if want, ok := g.Topic(name); ok {
				t.applyTo(&want)
				p.wantTopic(at, g, want, t.Attributes)
			}
		}
		if static.Unfinished {
			p.newStatic = append(p.newStatic, body.TopicConfig{TopicName: name})
			p.changes.add(nil, "~ %s: finish the change of its mapping", key)
		}
	case p.first(key) != nil:
		p.refuse(at.in("staticQueues"), "%s is an ordinary topic, and cannot become a static one", key)
	case *t.StaticQueues < 1 || *t.StaticQueues > rocketmq.MaxStaticQueues:
		p.refuse(at.in("staticQueues"), "%s: staticQueues is from 1 to %d", key, rocketmq.MaxStaticQueues)
	case rocketmq.IsCompacted(t.Attributes):
		p.refuse(at.in("staticQueues"), "%s cannot be both a compacted and a static topic", key)
	default:
		want := adminclient.NewTopic(name)
		t.applyTo(&want)
		want.ReadQueueNums = *t.StaticQueues
		want.WriteQueueNums = *t.StaticQueues
		want.Attributes = t.Attributes
		for _, g := range p.groups {
			p.checkTopic(at, g, nil, want)
		}
		p.newStatic = append(p.newStatic, want)
		p.changes.add(nil, "+ %s: staticQueues %d, perm %d, attributes %v",
			key, *t.StaticQueues, want.Perm, t.Attributes)
	}
}

// createsStatic reports whether a broker group gets a static topic that the cluster does not have yet.
func (p *plan) createsStatic(g *brokerGroup, name string) bool {
	return !g.retiring && slices.ContainsFunc(p.newStatic, func(c body.TopicConfig) bool { return c.TopicName == name })
}

// planOrderList plans the fixed list of queues. A new topic without a placement gets one with its order
// flag, as from mqadmin updateTopic.
func (p *plan) planOrderList(at place, name string, t topic) {
	key := adminclient.TopicKey(name)
	have := p.orderLists[name]
	want := t.OrderList
	kept := false // The file has no list, and that of the cluster stays.
	switch {
	case want != "":
	case t.Placement == nil && t.StaticQueues == nil && t.Order != nil && *t.Order && p.isNew(name):
		want = adminclient.OrderList(p.writeQueues(name, p.after, 0))
	case have == "" || t.Placement == nil || !p.removes(nil, fmt.Sprintf("%s: orderList", key)):
		want = have
		kept = true
	}
	repairsNameServers := !kept && p.unevenLists[name]
	if want != have || repairsNameServers {
		p.newLists[name] = want
		p.changes.add(nil, "~ %s: orderList %q -> %q", key, have, want)
	}
	queues := p.writeQueues(name, p.after, 0)
	isUnchanged := want == have && maps.Equal(queues, p.writeQueues(name, present, 0))
	if want == "" || isUnchanged {
		return
	}
	for item := range strings.SplitSeq(strings.TrimSuffix(want, ";"), ";") { // As producers read it.
		group, count, _ := strings.Cut(item, ":")
		if n, err := strconv.ParseUint(count, 10, 31); err != nil {
			p.refuse(at.in("orderList"), "%s: %q is not broker:queues; separate several with semicolons",
				key, clip(item))
		} else if p.checkGroupName(at.in("orderList"), group) && int32(n) > queues[group] {
			p.refuse(at.in("orderList"), "%s has only %d write queues on %s, and its orderList has %d",
				key, queues[group], group, n)
		}
	}
}

// writeQueues returns a topic's write queues on the broker groups where it has some, and a permission.
func (p *plan) writeQueues(name string, view func(*brokerGroup, adminclient.Key) any, perm int32) map[string]int32 {
	queues := map[string]int32{}
	for _, g := range p.groups {
		if c, _ := view(g, adminclient.TopicKey(name)).(body.TopicConfig); c.WriteQueueNums > 0 && c.Perm&perm == perm {
			queues[g.Name] = c.WriteQueueNums
		}
	}
	return queues
}

// keepKeys refuses a change of the queues that producers choose from, once an ordered topic has had
// messages. Stopping or resuming all sends moves no key.
func (p *plan) keepKeys(at place, name, reason string) {
	open := p.writeQueues(name, present, rocketmq.PermWrite)
	opened := p.writeQueues(name, p.after, rocketmq.PermWrite)
	list, listed := p.newLists[name]
	sameQueues := maps.Equal(p.writeQueues(name, present, 0), p.writeQueues(name, p.after, 0))
	sameWritable := len(open) == 0 || len(opened) == 0 || maps.Equal(open, opened)
	sameList := !listed || list == p.orderLists[name]
	if sameQueues && sameWritable && sameList {
		return
	}
	key := adminclient.TopicKey(name)
	if slices.ContainsFunc(p.groups, func(g *brokerGroup) bool { return p.wasWritten(at, g, key, 0) }) {
		p.refuse(at, "%s: the change would move sharding keys to other queues, and %s; "+
			"use castor group add or retire for broker groups, or stop the producers, wait until there is no lag, "+
			"and use mqadmin updateTopic --keep",
			key, reason)
	}
}
