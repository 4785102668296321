package console

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxQueues            = 1 << 16
	messageTypeAttribute = "message.type"
)

// brokerChoice returns the field that editor reads.
func brokerChoice(brokers []adminclient.Broker) field {
	return choice("Broker", "broker", "", option{"", "All"}).withValues(adminclient.Names(brokers)...)
}

func yesOrNo(text label, name string, value bool) field {
	return choice(text, name, value, option{"true", "Yes"}, option{"false", "No"})
}

func topicForm(c body.TopicConfig, name, broker field) *form {
	return postForm("/topic/edit", "Save", name, broker,
		input("number", "Read queues", "read", c.ReadQueueNums).required(),
		input("number", "Write queues", "write", c.WriteQueueNums).required(),
		choice("Permission", "perm", c.Perm, option{"6", "Read and write"}, option{"4", "Read"}, option{"2", "Write"}),
		input("text", "Keep unread messages for these groups", "keepFor",
			strings.Join(schema.KeptFor(c.Attributes), ",")),
	)
}

// editTopic shows the form for a new topic, or one form for each broker of an existing one.
func editTopic(r *request) error {
	topic := r.text("topic")
	if topic == "" {
		r.Title = r.T("New topic")
		brokers, err := r.masters()
		defaults := body.TopicConfig{ReadQueueNums: 8, WriteQueueNums: 8}
		defaults.Perm = rocketmq.PermRead | rocketmq.PermWrite
		f := topicForm(defaults, r.textField("Name", "topic").required(), brokerChoice(brokers))
		f.Fields = append(f.Fields, choice("Type", "type", "").withValues("NORMAL", "FIFO", "DELAY", "TRANSACTION"))
		r.add(block{Form: f})
		return err
	}
	r.Title = topic
	brokers, err := r.topicBrokers()
	if err == nil {
		r.Title = r.T("Edit") + " · " + topic
	}
	if brokers = r.admin.WithoutNeighbors(brokers); err == nil && len(brokers) == 0 {
		return r.admin.CheckOwnTopic(r.ctx, topic)
	}
	for b, c := range askEachAbout(r, brokers, r.admin.TopicConfig, topic) {
		r.add(block{Heading: b.Name, Form: topicForm(c.TopicConfig, hidden("topic", topic), hidden("broker", b.Name))})
	}
	return err
}

func saveTopic(r *request) error {
	topic := r.text("topic")
	given := body.TopicConfig{
		TopicName: topic, ReadQueueNums: int32(r.number("read", 1, maxQueues)),
		WriteQueueNums: int32(r.number("write", 1, maxQueues)), Perm: int32(r.number("perm", 0, 7)),
	}
	editor, err := r.editor()
	if err = cmp.Or(r.invalid, err); err != nil {
		return err
	}
	w := editor.ReadTopics(r.ctx, topic)
	for _, g := range w.Groups {
		if r.isChosen(g.Broker) && g.Masterless() == nil {
			r.requestTopic(w, g, given)
		}
	}
	plan := w.ReadAndPlan(r.ctx, r.admin, w.Wanted)
	change.Castor.Review(plan)
	const question = "Change the topic %s? Fewer read queues hide messages, and other write queues move sharding keys."
	if ok, err := r.approved(plan, w.HasTopic(topic), question, topic); !ok {
		return err
	}
	return r.redirect(editor.PutTopics(r.ctx, w, plan), href("/topics", "q", topic, "done", 1))
}

// isChosen reports whether a form concerns a broker group.
func (r *request) isChosen(b adminclient.Broker) bool {
	return cmp.Or(r.text("broker"), b.Name) == b.Name
}

// requestTopic adds the request that gives a broker group the values of the form.
func (r *request) requestTopic(w *change.TopicRequests, g *planner.Group, given body.TopicConfig) {
	if unread := g.Unread[adminclient.KindTopic]; unread != nil { // A user may be allowed only to create topics.
		routed, err := r.admin.TopicBrokers(r.ctx, given.TopicName)
		if ignoring(err, code.TopicNotExist) != nil || adminclient.IndexOf(routed, g.Name) >= 0 {
			w.Fail(g, unread)
			return
		}
	}
	c, exists := g.Topic(given.TopicName)
	c.TopicName = given.TopicName
	c.ReadQueueNums = given.ReadQueueNums
	c.WriteQueueNums = given.WriteQueueNums
	c.Perm = given.Perm
	named := strings.Join(schema.KeptFor(c.Attributes), ",")
	c.Attributes = map[string]string{} // An update lists only changes.
	if kind := r.text("type"); kind != "" && !exists {
		c.Attributes["+"+messageTypeAttribute] = kind
	}
	// Only the form of one broker group has shown the present names, so no other removes them.
	if names := r.text("keepFor"); names != "" && names != named {
		c.Attributes["+"+schema.KeepFor] = new(schema.TopicAttributes[schema.KeepFor]).Stored(names)
	} else if names != named && r.http.Form.Has("keepFor") && r.text("broker") != "" {
		c.Attributes["-"+schema.KeepFor] = ""
	}
	w.Add(g, c)
}

