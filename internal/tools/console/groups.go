package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// clientTimeout bounds the wait for a consumer's report of its state.
	clientTimeout               = 3 * time.Second
	unknownAge    time.Duration = -1
)

// groupLag is a row of the list of consumer groups.
type groupLag struct {
	name     string
	brokers  []adminclient.Broker
	backlogs []backlog
	lag      int64
	rate     float64
	age      time.Duration
}

// backlog names a topic on one broker in which a group is behind.
type backlog struct{ addr, group, topic string }

func (r *request) lagAges(b backlog) (map[body.MessageQueue]time.Duration, error) {
	return r.admin.LagAges(r.ctx, b.addr, b.group, b.topic)
}

// groupLags reads the offsets of all groups that match the filter.
func (r *request) groupLags(brokers []adminclient.Broker) []*groupLag {
	groups := map[string]*groupLag{}
	for b, all := range gather(r, brokers, func(b adminclient.Broker) (*body.SubscriptionGroupWrapper, error) {
		return r.admin.UserGroups(r.ctx, b.Addr)
	}) {
		for name := range all.SubscriptionGroupTable {
			if r.matches(name) {
				groups[name] = cmp.Or(groups[name], &groupLag{name: name})
				groups[name].brokers = append(groups[name].brokers, b)
			}
		}
	}
	for b, all := range gather(r, brokers, func(b adminclient.Broker) (*body.ConsumeStatsList, error) {
		return r.admin.GroupLags(r.ctx, b.Addr)
	}) {
		for _, entry := range all.ConsumeStatsList {
			for name, topics := range entry {
				if g := groups[name]; g != nil {
					g.count(b.Addr, topics)
				}
			}
		}
	}
	return slices.Collect(maps.Values(groups))
}

func (g *groupLag) count(addr string, topics []body.ConsumeStats) {
	for _, stats := range topics {
		g.rate += stats.ConsumeTps
		if lag, _ := adminclient.Lag(&stats); lag > 0 {
			g.lag += lag
			g.backlogs = append(g.backlogs, backlog{addr, g.name, adminclient.SortedQueues(stats.OffsetTable)[0].Topic})
		}
	}
}

func (r *request) measureAges(groups []*groupLag) {
	var backlogs []backlog
	byName := map[string]*groupLag{}
	for _, g := range groups {
		if backlogs, byName[g.name] = append(backlogs, g.backlogs...), g; g.lag > 0 {
			g.age = unknownAge
		}
	}
	for b, ages := range gather(r, backlogs, r.lagAges) {
		for _, age := range ages {
			byName[b.group].age = max(byName[b.group].age, age)
		}
	}
}

func showGroups(r *request) error {
	r.Title, r.RefreshSeconds = r.T("Consumers"), 10
	r.Actions = []cell{action("New group", "/group/edit")}
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	groups, byAge := r.groupLags(brokers), r.text("sort") == "age"
	if byAge {
		r.measureAges(groups)
	}
	slices.SortFunc(groups, func(a, b *groupLag) int {
		return cmp.Or(cmp.Compare(b.age, a.age), cmp.Compare(b.lag, a.lag), cmp.Compare(a.name, b.name))
	})
	t := newTable("Group", "Lag in messages", "Lag in time", "Messages out per second", "State")
	if groups = paged(r, t, "page", groups); !byAge {
		r.measureAges(groups)
	}
	states := maps.Collect(gather(r, groups, func(g *groupLag) (cell, error) {
		members, err := r.admin.Consumers(r.ctx, g.brokers, g.name)
		if err != nil {
			return badge(caution, "No consumer"), ignoring(err, code.ConsumerNotOnline)
		}
		return cell{Tone: good, Text: r.T("Online: %d", len(members.ConnectionSet))}, nil
	}))
	for _, g := range groups {
		t.add(groupLink(g.name), g.lag, g.age, g.rate, states[g])
	}
	r.add(block{Table: t, Form: getForm("Filter", r.textField("Name contains", "q"),
		choice("Sort by", "sort", r.text("sort"), option{"", "Lag in messages"}, option{"age", "Lag in time"}))})
	return nil
}

// membership is the state that a group's consumers report.
type membership struct {
	owners        map[body.MessageQueue][]string
	subscriptions map[string]string // By client id.
	// complete is set if every consumer has reported, and consumers hold queues at all.
	complete bool
}

func (m *membership) add(clientID string, info *body.ConsumerRunningInfo) {
	for q := range info.MqTable {
		m.owners[q] = append(m.owners[q], clientID)
	}
	for q := range info.MqPopTable {
		m.owners[q] = append(m.owners[q], clientID)
	}
	var parts []string
	for _, s := range info.SubscriptionSet {
		expression := cmp.Or(s.SubString, "*")
		if len(s.TagsSet) > 0 {
			expression = strings.Join(slices.Sorted(slices.Values(s.TagsSet)), " || ")
		}
		if !message.IsRetryTopic(s.Topic) {
			parts = append(parts, s.Topic+": "+expression)
		}
	}
	slices.Sort(parts)
	m.subscriptions[clientID] = strings.Join(parts, "; ")
}

func (m *membership) mismatched() bool {
	return len(slices.Compact(slices.Sorted(maps.Values(m.subscriptions)))) > 1
}

