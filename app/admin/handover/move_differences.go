package handover

import (
	"cmp"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// apacheAttributes are those of movable topics and their groups that Apache RocketMQ 5 accepts.
var apacheAttributes = []string{
	"queue.type", rocketmq.CleanupAttribute, schema.MessageType, schema.Reserve, schema.PriorityFactor,
}

// portableAttributes returns the target's attributes with those of the source that it can have.
func (p *movePlan) portableAttributes(
	key adminclient.Key, target *brokerGroup, have, want map[string]string,
) map[string]string {
	merged := map[string]string{}
	maps.Copy(merged, have)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		isApaches := !target.isApache4 && slices.Contains(apacheAttributes, name)
		switch {
		case target.IsCastor || isApaches:
			merged[name] = want[name]
		case name == schema.MessageModel && schema.Broadcasts(want):
			p.refuse("%v broadcasts to gRPC clients, which %s cannot do", key, target.Name)
		default:
			p.differ("%v loses %s=%s on %s", key, name, want[name], target.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if _, both := want[name]; !both {
			p.differ("%v has %s=%s only on %s", key, name, have[name], target.Name)
		}
	}
	return merged
}

// compareBrokers lists the settings that a topic's clients would notice. It refuses those that
// would fail a request that they are seen to make, and any weaker protection.
func (p *movePlan) compareBrokers(t *topicMove, source, target *brokerGroup) {
	hasTimers := t.configs[source.Name].Attributes[schema.MessageType] == "DELAY" || slices.ContainsFunc([]string{
		message.PropTimerOutMs, message.PropTimerDelaySec, message.PropTimerDelayMs, message.PropTimerDeliverMs,
	}, func(name string) bool { return t.properties[name] })
	usesSQL := slices.ContainsFunc(t.readers, func(r reader) bool { return r.usesSQL })
	shortensTimers := target.Config.Int("timerMaxDelaySec").V < source.Config.Int("timerMaxDelaySec").V
	breaks := map[string]bool{
		"timerWheelEnable":         hasTimers && target.Config["timerWheelEnable"] != "true",
		"timerMaxDelaySec":         hasTimers && shortensTimers,
		"messageDelayLevel":        t.properties[message.PropDelay],
		"enablePropertyFilter":     usesSQL && target.Config["enablePropertyFilter"] != "true",
		"rejectTransactionMessage": t.properties[message.PropProducerGroup],
		"maxMessageSize":           int64(t.largest) > target.Config.Int("maxMessageSize").V,
	}
	for _, key := range rocketmq.VisibleSettings {
		report := p.differ
		if breaks[key] {
			report = func(format string, args ...any) { p.refuse(format+", and %q needs it", append(args, t.name)...) }
		}
		if was, will := source.Config[key], target.Config[key]; was != will {
			report("%s is %s on %s, but %s on %s",
				key, cmp.Or(was, "absent"), source.Name, cmp.Or(will, "absent"), target.Name)
		}
	}
	p.compareProtection(source, target)
	for key, value := range source.Values {
		if key.Kind != adminclient.KindQuota || target.Values[key] != nil {
			continue
		} else if target.IsCastor && key.Name == "Topic:"+t.name {
			p.write(target, key, value)
		} else {
			p.differ("quotas of %s do not apply on %s", source.Name, target.Name)
		}
	}
	if source.Cluster != target.Cluster {
		p.differ("a command with -c %s does not reach %s, and its updateTopic lets the old queues take sends again",
			source.Cluster, target.Name)
	}
	if source.Cluster != target.Cluster && t.properties[message.PropReplyToClient] {
		p.differ("replies go to %s%s, on which their senders need Pub", target.Cluster, rocketmq.ReplySuffix)
	}
	if source.IsCastor != target.IsCastor {
		p.differ("docs/reference/differences.md lists where Castor and Apache RocketMQ behave differently")
	}
	if target.isApache4 && !source.isApache4 {
		p.differ("%s serves no POP or gRPC consumer", target.Name)
	}
}

func (p *movePlan) compareProtection(source, target *brokerGroup) {
	for _, check := range []string{"authentication", "authorization"} {
		if target.checks(check) && !source.checks(check) && target.Config["authLogOnly"] != "true" {
			p.refuse("%s has %s and %s has not, so it would refuse the topic's clients",
				target.Name, check, source.Name)
		}
	}
	if source.IsCastor && !target.IsCastor && !target.hasAccounts && target.checks("authorization") {
		p.differ("on %s, the answer to a transaction's check needs Pub on %s, and a start at the last offset needs Get",
			target.Name, rocketmq.HalfTopic)
	}
	f := Fitness{Problems: p.addressProblems, Configs: map[string]map[string]string{
		source.Name: maps.Clone(source.Config), target.Name: target.Config,
	}}
	for _, tls := range tlsProtections {
		key := tls[0]
		strict := tls[1] // The value with which the setting keeps clients out.
		if source.Config[key] == strict && !target.IsCastor {
			// Apache's broker does not tell its TLS settings. Check would take that for a weaker
			// protection and refuse every such move, so it does not see this key.
			delete(f.Configs[source.Name], key)
			p.differ("%s has %s=%s, which is unknown of %s", source.Name, key, strict, target.Name)
		} else if target.Config[key] == strict && source.Config[key] != strict {
			p.differ("%s has %s=%s, which every client must meet", target.Name, key, strict)
		}
	}
	if err := f.Check(target.Name, source.Name); err != nil {
		p.refuse("%v", err)
	}
}

// compareClients says what the further queues mean for a topic's consumers.
func (p *movePlan) compareClients(t *topicMove) {
	// These broker groups have failed and do not even tell their settings, so the survey lacks them.
	silentSources := except(t.stuck, t.hosts)
	for _, name := range silentSources {
		p.differ("users and settings that were changed only on %s are not copied", name)
	}
	for _, r := range t.readers {
		mode, _ := p.inForce(t, adminclient.Key{Kind: adminclient.KindMode, Name: r.group, Topic: t.name})
		request, _ := mode.(body.SetMessageRequestModeRequestBody)
		sharesQueues := r.broadcasts || r.pops || request.Mode == "POP"
		if idle := idleMembers(len(r.members), t.configs, p.o.To); idle > 0 && !sharesQueues {
			p.differ("%d of the %d members of %q get no new message of %q until you close the old queues; "+
				"AllocateMessageQueueAveragelyByCircle avoids that, and further members make up for it",
				idle, len(r.members), r.group, t.name)
		}
	}
	// The rest concerns queues that are new to the consumers, and only until those take sends.
	opensNewQueues := len(t.record.Opened) > 0 && t.record.Stage == adminclient.MoveOpening
	if !opensNewQueues {
		return
	}
	for _, r := range t.readers {
		if r.broadcasts && len(r.members) == 0 && !adminext.NamesGroup(p.o.Ignore, r.group) {
			p.refuse("%q broadcasts and is offline, so it would skip messages; start it, or give -ignore", r.group)
		}
	}
	for _, name := range silentSources {
		p.differ("a consumer group that only %s knows may skip messages; repeat this command when it is back", name)
	}
	p.differ("consumers rebalance once, which can repeat some messages")
	p.differ("SimpleConsumers poll the old queues too, and so slow down until you close those")
	p.differ("a client that keeps a fixed list of queues stays with the old ones")
	p.differ("a broadcasting process that is not running now will start at the end of the new queues")
}

// idleMembers counts the members of a consumer group that are idle because of the old queues. By default, clients
// sort the readable queues and deal them in contiguous ranges (AllocateMessageQueueAveragely).
func idleMembers(members int, configs map[string]body.TopicConfig, targets []string) int {
	var isNew []bool
	newQueues := 0
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		c := configs[name]
		for id := int32(0); c.Perm&rocketmq.PermRead != 0 && id < c.ReadQueueNums; id++ {
			takesSends := slices.Contains(targets, name) && id < c.WriteQueueNums
			isNew = append(isNew, takesSends)
			if takesSends {
				newQueues++
			}
		}
	}
	idle := min(members, newQueues) // Any further members are idle in any case.
	for left := members; left > 0; left-- {
		share := (len(isNew) + left - 1) / left
		if slices.Contains(isNew[:share], true) {
			idle--
		}
		isNew = isNew[share:]
	}
	return idle
}
