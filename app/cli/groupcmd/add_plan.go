package groupcmd

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// addSurvey is what the cluster tells before a group is added.
type addSurvey struct {
	target        *adminclient.Settings
	others        []*adminclient.Settings
	subscriptions map[adminclient.Subscription]bool // Those with offsets on the other groups.
	holds         map[string]string                 // The command that holds each topic.
	orderLists    map[string]string                 // By topic.
	moves         map[string]adminclient.Move
	isApache      bool // The target is, so it takes no quotas and no static topics from this command.
	fitness       handover.Fitness
	promises      map[string]promise.Group // By broker group.
	checksUsers   bool                     // The target refuses unknown users.
}

// addPlan is what remains to be done. It follows from the cluster's state alone, so a run that
// starts after an interruption plans the rest.
type addPlan struct {
	*addSurvey
	wanted   map[adminclient.Key]any // The settings that the target is to have.
	changes  map[adminclient.Key]any // Those of them that it lacks.
	offsets  []adminclient.FirstOffset
	static   []staticMove
	settings promise.Addition
	ordered  map[string]planner.Order // The ordered topics whose keys move, with the reason.

	// These lines are for the operator.
	overwritten, notes, partial, compacted, staying, impossible, disputes []string
}

// orderFunc says whether each of some topics is ordered.
type orderFunc func(topics []string) map[string]planner.Order

func planAdd(s *addSurvey, o addOptions, ordered orderFunc) (*addPlan, error) {
	p := &addPlan{
		addSurvey: s, wanted: map[adminclient.Key]any{}, changes: map[adminclient.Key]any{},
		ordered: map[string]planner.Order{},
	}
	for topic, command := range s.holds {
		if command != "add "+s.target.Name {
			return nil, fmt.Errorf("the sends of %q are held by %s; finish that first",
				topic, adminclient.HoldCommand(command))
		}
	}
	sources, err := p.chooseSources(o)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, g := range sources {
		names = append(names, g.Name)
	}
	if err := s.fitness.Check(s.target.Name, names...); err != nil {
		return nil, err
	}
	p.planPromises(names, o.like)
	p.chooseSettings(sources, o)
	p.findOrdered(ordered, o.spread)
	p.dropImpossible(sources)
	p.planStatic(sources, o)
	for _, key := range adminclient.SortedKeys(p.wanted) {
		p.planChange(key)
	}
	for sub := range s.subscriptions {
		topic, _ := p.topic(sub.Topic)
		for id := range topic.ReadQueueNums {
			if _, ok := s.target.Offsets[sub][id]; !ok && p.group(sub.Group).GroupName != "" {
				p.offsets = append(p.offsets, adminclient.FirstOffset{Subscription: sub, QueueID: id})
			}
		}
	}
	p.noteFindings()
	return p, nil
}

// planPromises compares the target's own settings with those of the sources, or else of the one that like names.
func (p *addPlan) planPromises(sources []string, like string) {
	var groups []promise.Group
	for _, name := range sources {
		if like == "" || name == like {
			groups = append(groups, p.promises[name])
		}
	}
	p.settings = promise.PlanAddition(p.promises[p.target.Name], groups)
	p.impossible = append(p.impossible, p.settings.Impossible...)
	p.disputes = append(p.disputes, p.settings.Disputed...)
}

// noteFindings adds what the planner says of the topics that the target gets.
func (p *addPlan) noteFindings() {
	target := &planner.Group{Settings: p.target, Config: p.fitness.Configs[p.target.Name]}
	present := planner.Cluster{Groups: []*planner.Group{target}}
	// planChange keeps the queues that are in use, and the command holds sends while keys move.
	present.HasMessages = func(*planner.Group, string, int32) (bool, error) { return false, nil }
	var change planner.Change
	for _, key := range p.keys(adminclient.KindTopic) {
		change.Set(target.Name, key, p.changes[key])
	}
	for _, f := range present.Plan(change).Findings() {
		p.notes = append(p.notes, f.String())
	}
}

// chooseSources returns the groups to copy from, and checks the names in the options against them.
func (p *addPlan) chooseSources(o addOptions) (sources []*adminclient.Settings, _ error) {
	inUse := p.target.HasTopics() || slices.ContainsFunc(p.others, (*adminclient.Settings).HasTopics)
	for _, g := range p.others {
		if inUse && !g.HasTopics() {
			p.notes = append(p.notes, g.Name+" has no topics, so it counts as new and is not compared")
		} else {
			sources = append(sources, g)
		}
	}
	if len(sources) == 0 {
		return nil, fmt.Errorf("the cluster %s has no other broker group to copy from", p.target.Cluster)
	}
	if o.like != "" && !slices.ContainsFunc(sources, func(g *adminclient.Settings) bool { return g.Name == o.like }) {
		return nil, fmt.Errorf("-like: %q is none of the broker groups to copy from", o.like)
	}
	for _, topic := range slices.Concat(o.spread, o.skip, o.Ordered) {
		has := func(g *adminclient.Settings) bool { return g.Values[adminclient.TopicKey(topic)] != nil }
		meansAll := topic == "*" && slices.Contains(o.spread, topic)
		if !slices.ContainsFunc(sources, has) && !meansAll {
			return nil, fmt.Errorf("cannot add the broker group with these flags: no other broker group has a topic %q",
				topic)
		}
	}
	return sources, nil
}

