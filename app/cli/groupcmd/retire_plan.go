package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// maxSummarized is the number of debts that a line of progress names.
const maxSummarized = 5

// retireSurvey is the cluster before a run.
type retireSurvey struct {
	group      *adminclient.Settings
	heirs      []*adminclient.Settings // The other groups that take sends.
	report     *adminext.RetirementReport
	ordered    map[string]planner.Order
	orderLists map[string]string
	static     []static.Topic
	fitness    handover.Fitness
	// light holds the group's LMQs and lite topics that have messages. The offsets of lite groups in
	// these are added to those of the group and of its heirs.
	light          map[string]bool
	recalls        bool  // The group lets producers recall timers.
	hasNameServers bool  // The hosts of the group run the cluster's name servers.
	permission     int32 // What brokerPermission and wipeWritePerm leave to the group.
}

// retirePlan is what a run will do.
type retirePlan struct {
	cluster         string
	stage           adminext.Stage // Before the run.
	want            adminext.Retirement
	debts           []adminext.Debt
	ordered         map[string]planner.Order // The topics whose keys move, each with the reason why it is ordered.
	orderLists      map[string]string        // The fixed lists of queues without the group.
	remaps          []staticMove             // In the order of their topics.
	static          []string                 // The static topics that have messages on the group.
	exclusiveTopics []string                 // The topics that would take no sends any more.
	refusals        []error                  // The other reasons why the group cannot retire.
	left            []string                 // What is neither waited for nor handed over.
	maxDelayMs      int64                    // It bounds the group's timers.
	permission      int32
	notes           []string

	// These make the group wait for the consumer groups that it has not met.
	groups  map[string]body.SubscriptionGroupConfig
	offsets []adminclient.FirstOffset
}

func (r *retirement) survey(ctx context.Context) (*retireSurvey, error) {
	masters, err := r.mastersAround(ctx, r.name)
	if err != nil {
		return nil, err
	}
	drained, err := r.client.KVTable(ctx, adminclient.DrainNamespace)
	if err != nil {
		return nil, err
	}
	if !r.cancel { // The loss of an heir can be the reason to cancel.
		if err := r.requireAllGroups(ctx, masters[0].Cluster); err != nil {
			return nil, err
		}
	}
	s := &retireSurvey{}
	all := r.client.ReadSettings(ctx, masters)
	s.fitness, err = r.runner().ReadFitness(ctx, masters)
	if err != nil {
		return nil, err
	}
	for _, g := range all {
		info, err := r.client.ReadBroker(ctx, g.Addr)
		if err = cmp.Or(err, g.Unread[adminclient.KindTopic], g.Unread[adminclient.KindGroup]); err != nil {
			return nil, fmt.Errorf("read the state and settings of %s: %w", g.Name, err)
		}
		permission := info.Config.Int("brokerPermission").V // None if it is unknown.
		if _, isDrained := drained[g.Name]; isDrained {
			permission &^= rocketmq.PermWrite
		}
		report, err := r.client.Retirement(ctx, g.Addr)
		switch {
		case err != nil:
			return nil, fmt.Errorf(
				"cannot empty and remove a broker group, because %s does not report its retirement state: %w",
				g.Name, err)
		case g.Name == r.name:
			s.group = g
			s.report = report
			s.permission = int32(permission)
			s.hasNameServers = hasNameServer(g.Addr, info)
			s.recalls = info.Config["recallMessageEnable"] == "true"
		case report.Retirement.Stage != adminext.Serving && !r.cancel:
			return nil, fmt.Errorf("%s is being retired; finish or cancel that first", g.Name)
		case permission&rocketmq.PermReadWrite == rocketmq.PermReadWrite:
			s.heirs = append(s.heirs, g)
		}
	}
	s.ordered = r.runner().TopicsToHold(ctx, all, s.movingTopics(r.cancel), r.Options)
	s.static, err = static.TopicsIn(all)
	if err != nil {
		return nil, err
	}
	s.orderLists, err = r.client.KVTable(ctx, adminclient.OrderNamespace)
	if err != nil {
		return nil, err
	}
	return s, r.surveyLightQueues(ctx, s)
}

