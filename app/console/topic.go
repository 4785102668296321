package console

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

var permissions = map[int32]label{
	rocketmq.PermReadWrite: "Read and write", rocketmq.PermRead: "Read", rocketmq.PermWrite: "Write", 0: "Closed",
}

// readTopicParts returns a topic on those of some brokers that have it and answer.
func (r *request) readTopicParts(brokers []adminclient.Broker, topic string) (parts []topicinfo.Part) {
	for _, part := range gather(r, brokers, func(b adminclient.Broker) (*topicinfo.Part, error) {
		return topicinfo.ReadPart(r.ctx, r.admin, b, topicinfo.Query{Topic: topic, Settings: true})
	}) {
		if part != nil {
			parts = append(parts, *part)
		}
	}
	return parts
}

func showTopic(r *request) error {
	topic := r.text("topic")
	r.Title = topic
	brokers, err := r.topicBrokers()
	if err != nil {
		return err
	}
	r.Actions = []cell{
		action("Messages", href("/messages", "topic", topic)), action("Edit", href("/topic/edit", "topic", topic)),
		button("Delete", href("/topic/delete", "topic", topic)),
	}
	parts := r.readTopicParts(brokers, topic)
	var live []adminclient.Broker
	for _, p := range parts {
		live = append(live, p.Broker)
	}
	if len(parts) > 0 {
		complete := !r.incomplete
		r.addTopicFacts(parts, complete)
		r.addTopicPlot(parts, complete)
		r.addTopicGroups(brokers, live)
		r.addStaticLayout(live)
		r.addTopicQueues(parts)
	}
	r.add(block{Heading: r.T("Send a test message"), Form: postForm(href("/topic/send", "topic", topic), "Send",
		r.textField("Tag", "tag"), r.textField("Keys", "keys"),
		input("textarea", "Body", "body", r.raw("body")).required(),
	)})
	return nil
}

// addTopicFacts says what the topic is. A setting that differs between brokers shows each value.
func (r *request) addTopicFacts(parts []topicinfo.Part, complete bool) {
	setting := func(of func(p *topicinfo.Part) string) string {
		var values, each []string
		for i := range parts {
			values = append(values, of(&parts[i]))
			each = append(each, parts[i].Name+": "+values[i])
		}
		if len(slices.Compact(values)) == 1 {
			return values[0]
		}
		return strings.Join(each, "; ")
	}
	sum := topicinfo.Total(parts)
	first := parts[0].Config
	b := block{Facts: []fact{
		{"Type", setting(func(p *topicinfo.Part) string { return r.topicType(&p.Config.TopicConfig, p.Static) })},
		{"Queues", leastCell(complete, int64(*sum.Queues))}, {"Messages", leastCell(complete, *sum.Messages)},
		{"Retention", setting(r.topicRetention)},
		{"Permission", setting(func(p *topicinfo.Part) string {
			r.noteOverrides(p.Limits())
			return r.T(permissions[p.Permission()])
		})},
	}}
	if complete {
		b.Facts = slices.Insert(b.Facts, 3, fact{"Size", sizeCell(sum)}, fact{"Produced/s", *sum.PerSecond})
	}
	if first.Order {
		b.Facts = append(b.Facts, fact{"Order flag", cell{Label: "Yes"}})
	}
	if isLiteParent(&first.TopicConfig) {
		b.Facts = append(b.Facts, fact{"Lite topics", r.countLiteTopics(first.TopicName, parts, complete)})
	}
	if isCompacted(&first.TopicConfig) {
		b.Note = "A compacted topic has gaps in its offsets, so it holds fewer messages than they count."
	}
	b.Facts = append(b.Facts, fact{"Attributes", setting(func(p *topicinfo.Part) string {
		return describeAttributes(p.Config.Attributes)
	})})
	r.add(b)
}

func describeAttributes(attributes map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		pairs = append(pairs, key+"="+attributes[key])
	}
	if len(pairs) == 0 {
		return "–"
	}
	return strings.Join(pairs, ", ")
}

// topicRetention returns the retention in force, and notes the settings that are not.
func (r *request) topicRetention(p *topicinfo.Part) string {
	s, err := r.admin.SkimBroker(r.ctx, p.Addr)
	r.noteOverrides(planner.TopicOverrides(p.Config.TopicConfig, s.Config))
	if own := r.ownRetention(&p.Config.TopicConfig, s.Config); own != "" {
		return own
	}
	if err != nil { // The user may know the topic, but not the broker.
		return r.T("That of the log")
	}
	return r.T("%s, that of the log", r.retention(s))
}