// chooseSettings fills p.wanted with what the sources agree on, or what the options decide.
func (p *addPlan) chooseSettings(sources []*adminclient.Settings, o addOptions) {
	var like *adminclient.Settings
	left := map[string]bool{} // The topics that are not copied.
	for _, topic := range o.skip {
		left[topic] = p.holds[topic] == ""
	}
	for _, g := range sources {
		for key, value := range g.Values {
			if g.Knows(key) {
				p.wanted[key] = value
			}
		}
		maps.Copy(left, g.Static) // See planStatic.
		if g.Name == o.like {
			like = g
		}
	}
	isLeft := func(key adminclient.Key, _ any) bool { return belongsTo(key, left) }
	p.leaveCompacted(left)
	p.leaveMoved(left, sources)
	var disputed []adminclient.Difference
	for _, d := range adminclient.Compare(sources) {
		if d.Kind == adminclient.KindTopic && len(d.Missing) > 0 && !left[d.Name] && p.holds[d.Name] == "" &&
			!slices.Contains(o.spread, d.Name) && !slices.Contains(o.spread, "*") {
			left[d.Name] = true
			p.partial = append(p.partial, d.String())
		}
		// Brokers create a consumer group when they first meet it, so its absence is no decision.
		absenceCounts := d.Kind != adminclient.KindTopic && d.Kind != adminclient.KindGroup
		if len(d.Fields) > 0 || absenceCounts {
			disputed = append(disputed, d)
		}
	}
	for _, d := range disputed {
		switch {
		case isLeft(d.Key, nil):
		case like != nil && like.Knows(d.Key) && like.Values[d.Key] != nil:
			p.wanted[d.Key] = like.Values[d.Key]
			p.notes = append(p.notes, "as on "+like.Name+": "+d.String())
		case like != nil && like.Knows(d.Key) && d.Kind != adminclient.KindTopic && d.Kind != adminclient.KindGroup:
			delete(p.wanted, d.Key)
			p.notes = append(p.notes, "left out as on "+like.Name+": "+d.String())
		default:
			p.disputes = append(p.disputes, d.String())
		}
	}
	maps.DeleteFunc(p.wanted, isLeft)
}

// belongsTo reports whether a key is that of one of some topics, or of a consumer group's setting for one.
func belongsTo(key adminclient.Key, topics map[string]bool) bool {
	isTopic := key.Kind == adminclient.KindTopic && topics[key.Name]
	return isTopic || topics[key.Topic]
}

// leaveCompacted adds to left the compacted topics that would get further queues. Each queue is compacted
// on its own, so a key that moves keeps its old value for good.
func (p *addPlan) leaveCompacted(left map[string]bool) {
	for key, value := range p.wanted {
		t, _ := value.(body.TopicConfig)
		old, _ := p.target.Topic(key.Name)
		if rocketmq.IsCompacted(t.Attributes) && !handover.TakesSends(old) && !left[key.Name] {
			left[key.Name] = true
			p.compacted = append(p.compacted, strconv.Quote(key.Name))
		}
	}
	slices.Sort(p.compacted)
}

// leaveMoved adds to left the topics of which a source has only the queues that a move has left behind.
// Their permission must not spread.
func (p *addPlan) leaveMoved(left map[string]bool, sources []*adminclient.Settings) {
	for _, topic := range slices.Sorted(maps.Keys(p.moves)) {
		if !left[topic] && slices.ContainsFunc(sources, func(g *adminclient.Settings) bool {
			config, has := g.Topic(topic)
			isOld := !handover.TakesSends(config) || p.moves[topic].Unfinished()
			return has && isOld
		}) {
			left[topic] = true
			p.notes = append(p.notes, fmt.Sprintf("%q is not copied, because castor topic move places it", topic))
		}
	}
}

