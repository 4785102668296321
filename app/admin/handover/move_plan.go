package handover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// movePlan has the writes that some moves still need, and the reasons against them.
type movePlan struct {
	*moveSurvey
	o       MoveOptions
	moves   []*topicMove
	updates map[string]*adminclient.Update // By target.

	// These lines are for the operator.
	settled, differences, refusals []string
}

// topicMove is the part of a plan for one topic.
type topicMove struct {
	*topicUse
	record  adminclient.Move            // With the stage from which the move goes on.
	configs map[string]body.TopicConfig // By broker group, once the new queues are readable.
	ordered string                      // The reason, or empty.
	// undoes is set if the sends return to where they were before any key has moved.
	undoes bool
	// needsList is set if only a fixed list of queues can stop the sends. Apache's name server ignores a hold, so a
	// move also closes the queues on the brokers. Several broker groups close and open one after another, and a
	// producer would hash its keys over some of them for 30 s. With routeext.NoQueues in the route, it uses none.
	needsList bool

	failed []string // Those of senders that have failed.
	stuck  []string // Those of failed that no earlier move has left.
	urgent bool     // It waits for no client. See rescue.
}

func (p *movePlan) refuse(format string, args ...any) { addLine(&p.refusals, format, args...) }
func (p *movePlan) differ(format string, args ...any) { addLine(&p.differences, format, args...) }

func addLine(lines *[]string, format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(*lines, line) {
		*lines = append(*lines, line)
	}
}

func planMove(s *moveSurvey, o MoveOptions) *movePlan {
	p := &movePlan{moveSurvey: s, o: o, updates: map[string]*adminclient.Update{}}
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if list := s.groups[name].NameServerList(); len(cluster.SplitAddrs(list)) > len(o.nameServers) {
			p.refuse("%s uses the name servers %q; give all of them in -n", name, list)
		}
	}
	for _, name := range o.To {
		g := s.groups[name]
		p.updates[name] = &adminclient.Update{Have: g.Settings, Want: map[adminclient.Key]any{}}
		if g.permission&rocketmq.PermReadWrite != rocketmq.PermReadWrite {
			p.refuse("%s takes no sends: it is read-only, drained or being retired", name)
		} else if g.SendRefusal != "" {
			p.refuse("%s refuses sends: %s", name, g.SendRefusal)
		}
	}
	for _, addr := range s.absentNames {
		p.differ("the name server %s misses this move and may still hold sends; repeat it when that is back", addr)
	}
	for _, use := range filter(s.topics, func(use *topicUse) bool { return slices.Contains(o.Topics, use.name) }) {
		if why := p.whyImmovable(use); why != "" {
			p.refuse("%q %s", use.name, why)
		} else {
			p.planTopic(use)
		}
	}
	return p
}

func (p *movePlan) whyImmovable(use *topicUse) string {
	if adminclient.IsSystemTopic(use.name, nil) {
		return "belongs to the brokers or to a consumer group"
	} else if len(use.hosts) == 0 {
		return "is no topic of an application on any running broker group"
	}
	if owner := p.holds[use.name]; adminclient.IsGroupHold(owner) {
		return "is held by " + adminclient.HoldCommand(owner) + "; finish that first"
	}
	for _, name := range use.hosts {
		switch config, _ := p.groups[name].Topic(use.name); {
		case p.groups[name].Static[use.name]:
			return "is a static topic, which mqadmin remappingStaticTopic moves"
		case rocketmq.IsCompacted(config.Attributes):
			return "is compacted, so its old queues would keep outdated values for good"
		case config.Attributes[schema.MessageType] == "LITE" || use.properties[message.PropMultiDispatch]:
			return "feeds lite topics or light message queues, whose consumers would not follow"
		case TakesSends(config) && config.Perm&rocketmq.PermRead == 0:
			return "is closed to consumers on " + name
		}
	}
	return ""
}