// owner describes the consumers of a queue.
func (m *membership) owner(group string, q body.MessageQueue) cell {
	popped := body.MessageQueue{BrokerName: q.BrokerName, QueueID: -1} // All queues of a broker.
	_, popped.Topic = receipt.SplitTopic(group, q.Topic)
	if owners := slices.Concat(m.owners[q], m.owners[popped]); len(owners) > 0 {
		return cell{Text: strings.Join(owners, ", ")}
	}
	if m.complete {
		return badge(bad, "No consumer")
	}
	return badge(neutral, "Unknown")
}

// addClients adds the table of a group's consumers.
func (r *request) addClients(brokers []adminclient.Broker, group string) *membership {
	m := &membership{owners: map[body.MessageQueue][]string{}, subscriptions: map[string]string{}}
	members, err := r.admin.Consumers(r.ctx, brokers, group)
	if err != nil {
		m.complete = adminclient.Code(err) == code.ConsumerNotOnline
		r.warn(ignoring(err, code.ConsumerNotOnline))
		return m
	}
	ctx, cancel := context.WithTimeout(r.ctx, clientTimeout)
	defer cancel()
	for c, info := range gather(r, members.ConnectionSet, func(c body.Connection) (*body.ConsumerRunningInfo, error) {
		return r.admin.RunningInfo(ctx, brokers, group, c.ClientID, false)
	}) {
		m.add(c.ClientID, info)
	}
	m.complete = len(m.subscriptions) == len(members.ConnectionSet) &&
		(members.ConsumeType == body.ConsumePassively || len(m.owners) > 0)
	if m.mismatched() {
		r.notify(bad, "The clients have different subscriptions, so messages can be skipped.", "")
	}
	t := newTable("Client", "Address", "Language", "Subscriptions")
	for _, c := range members.ConnectionSet {
		target := href("/client", "group", group, "client", c.ClientID)
		t.add(link(c.ClientID, target), c.ClientAddr, c.Language, m.subscriptions[c.ClientID])
	}
	r.addTable("Clients", "clients", t)
	return m
}

func showGroup(r *request) error {
	group := r.text("group")
	r.Title, r.RefreshSeconds = group, 10
	r.Actions = []cell{
		action("Dead letters", href("/dead/group", "group", group)),
		action("Reset offsets", href("/reset", "group", group)),
		action("Edit", href("/group/edit", "group", group)), button("Delete", href("/group/delete", "group", group)),
	}
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	offsets, addrs := map[body.MessageQueue]body.OffsetWrapper{}, map[string]string{}
	for b, stats := range gather(r, brokers, func(b adminclient.Broker) (*body.ConsumeStats, error) {
		return r.admin.ConsumeStats(r.ctx, []adminclient.Broker{b}, group, "")
	}) {
		maps.Copy(offsets, stats.OffsetTable)
		addrs[b.Name] = b.Addr
	}
	members, queues := r.addClients(brokers, group), adminclient.SortedQueues(offsets)
	if slices.ContainsFunc(queues, func(q body.MessageQueue) bool { return members.owner(group, q).Tone == bad }) {
		r.notify(caution, "Some queues have no consumer.", "")
	}
	lag := func(q body.MessageQueue) int64 { return max(offsets[q].BrokerOffset-offsets[q].ConsumerOffset, 0) }
	slices.SortStableFunc(queues, func(a, b body.MessageQueue) int { return cmp.Compare(lag(b), lag(a)) })
	t := newTable("Topic", "Broker", "Queue", "Offset", "Lag in messages", "Lag in time", "In flight", "Client")
	queues = paged(r, t, "page", queues)
	backlogs, ages := map[backlog]bool{}, map[body.MessageQueue]time.Duration{}
	for _, q := range queues {
		if lag(q) > 0 {
			backlogs[backlog{addrs[q.BrokerName], group, q.Topic}], ages[q] = true, unknownAge
		}
	}
	for _, part := range gather(r, slices.Collect(maps.Keys(backlogs)), r.lagAges) {
		maps.Copy(ages, part)
	}
	for _, q := range queues {
		o := offsets[q]
		t.add(topicLink(q.Topic), q.BrokerName, q.QueueID, o.ConsumerOffset, lag(q), ages[q],
			max(o.PullOffset-o.ConsumerOffset, 0), members.owner(group, q))
	}
	r.add(block{Heading: r.T("Queues"), Table: t})
	return nil
}

func showClient(r *request) error {
	r.Title = r.text("client")
	brokers, err := r.masters()
	if err != nil {
		return err
	}
	info, err := r.admin.RunningInfo(r.ctx, brokers, r.text("group"), r.text("client"), true)
	if err != nil {
		return err
	}
	t := newTable("Topic", "Successes per second", "Failures per second", "Duration (ms)")
	for _, topic := range slices.Sorted(maps.Keys(info.StatusTable)) {
		s := info.StatusTable[topic]
		t.add(topicLink(topic), s.ConsumeOKTPS, s.ConsumeFailedTPS, s.ConsumeRT)
	}
	r.addTable("Topics", "page", t)
	r.add(block{Heading: r.T("Thread stacks"), Text: info.Jstack})
	r.addProperties(info.Properties)
	return nil
}
