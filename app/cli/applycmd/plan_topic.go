package applycmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

func (p *plan) planTopics() {
	var brokers []adminclient.Broker
	for _, g := range p.groups {
		brokers = append(brokers, g.Broker)
	}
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

// planTopic plans an ordinary topic on each broker group that is to have it.
//
// A placement in the file names those groups. Without one, a new topic goes to all groups, and one
// that exists stays where it is. Spreading that too would move its sharding keys.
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
		getsItByDefault := everywhere && !g.Retiring
		if !has && !listed && !getsItByDefault {
			continue
		}
		want, _ := g.Topic(name)
		if !g.Places(name) { // It has at most a placeholder, whose values are not worth keeping.
			want = adminclient.NewTopic(name)
		}
		// A group that the placement omits keeps its queues and permission, and gets only the attributes.
		if listed || t.Placement == nil {
			t.applyTo(&want)
			t.Placement[g.Name].applyTo(&want)
		}
		p.wantTopic(g, want, t.Attributes)
	}
}

// wantTopic plans a topic on one broker group.
func (p *plan) wantTopic(g *brokerGroup, want body.TopicConfig, listed map[string]string) {
	key := adminclient.TopicKey(want.TopicName)
	model, _ := p.first(key).(body.TopicConfig)
	have, exists := g.Topic(key.Name)
	if exists {
		model = have
	}
	want.Attributes = merge(p, g, key, model.Attributes, listed)
	usual := adminclient.NewTopic(key.Name)
	// No topic has -1 queues, so the plan always shows the numbers of a new one.
	usual.ReadQueueNums = -1
	usual.WriteQueueNums = -1
	p.want(g, key, want, usual)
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
				p.wantTopic(g, want, t.Attributes)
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
		p.change.NewStatic = append(p.change.NewStatic, want)
		p.newStatic = append(p.newStatic, want)
		p.changes.add(nil, "+ %s: staticQueues %d, perm %d, attributes %v",
			key, *t.StaticQueues, want.Perm, t.Attributes)
	}
}

// createsStatic reports whether a broker group gets a static topic that the cluster does not have yet.
func (p *plan) createsStatic(g *brokerGroup, name string) bool {
	return !g.Retiring && slices.ContainsFunc(p.newStatic, func(c body.TopicConfig) bool { return c.TopicName == name })
}

// planOrderList plans the fixed list of queues. A new topic without a placement gets one with its order
// flag, as from mqadmin updateTopic.
func (p *plan) planOrderList(at place, name string, t topic) {
	key := adminclient.TopicKey(name)
	have := p.orderLists[name]
	want := t.OrderList
	kept := false // The file has no list, and that of the cluster stays.
	if want == "" {
		hasOrderFlag := t.Order != nil && *t.Order
		hasDefaultPlacement := t.Placement == nil && t.StaticQueues == nil
		// Only a file with a placement describes the queues in full, so that it can omit a list.
		omitsList := have != "" && t.Placement != nil
		if hasOrderFlag && hasDefaultPlacement && p.isNew(name) {
			want = adminclient.OrderList(p.writeQueues(name))
		} else if !omitsList || !p.removes(nil, fmt.Sprintf("%s: orderList", key)) {
			want = have
			kept = true
		}
	}
	repairsNameServers := !kept && p.unevenLists[name]
	if want != have || repairsNameServers {
		p.newLists[name] = want
		p.changes.add(nil, "~ %s: orderList %q -> %q", key, have, want)
	}
	for item := range strings.SplitSeq(want, ";") {
		if group, _, ok := strings.Cut(item, ":"); ok && want != have {
			p.checkGroupName(at.in("orderList"), group)
		}
	}
}

// writeQueues returns the write queues that a topic will have, on the broker groups where it has some.
func (p *plan) writeQueues(name string) map[string]int32 {
	queues := map[string]int32{}
	for _, g := range p.groups {
		if c, _ := p.after(g, adminclient.TopicKey(name)).(body.TopicConfig); c.WriteQueueNums > 0 {
			queues[g.Name] = c.WriteQueueNums
		}
	}
	return queues
}