func (p *movePlan) planTopic(use *topicUse) {
	t := &topicMove{topicUse: use, record: use.last, configs: map[string]body.TopicConfig{}}
	var writers []string
	for _, name := range use.hosts {
		t.configs[name], _ = p.groups[name].Topic(use.name)
		if config := t.configs[name]; use.markers[name] { // The route shows them as read-only.
			config.Perm &^= rocketmq.PermWrite
			t.configs[name] = config
		}
		if !p.hasFailed(name) && TakesSends(t.configs[name]) && IsWritable(p.groups[name].permission) {
			writers = append(writers, name)
		}
	}
	t.failed = filter(use.senders, p.hasFailed)
	t.stuck = filter(t.failed, func(name string) bool { return !use.markers[name] })
	if !p.planStage(t, writers) {
		return
	}
	t.record.To = p.o.To
	t.undoes = t.record.Stage < adminclient.MoveSwitching && slices.Equal(t.record.From, p.o.To)
	t.needsList = routeext.IsNoQueues(p.orderLists[use.name])
	p.moves = append(p.moves, t)
	if t.undoes {
		return
	}
	returns := len(except(p.o.To, use.hosts)) == 0
	if len(t.stuck) > 0 {
		t.urgent = returns || len(except(writers, p.o.To)) == 0
	}
	before := len(p.refusals)
	for _, name := range p.o.To {
		p.planTarget(t, p.groups[name])
	}
	p.planOrder(t)
	p.compareClients(t)
	if t.urgent && returns { // No difference is a reason to keep a topic without sends from its former queues.
		for _, line := range p.refusals[before:] {
			p.differ("%s", line)
		}
		p.refusals = p.refusals[:before]
	}
}

// planStage decides where a move begins or goes on, and reports whether there is anything to do. writers are
// the healthy broker groups that take the topic's sends.
func (p *movePlan) planStage(t *topicMove, writers []string) bool {
	from := sortedSet(writers, t.stuck)
	last := t.last
	switch {
	case last.Stage == adminclient.MoveOpening:
		t.record.From = sortedSet(writers, except(t.stuck, except(last.To, last.From)))
		t.record.Back = t.record.From
	case last.Stage == adminclient.MoveSwitching && !slices.Equal(last.To, p.o.To):
		t.record.From = sortedSet(last.From, last.To)
		t.record.Back = last.To
		t.record.Drained = false
	case last.Unfinished():
	case p.holds[t.name] != "" && last.Stage == adminclient.MoveDone: // A name server has missed the end.
		if !slices.Equal(last.To, p.o.To) {
			p.refuse("%q is still held; first run %s", t.name, adminclient.MoveCommand([]string{t.name}, last.To))
			return false
		}
		t.record.Stage = adminclient.MoveSwitching
		t.record.From = last.To
		t.record.Drained = true
	case slices.Equal(from, p.o.To) && len(t.markers) > 0: // Their group may be back, or a name server may lack them.
		t.record.Stage = adminclient.MoveSwitching
		t.record.From = from
		t.record.List = p.orderLists[t.name]
		t.record.Drained = true
		t.urgent = true
	case slices.Equal(from, p.o.To):
		addLine(&p.settled, "%q already takes its sends on %s.", t.name, strings.Join(writers, ", "))
		return false
	case len(from) == 0:
		p.refuse("%q takes no sends on any broker group", t.name)
		return false
	default:
		t.record = adminclient.Move{
			From: from, Back: from, Stage: adminclient.MoveOpening,
			List: p.orderLists[t.name], Earlier: last.Back, Gaps: last.Gaps,
		}
	}
	return true
}

// filter returns a new list of the items that keep selects.
func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// except returns the names of a list that are not in another.
func except(names, others []string) []string {
	return filter(names, func(name string) bool { return !slices.Contains(others, name) })
}

func overlap(a, b []string) bool { return len(except(a, b)) < len(a) }