// dropImpossible removes from p.wanted what cannot be read or stored, and says why.
func (p *addPlan) dropImpossible(sources []*adminclient.Settings) {
	report := func(kind adminclient.Kind, line string) {
		isAccess := kind == adminclient.KindUser || kind == adminclient.KindRules
		if !p.checksUsers && isAccess {
			p.notes = append(p.notes, "not copied, and "+p.target.Name+" does not check users: "+line)
		} else {
			p.impossible = append(p.impossible, line)
		}
	}
	unread := map[adminclient.Kind]bool{}
	for _, kind := range adminclient.Kinds {
		for _, g := range append([]*adminclient.Settings{p.target}, sources...) {
			if err := g.Unread[kind]; err != nil {
				unread[kind] = true
				report(kind, fmt.Sprintf("%s: %s does not list them: %v", kind, g.Name, err))
			}
		}
	}
	for _, key := range adminclient.SortedKeys(p.wanted) {
		user, isUser := p.wanted[key].(body.UserInfo)
		owner := adminclient.Key{Kind: adminclient.KindUser, Name: strings.TrimPrefix(key.Name, auth.SubjectPrefix)}
		switch {
		case unread[key.Kind]:
		case key.Kind == adminclient.KindMode && p.group(key.Name).GroupName == "":
			p.notes = append(p.notes, key.String()+" is not copied, because its consumer group is not")
		case isUser && user.Password == "" && p.target.Values[key] == nil:
			report(key.Kind, key.String()+": only a super user can read its password")
		case key.Kind == adminclient.KindRules && p.wanted[owner] == nil && p.target.Values[owner] == nil:
			report(key.Kind, key.String()+": the user is not copied")
		case key.Kind == adminclient.KindQuota && p.isApache:
			report(key.Kind, fmt.Sprintf("%s: %s runs Apache RocketMQ", key, p.target.Name))
		default:
			continue
		}
		delete(p.wanted, key)
	}
}

func (p *addPlan) planChange(key adminclient.Key) {
	want := p.wanted[key]
	have := p.target.Values[key]
	if have == nil {
		p.changes[key] = want
		return
	}
	// Fewer queues would strand messages, and another number would move keys again.
	if old, ok := have.(body.TopicConfig); ok && old.Perm != 0 {
		t := want.(body.TopicConfig)
		if t.ReadQueueNums != old.ReadQueueNums || t.WriteQueueNums != old.WriteQueueNums {
			p.notes = append(p.notes, fmt.Sprintf("%s keeps its numbers of queues on %s", key, p.target.Name))
		}
		t.ReadQueueNums = old.ReadQueueNums
		t.WriteQueueNums = old.WriteQueueNums
		want = t
		p.wanted[key] = t
	}
	fields := adminclient.DifferingFields([]string{p.target.Name, "the others"}, []any{have, want})
	if len(fields) > 0 {
		p.changes[key] = want
		p.overwritten = append(p.overwritten, adminclient.Difference{Key: key, Fields: fields}.String())
	}
}

// findOrdered finds the ordered topics whose keys would move. That needs a pause of their sends, so it removes
// them from p.wanted unless the operator has named them. A topic whose order is unknown counts as ordered.
func (p *addPlan) findOrdered(ordered orderFunc, named []string) {
	var moving []string
	for _, value := range p.wanted {
		t, ok := value.(body.TopicConfig)
		name := t.TopicName
		old, _ := p.target.Topic(name)
		hasMoved := handover.TakesSends(old) && p.orderList(name) == p.orderLists[name]
		if ok && handover.TakesSends(t) && !hasMoved {
			moving = append(moving, name)
		}
	}
	stays := map[string]bool{}
	for name, order := range ordered(moving) {
		if order.Reason == "" && order.Unknown != nil {
			order.Reason = fmt.Sprintf("whether it is ordered is unknown: %v", order.Unknown)
		}
		switch {
		case order.Reason == "":
		case slices.Contains(named, name), p.holds[name] != "":
			p.ordered[name] = order
		default:
			stays[name] = true
			p.staying = append(p.staying, fmt.Sprintf("%q: %s", name, order.Reason))
		}
	}
	slices.Sort(p.staying)
	maps.DeleteFunc(p.wanted, func(key adminclient.Key, _ any) bool { return belongsTo(key, stays) })
	for name := range p.holds {
		p.ordered[name] = planner.Order{Reason: "an interrupted run holds its sends"}
	}
}

// orderList returns the fixed list of a topic's queues with the target in it, or "" if it has none.
func (p *addPlan) orderList(topic string) string {
	list := p.orderLists[topic]
	t, ok := p.topic(topic)
	if list == "" || !ok || strings.Contains(";"+list, ";"+p.target.Name+":") {
		return list
	}
	return fmt.Sprintf("%s;%s:%d", strings.TrimSuffix(list, ";"), p.target.Name, t.WriteQueueNums)
}

func (p *addPlan) topic(name string) (body.TopicConfig, bool) {
	t, ok := p.wanted[adminclient.TopicKey(name)].(body.TopicConfig)
	return t, ok
}

func (p *addPlan) group(name string) body.SubscriptionGroupConfig {
	g, _ := p.wanted[adminclient.Key{Kind: adminclient.KindGroup, Name: name}].(body.SubscriptionGroupConfig)
	return g
}

// keys returns the keys of the changes of one kind, in no order.
func (p *addPlan) keys(kind adminclient.Kind) (keys []adminclient.Key) {
	for key := range p.changes {
		if key.Kind == kind {
			keys = append(keys, key)
		}
	}
	return keys
}