// hasNameServer reports whether the broker at addr is on one of the first hosts of castor init. Such a host does
// not start without its broker.
func hasNameServer(addr string, broker adminclient.BrokerState) bool {
	isOwn := func(server string) bool { return adminclient.HostOf(server) == adminclient.HostOf(addr) }
	isBeside := broker.Config["clusterAuthMode"] == "inbound" // It uses the name servers of another cluster.
	nameServers := cluster.SplitAddrs(broker.Config["namesrvAddr"])
	return broker.IsPartOfHost() && !isBeside && slices.ContainsFunc(nameServers, isOwn)
}

// movingTopics returns the topics whose keys move. They move once, when the group leaves the producers'
// routes or returns to them.
func (s *retireSurvey) movingTopics(cancel bool) (topics []string) {
	isRetiring := s.report.Retirement.Stage != adminext.Serving
	for key, value := range s.group.Values {
		if config, _ := value.(body.TopicConfig); handover.IsWritable(config.Perm) && isRetiring == cancel {
			topics = append(topics, key.Name)
		}
	}
	return topics
}

// surveyLightQueues fills in s.light.
func (r *retirement) surveyLightQueues(ctx context.Context, s *retireSurvey) error {
	s.light = map[string]bool{}
	for _, g := range append([]*adminclient.Settings{s.group}, s.heirs...) {
		if g != s.group && len(s.light) == 0 {
			break
		}
		if err := r.client.EachLightQueue(ctx, g.Addr, func(q adminext.LightQueue) {
			if g == s.group && q.Messages > 0 {
				s.light[q.Name] = true
			}
			for i := 0; s.light[q.Name] && i < len(q.Groups); i++ {
				g.Offsets[adminclient.Subscription{Group: q.Groups[i], Topic: q.Name}] = map[int32]int64{0: 0}
			}
		}); err != nil {
			return fmt.Errorf("list the LMQs of %s: %w", g.Name, err)
		}
	}
	return nil
}

func planRetirement(s *retireSurvey, o retireOptions) (*retirePlan, error) {
	name := s.group.Name
	p := &retirePlan{
		cluster: s.group.Cluster, stage: s.report.Retirement.Stage, ordered: maps.Clone(s.ordered),
		want: adminext.Retirement{IgnoredGroups: o.Ignore, AbandonedTopics: o.abandon}, permission: s.permission,
	}
	if o.cancel {
		if len(s.orderLists) > 0 {
			p.notes = append(p.notes,
				cmdline.Build("castor group add %s", name).String()+" puts the group back into fixed lists of queues")
		}
		return p, nil
	}
	if s.hasNameServers && p.stage == adminext.Serving {
		return nil, fmt.Errorf("the hosts of %s run the name servers and controllers of all broker groups; "+
			"retire another group, or move this one to other machines with castor host replace", name)
	}
	for _, heir := range s.heirs {
		p.want.Heirs = append(p.want.Heirs, heir.Name)
	}
	if len(s.heirs) == 0 {
		return nil, fmt.Errorf("no other broker group of the cluster %s takes sends; add one first", p.cluster)
	}
	for _, topic := range slices.Concat(o.abandon, o.Ordered) {
		if _, ok := s.group.Topic(topic); !ok && !rocketmq.IsGroupTopic(topic) && topic != rocketmq.LMQPrefix {
			p.notes = append(p.notes, fmt.Sprintf("%s has no topic %q", name, topic))
		}
	}
	p.orderLists = listsWithout(s.orderLists, name)
	maxDelaySec, _ := strconv.ParseInt(s.fitness.Configs[name]["timerMaxDelaySec"], 10, 32) // Every release tells it.
	p.maxDelayMs = maxDelaySec * 1000
	for _, heir := range p.want.Heirs {
		p.refusals = append(p.refusals, s.fitness.Check(heir, name))
	}
	for topic := range p.orderLists {
		p.ordered[topic] = cmp.Or(s.ordered[topic], planner.Order{Reason: planner.HasFixedList})
	}
	p.planStatic(s)
	p.findExclusive(s)
	p.findDifferences(s)
	p.findAbsentReaders(s)
	return p, nil
}

// takeReport adds the group's own answer to the plan.
func (p *retirePlan) takeReport(s *retireSurvey, report *adminext.RetirementReport) {
	p.debts = report.Debts
	p.left = report.Left
	if report.Refusal != "" {
		p.refusals = append(p.refusals, fmt.Errorf("%s refuses: %s", s.group.Name, report.Refusal))
	}
	if s.recalls && slices.ContainsFunc(p.debts, func(d adminext.Debt) bool { return d.Kind == adminext.DebtTimers }) {
		p.notes = append(p.notes, "a timer message that has been handed over can no longer be recalled")
	}
}