func deleteTopic(r *request) error {
	topic := r.text("topic")
	brokers, err := r.topicBrokers()
	if err = cmp.Or(err, r.admin.CheckOwnTopic(r.ctx, topic)); err != nil {
		return err
	}
	question := label("Delete the topic %s and all its messages? They may be lost for good.")
	if r.admin.CanRestore(r.ctx, brokers, topic) {
		question = "Delete the topic %s and all its messages? The history can restore them until they expire."
	}
	if !r.confirmed("Delete", question, topic) {
		r.showWaiting(brokers, topic)
		return nil
	}
	roster, err := r.admin.Roster(r.ctx, adminclient.Clusters(brokers)...)
	if err != nil {
		return err
	}
	r.pending = len(roster.Missing) > 0
	editor := &change.Editor{Client: r.admin, Policy: change.Castor, Roster: roster}
	return r.redirect(editor.DeleteTopic(r.ctx, topic), "/topics?done=1")
}

func groupForm(c body.SubscriptionGroupConfig, name, broker field) *form {
	return postForm("/group/edit", "Save", name, broker,
		input("number", "Retries", "retries", c.RetryMaxTimes).required(),
		yesOrNo("Enabled", "enabled", c.ConsumeEnable), yesOrNo("Ordered", "ordered", c.ConsumeMessageOrderly))
}

// groupConfig returns a group's settings, or the defaults with an empty name.
func (r *request) groupConfig(b adminclient.Broker) (body.SubscriptionGroupConfig, error) {
	all, err := r.admin.Groups(r.ctx, b.Addr)
	if err != nil {
		return body.SubscriptionGroupConfig{}, err
	}
	c, ok := all.SubscriptionGroupTable[r.text("group")]
	if !ok {
		c.SetDefaults()
	}
	return c, nil
}

func editGroup(r *request) error {
	group := r.text("group")
	r.Title = group
	brokers, err := r.masters()
	if group == "" {
		r.Title = r.T("New consumer group")
		var c body.SubscriptionGroupConfig
		c.SetDefaults()
		r.add(block{Form: groupForm(c, r.textField("Name", "group").required(), brokerChoice(brokers))})
		return err
	}
	for b, c := range gather(r, brokers, r.groupConfig) {
		if c.GroupName != "" {
			r.Title = r.T("Edit") + " · " + group
			r.add(block{Heading: b.Name, Form: groupForm(c, hidden("group", group), hidden("broker", b.Name))})
		}
	}
	if err == nil && len(r.Blocks) == 0 {
		return r.missingGroup(group, !r.incomplete)
	}
	r.noteOverrides(r.presentGroup(brokers, group).OverridesOfGroup(group))
	return err
}

func saveGroup(r *request) error {
	group := r.text("group")
	retries := r.number("retries", 0, math.MaxInt32)
	brokers, err := r.masters()
	if err = cmp.Or(r.invalid, err); err != nil {
		return err
	}
	edit := func(c body.SubscriptionGroupConfig) body.SubscriptionGroupConfig {
		c.GroupName = group
		c.RetryMaxTimes = int32(retries)
		c.Attributes = nil // An update lists only changes.
		c.ConsumeEnable = r.text("enabled") != "false"
		c.ConsumeMessageOrderly = r.text("ordered") == "true"
		return c
	}
	var present planner.Cluster
	var wanted planner.Change
	exists := false
	for b, c := range gather(r, brokers, r.groupConfig) {
		exists = exists || c.GroupName != ""
		if r.isChosen(b) {
			wanted.PutGroup(present.Add(b, map[string]body.SubscriptionGroupConfig{c.GroupName: c}), edit(c))
		}
	}
	present.ReadMembers(r.ctx, r.admin, group)
	plan := present.Plan(wanted)
	change.Castor.Review(plan, change.OfGroup)
	if ok, err := r.approved(plan, exists, "Change the existing consumer group %s?", group); !ok {
		return err
	}
	request := change.GroupRequest{Name: group, Scope: adminclient.Shared}
	if r.text("enabled") == "false" {
		request.Scope = adminclient.PerGroup
	}
	request.For = func(old body.SubscriptionGroupConfig, unread error) (*body.SubscriptionGroupConfig, error) {
		if old.GroupName == "" {
			old.SetDefaults()
		}
		return new(edit(old)), unread
	}
	err = r.edit(func(e *change.Editor) error { return e.PutGroup(r.ctx, request) })
	return r.redirect(err, href("/groups", "q", group, "done", 1))
}

func deleteGroup(r *request) error {
	group := r.text("group")
	g, err := r.readGroup()
	if err != nil {
		return err
	}
	if len(r.admin.WithoutNeighbors(g.Brokers)) == 0 {
		return r.errorf("There is no consumer group %s.", group)
	}
	if g.Clients > 0 {
		r.notify(caution, "Members are online, and may create the consumer group again.", "")
	}
	const question = "Delete the consumer group %s, its offsets, its retries and its dead letters?"
	if !r.confirmed("Delete", question, group) {
		return nil
	}
	return r.redirect(r.edit(func(e *change.Editor) error {
		exists := func(other string) bool { return r.mayHaveGroup(e.Masters(), other) }
		_, err := e.DeleteGroup(r.ctx, change.GroupDeletion{Name: group, Exists: exists})
		return err
	}), "/groups?done=1")
}

// mayHaveGroup reports whether one of some brokers has a consumer group, or cannot say.
func (r *request) mayHaveGroup(brokers []adminclient.Broker, name string) bool {
	return slices.ContainsFunc(brokers, func(b adminclient.Broker) bool {
		all, err := r.admin.Groups(r.ctx, b.Addr)
		return err != nil || all.SubscriptionGroupTable[name].GroupName != ""
	})
}