func (r *request) addTopicGroups(brokers, live []adminclient.Broker) {
	topic := r.text("topic")
	all, err := r.allGroups() // A group's other topics can be on other brokers.
	if err != nil {
		all = brokers
	}
	names, err := r.admin.TopicGroups(r.ctx, live, topic)
	names = slices.DeleteFunc(names, rocketmq.IsSystemGroup)
	var groups []*lag.Group
	if len(names) > 0 {
		groups, err = status.ReadConsumers(r.ctx, r.admin, all, adminext.BacklogQuery{Groups: names})
	}
	r.warn(err)
	lag.SortWorstFirst(groups)
	listed := map[string]bool{}
	for _, g := range groups {
		listed[g.Group] = true
	}
	for _, name := range names {
		if !listed[name] {
			groups = append(groups, lag.Hidden(name))
		}
	}
	b := block{Heading: r.T("Consumers"), Table: r.groupTable("groups", groups)}
	b.Table.Empty = "No consumer group reads this topic."
	if slices.ContainsFunc(groups, func(g *lag.Group) bool { return len(g.Topics) > 1 }) {
		b.Note = "The figures of a consumer group cover all its topics."
	}
	r.add(b)
}

func (r *request) addTopicQueues(parts []topicinfo.Part) {
	t := newTable("Broker", "Queue", "First offset", "Next offset", "Last message")
	for _, p := range parts {
		for _, q := range adminclient.SortedQueues(p.Stats.OffsetTable) {
			o := p.Stats.OffsetTable[q]
			t.add(q.BrokerName, q.QueueID, o.MinOffset, o.MaxOffset, timeCell(o.LastUpdateTimestamp))
		}
	}
	r.addTable("Queues", "page", t)
}

// addStaticLayout shows where the logical queues of a static topic are.
func (r *request) addStaticLayout(brokers []adminclient.Broker) {
	layout, err := static.LayoutOn(r.ctx, r.admin, brokers, r.text("topic"))
	r.warn(err)
	if layout == nil {
		return
	}
	if problem := layout.Unfinished(); problem != "" {
		r.notify(caution, "A change of this static topic is unfinished. Repeat its command.", r.sentence(problem))
	}
	t := newTable("Logical queue", "Leading broker group", "Physical queues, oldest first")
	for id, items := range layout.Queues {
		var places []string
		for _, item := range items {
			places = append(places, fmt.Sprintf("%s/%d", item.BrokerName, item.QueueID))
		}
		t.add(fmt.Sprint(id), items.Leader(), strings.Join(places, " → "))
	}
	r.addTable("Logical queues", "logical", t)
}

func sendMessage(r *request) error {
	if err := showTopic(r); err != nil { // After a failure the form keeps its text.
		return err
	}
	queues, err := r.admin.WriteQueues(r.ctx, r.text("topic"))
	if err != nil {
		return err
	}
	properties := map[string]string{message.PropTags: r.text("tag"), message.PropKeys: r.text("keys")}
	maps.DeleteFunc(properties, func(_, value string) bool { return value == "" })
	text := strings.ReplaceAll(r.raw("body"), "\r\n", "\n") // Browsers submit line ends as CRLF.
	q := queues[r.server.clock.NowMs()%int64(len(queues))]
	result, err := r.admin.Send(r.ctx, q, adminclient.Outgoing{Body: []byte(text), Properties: properties})
	if err != nil {
		return err
	}
	if result.Status != "SEND_OK" {
		r.notify(caution, "The message is stored, but not as safely as the broker promises.", result.Status)
		return nil
	}
	if q.IsLogical() { // Its leader has stored the message.
		brokers, _ := r.admin.TopicBrokers(r.ctx, q.Topic) // The message is sent in any case.
		i := slices.IndexFunc(brokers, func(b adminclient.Broker) bool { return b.Addr == q.Addr })
		if i < 0 {
			return r.redirect(nil, href("/topic", "topic", q.Topic, "done", 1))
		}
		q.BrokerName = brokers[i].Name
	}
	_, position, err := message.ParseID(result.OffsetID)
	return r.redirect(err, messageURL(q.BrokerName, q.Topic, position))
}