// listsWithout returns those lists of queues, such as "a:4;b:4", that change if a group leaves them.
func listsWithout(lists map[string]string, group string) map[string]string {
	changed := map[string]string{}
	for topic, list := range lists {
		list = strings.TrimSuffix(list, ";")
		if rest := adminclient.Unlist(list, func(name string) bool { return name == group }); rest != list {
			changed[topic] = rest
		}
	}
	return changed
}

// planStatic leaves each static topic on its other leaders, or else spreads it over all heirs.
func (p *retirePlan) planStatic(s *retireSurvey) {
	for _, t := range s.static {
		leads := slices.Contains(t.Leaders, s.group.Name)
		if leads || slices.Contains(t.Holders, s.group.Name) {
			p.static = append(p.static, t.Name)
		}
		others := slices.DeleteFunc(slices.Clone(t.Leaders), func(g string) bool { return g == s.group.Name })
		if len(others) == 0 {
			others = p.want.Heirs
		}
		if leads || t.Unfinished {
			p.remaps = append(p.remaps, staticMove{topic: t.Name, groups: others})
			if _, err := t.Layout.Spread(others); err != nil && !t.Unfinished {
				p.refusals = append(p.refusals, fmt.Errorf("remap the static topic %q: %w", t.Name, err))
			}
		}
	}
}

// findExclusive looks for the definitions that no heir has, and that would be lost with the group.
func (p *retirePlan) findExclusive(s *retireSurvey) {
	for _, key := range adminclient.SortedKeys(s.group.Values) {
		own, isTopic := s.group.Values[key].(body.TopicConfig)
		kept := slices.ContainsFunc(s.heirs, func(heir *adminclient.Settings) bool {
			other, _ := heir.Values[key].(body.TopicConfig)
			lacking := own.Perm &^ other.Perm & rocketmq.PermReadWrite
			return heir.Values[key] != nil && lacking == 0
		})
		isStatic := s.group.Static[key.Name] && isTopic
		switch {
		case kept || isStatic:
		case isTopic && !slices.Contains(p.want.AbandonedTopics, key.Name):
			p.exclusiveTopics = append(p.exclusiveTopics, key.Name)
		default:
			p.notes = append(p.notes, fmt.Sprintf("%v is on no other broker group, and is removed with this one", key))
		}
	}
}

// check returns all reasons why the group cannot retire.
func (p *retirePlan) check() error {
	return errors.Join(p.checkExclusiveTopics(), errors.Join(p.refusals...))
}

// checkExclusiveTopics fails if a topic would leave the cluster with the group.
func (p *retirePlan) checkExclusiveTopics() error {
	if len(p.exclusiveTopics) == 0 {
		return nil
	}
	spread := cmdline.Build("castor group add %s -spread %s", p.want.Heirs[0], strings.Join(p.exclusiveTopics, ","))
	remedy := "copy them with " + spread.String()
	if p.stage != adminext.Serving { // That command is refused now.
		remedy = "create them on " + p.want.Heirs[0] + " with mqadmin updateTopic"
	}
	return fmt.Errorf("no other broker group takes the sends of %q; %s, or give them up with -abandon",
		p.exclusiveTopics, remedy)
}

// findAbsentReaders looks for consumer groups that read a topic of the retiring broker group, but
// have offsets only on the heirs. They have been offline since it got the topic, so they have yet
// to consume all of its messages.
func (p *retirePlan) findAbsentReaders(s *retireSurvey) {
	absentReaders := map[adminclient.Subscription]bool{}
	p.groups = map[string]body.SubscriptionGroupConfig{}
	var notes []string
	for _, heir := range s.heirs {
		for sub := range heir.Offsets {
			topic, ok := s.group.Topic(sub.Topic)
			listed := adminext.Debt{Group: sub.Group, Topic: sub.Topic}
			if !ok && s.light[sub.Topic] {
				topic.ReadQueueNums = 1
				ok = true
				listed = listedAs(sub)
			}
			key := adminclient.Key{Kind: adminclient.KindGroup, Name: sub.Group}
			config, exists := heir.Values[key].(body.SubscriptionGroupConfig)
			known := s.group.Values[key] != nil || slices.Contains(s.group.Mirrors, sub.Group)
			if slices.Contains(heir.Mirrors, sub.Group) { // Its checkpoints belong to the heir.
				config = defaultGroup(sub.Group)
				exists = true
			} else if !exists && rocketmq.IsLMQGroup(sub.Group) { // It needs no creation.
				known = true
				exists = true
			}
			if !ok || !exists || absentReaders[sub] || len(s.group.Offsets[sub]) > 0 || s.group.Static[sub.Topic] ||
				p.want.Excuses(listed) {
				continue
			}
			absentReaders[sub] = true
			if !known {
				config.Attributes = adminclient.AttributeChanges(nil, config.Attributes)
				p.groups[sub.Group] = config
			}
			for id := range topic.ReadQueueNums {
				p.offsets = append(p.offsets, adminclient.FirstOffset{Subscription: sub, QueueID: id})
			}
			notes = append(notes, fmt.Sprintf("%q has offsets in %q only on other broker groups, and is waited for too",
				listed.Group, listed.Topic))
		}
	}
	p.notes = append(p.notes, slices.Compact(slices.Sorted(slices.Values(notes)))...)
}