func sortedSet(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// sources returns the broker groups whose definitions of a topic and its clients are in force.
func (p *movePlan) sources(t *topicMove) (list []*brokerGroup) {
	names := filter(t.record.From, func(name string) bool { return slices.Contains(t.hosts, name) })
	if len(names) == 0 {
		names = t.hosts
	}
	for _, name := range names {
		list = append(list, p.groups[name])
	}
	return list
}

// planTarget gives a target what the topic's clients need, and readable queues.
func (p *movePlan) planTarget(t *topicMove, target *brokerGroup) {
	sources := p.sources(t)
	have, exists := t.configs[target.Name]
	if exists && have.Perm&rocketmq.PermRead != 0 && slices.Contains(sources, target) {
		return
	}
	want := t.configs[sources[0].Name]
	var queues int32
	for _, source := range sources {
		queues += t.configs[source.Name].WriteQueueNums
		if kind := schema.MessageType; t.configs[source.Name].Attributes[kind] != want.Attributes[kind] {
			p.refuse("%q has different types on %s and %s", t.name, sources[0].Name, source.Name)
		}
		p.compareBrokers(t, source, target)
		p.planUsers(t, source, target)
	}
	if want.Attributes[schema.MessageType] == "PRIORITY" { // Each queue of a broker group is one priority.
		queues = want.WriteQueueNums * int32(len(p.o.To))
	}
	// The topic keeps its number of queues. Those that the target has already may hold messages.
	want.WriteQueueNums = cmp.Or(have.WriteQueueNums, (queues-1)/int32(len(p.o.To))+1)
	want.ReadQueueNums = max(have.ReadQueueNums, want.WriteQueueNums)
	want.Perm = have.Perm | rocketmq.PermRead
	if !TakesSends(have) {
		want.Perm &^= rocketmq.PermWrite
	}
	key := adminclient.TopicKey(t.name)
	want.Attributes = p.portableAttributes(key, target, have.Attributes, want.Attributes)
	t.configs[target.Name] = want
	if t.urgent && exists { // One write opens the queues to consumers and producers.
		want.Perm = have.Perm
	}
	p.write(target, key, want)
	if have.Perm&rocketmq.PermRead == 0 {
		t.record.Opened = sortedSet(t.record.Opened, []string{target.Name})
		t.planGap(target.Name)
	}
	for _, r := range t.readers {
		p.planReader(t, r, target)
	}
}

// write adds a setting to a target's update, unless the target has it.
func (p *movePlan) write(target *brokerGroup, key adminclient.Key, want any) {
	have := target.Values[key]
	if have == nil || adminclient.DifferingFields([]string{"", ""}, []any{have, want}) != nil {
		p.updates[target.Name].Want[key] = want
	}
}

// inForce returns a setting as a source has it, or else as another host of the topic does.
func (p *movePlan) inForce(t *topicMove, key adminclient.Key) (any, *brokerGroup) {
	groups := p.sources(t)
	for i := 0; key.Kind == adminclient.KindGroup && i < len(t.hosts); i++ {
		groups = append(groups, p.groups[t.hosts[i]])
	}
	for _, g := range groups {
		if value := g.Values[key]; value != nil {
			return value, g
		}
	}
	return nil, groups[0]
}

func (p *movePlan) planReader(t *topicMove, r reader, target *brokerGroup) {
	value, source := p.inForce(t, groupKey(r.group))
	want, isDefined := value.(body.SubscriptionGroupConfig)
	if !isDefined { // It is a mirror, which finds new queues by itself.
		return
	}
	p.planGroup(want, source, target)
	for _, kind := range []adminclient.Kind{adminclient.KindBan, adminclient.KindMode} {
		key := adminclient.Key{Kind: kind, Name: r.group, Topic: t.name}
		switch value, _ := p.inForce(t, key); {
		case value != nil && target.isApache4:
			p.refuse("%s cannot have the %v", target.Name, key)
		case value != nil:
			p.write(target, key, value)
		case target.Values[key] != nil:
			p.differ("only %s has a %v", target.Name, key)
		}
	}
	sub := adminclient.Subscription{Group: r.group, Topic: t.name}
	u := p.updates[target.Name]
	for id := range t.configs[target.Name].ReadQueueNums {
		first := adminclient.FirstOffset{Subscription: sub, QueueID: id}
		// What lies in a closed queue is older than a consumer group without an offset there.
		if slices.Contains(t.record.Opened, target.Name) && t.record.Stage < adminclient.MoveSwitching {
			first.Offset = t.queue(target.Name, id).MaxOffset
		}
		if _, has := target.Offsets[sub][id]; !has && !r.broadcasts && !r.onlyPulls {
			u.Offsets = append(u.Offsets, first)
		}
	}
}

// planGroup copies a consumer group, unless that would change how it reads other topics of the target.
func (p *movePlan) planGroup(want body.SubscriptionGroupConfig, source, target *brokerGroup) {
	key := groupKey(want.GroupName)
	have, exists := target.Values[key].(body.SubscriptionGroupConfig)
	want.Attributes = p.portableAttributes(key, target, have.Attributes, want.Attributes)
	lacksFields := source.isApache4 || target.isApache4
	if exists && lacksFields {
		want.ConsumeMessageOrderly = have.ConsumeMessageOrderly
		want.GroupRetryPolicy = have.GroupRetryPolicy
		want.ConsumeTimeoutMinute = have.ConsumeTimeoutMinute
	}
	readsOthers := false
	for sub := range target.Offsets {
		other, _ := target.Topic(sub.Topic)
		if exists && sub.Group == want.GroupName && TakesSends(other) && !slices.Contains(p.o.Topics, sub.Topic) {
			readsOthers = true
		}
	}
	fields := adminclient.DifferingFields([]string{source.Name, target.Name}, []any{want, have})
	switch difference := (adminclient.Difference{Key: key, Fields: fields}); {
	case !readsOthers:
		p.write(target, key, want)
	case want.ConsumeMessageOrderly != have.ConsumeMessageOrderly || want.ConsumeEnable != have.ConsumeEnable:
		p.refuse("%v; it reads other topics there, so make them agree first", difference)
	case len(fields) > 0:
		p.differ("%v; it stays so for its other topics", difference)
	}
}

// planOrder decides whether and how the sends of a topic are held.
func (p *movePlan) planOrder(t *topicMove) {
	t.ordered = p.orders[t.name].Reason
	if t.last.Ordered || p.holds[t.name] != "" {
		t.ordered = cmp.Or(t.ordered, planner.AtLastMove)
	}
	t.record.Ordered = t.ordered != ""
	if t.urgent {
		return
	}
	t.record.Ordered = t.record.Ordered && !p.o.NoHold
	if t.ordered == "" || t.record.Drained {
		return
	} else if p.o.NoHold {
		p.differ("with -no-hold, a key of %q can be consumed out of order", t.name)
		return
	}
	if len(t.stuck) > 0 {
		p.refuse("the order of %q needs all its broker groups; -no-hold gives it up", t.name)
	}
	writers := filter(t.record.From, func(name string) bool { return TakesSends(t.configs[name]) })
	isSpread := max(len(writers), len(t.record.To)) > 1
	for _, addr := range slices.Sorted(maps.Keys(p.apacheNames)) {
		t.needsList = t.needsList || isSpread || t.record.List != ""
		if isSpread && !p.apacheNames[addr] {
			p.refuseWithoutLists(t, addr)
		}
	}
}

func (p *movePlan) refuseWithoutLists(t *topicMove, nameServer string) {
	p.refuse("%q is ordered across several broker groups, which Apache's name server switches at once only after: %v",
		t.name, cmdline.Build("mqadmin updateNamesrvConfig -n %s -k orderMessageEnable -v true", nameServer))
	if len(p.orderLists) > 0 {
		p.refuse("that also turns on the fixed lists of queues of %q, which moves their keys if a list is outdated",
			slices.Sorted(maps.Keys(p.orderLists)))
	}
}

func (t *topicMove) isOrdered() bool   { return t.ordered != "" }
func (t *topicMove) needsHold() bool   { return t.isOrdered() && !t.record.Drained }
func (t *topicMove) isUnordered() bool { return t.ordered == "" && !t.undoes }

func topicNames(moves []*topicMove) (names []string) {
	for _, t := range moves {
		names = append(names, t.name)
	}
	return names
}