// listedAs returns the names under which a broker lists the lag in an LMQ or a lite topic.
func listedAs(sub adminclient.Subscription) adminext.Debt {
	parent, _, _ := rocketmq.SplitLiteQueue(sub.Topic)
	if rocketmq.IsLMQGroup(sub.Group) {
		sub.Group = rocketmq.LMQPrefix
	}
	return adminext.Debt{Group: sub.Group, Topic: cmp.Or(parent, rocketmq.LMQPrefix)}
}

// terms has the changes and the losses that printPlan shows. What is handed over or waited for may
// grow.
func (p *retirePlan) terms() (terms change.Terms) {
	terms.State(p.stage, p.want.Heirs)
	for _, m := range p.remaps {
		terms.State(m.topic, m.groups)
	}
	var lost int64
	for _, d := range p.debts {
		if p.want.Excuses(d) {
			lost += d.Count
		}
	}
	terms.Count(lost, int64(len(p.left)))
	return terms
}

func (r *retirement) printPlan() {
	p := r.plan
	var handed, awaited, left, remaps []string
	for _, d := range p.debts {
		switch {
		case p.want.Excuses(d):
			left = append(left, describe(d))
		case slices.Contains([]adminext.DebtKind{
			adminext.DebtTimers, adminext.DebtDelayed, adminext.DebtDeadLetters, adminext.DebtInTransit,
		}, d.Kind):
			handed = append(handed, describe(d))
		default:
			awaited = append(awaited, describe(d))
		}
	}
	for _, m := range p.remaps {
		remaps = append(remaps, fmt.Sprintf("%q: to %s", m.topic, strings.Join(m.groups, ", ")))
	}
	r.printf("%s is %v.\n", r.name, p.stage)
	r.section("To be handed to "+strings.Join(p.want.Heirs, ", "), handed)
	r.section("To be waited for", awaited)
	r.section("Not waited for, and lost with the group unless consumed or handed over by then", left)
	r.section("Not handed over, and out of the cluster's reach afterwards", p.left)
	r.section("Static topics whose queues move", remaps)
	r.printOrdered(p.ordered)
	r.section("Notes", p.notes)
}

func describe(d adminext.Debt) string {
	text := fmt.Sprintf("%s: %d", d.Kind, d.Count)
	if d.Group != "" {
		text += fmt.Sprintf(" of %q", d.Group)
	}
	if d.Topic != "" {
		text += fmt.Sprintf(" in %q", d.Topic)
	}
	if d.Heir != "" {
		text += fmt.Sprintf(" to %q", d.Heir)
	}
	if d.Kind == adminext.DebtUnread {
		text += ", which no consumer group reads (see -abandon)"
	}
	return text
}

// summarize names the largest debts in one line.
func summarize(debts []adminext.Debt) string {
	slices.SortStableFunc(debts, func(a, b adminext.Debt) int { return cmp.Compare(b.Count, a.Count) })
	var parts []string
	for _, d := range debts[:min(len(debts), maxSummarized)] {
		parts = append(parts, describe(d))
	}
	if rest := len(debts) - len(parts); rest > 0 {
		parts = append(parts, fmt.Sprintf("and %d smaller ones, which -dry-run lists", rest))
	}
	return strings.Join(parts, "; ")
}

func (r *retirement) dropStaticItems(ctx context.Context) (err error) {
	for _, topic := range r.plan.static {
		err = errors.Join(err, r.await(ctx, func() error { return static.DropItems(ctx, r.client, topic, r.name) }))
	}
	return err
}
