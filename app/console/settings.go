package console

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/topicinfo"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxQueues            = 1 << 16
	messageTypeAttribute = "message.type"
)

// intentField says whether a form was opened for a new definition, or for one that existed. A
// script may leave it out, and then gets either.
const (
	intentField = "intent"
	creating    = "create"
	editing     = "edit"
)

// checkIntent refuses a form whose name is no longer as free, or as taken, as the form assumes.
func (r *request) checkIntent(nameField string, exists bool) error {
	switch intent := r.text(intentField); {
	case intent == creating && exists:
		return r.refuse(nameField, "This name is taken. Choose another, or edit %s on its own page.", r.text(nameField))
	case intent == editing && !exists && !r.incomplete:
		return r.errorf("%s has been deleted since this form was opened.", r.text(nameField))
	}
	return nil
}

// checkName refuses a name that no topic or consumer group can have.
func (r *request) checkName(field string, maxLength int, validate func(string) error) error {
	if validate(r.text(field)) != nil {
		return r.refuse(field, "A name has 1 to %d letters, digits, and the signs - _ | and %%.", maxLength)
	}
	return nil
}

// sentBrokerChoice is brokerChoice for a page that has not read the brokers.
func (r *request) sentBrokerChoice() field {
	brokers, _ := r.masters() // The page reports its own failure.
	return brokerChoice(brokers)
}

// brokerChoice returns the field that editor reads.
func brokerChoice(brokers []adminclient.Broker) field {
	return choice("Broker", "broker", "", option{"", "All"}).withValues(adminclient.Names(brokers)...)
}

func yesOrNo(text label, name string, value bool) field {
	return choice(text, name, value, option{"true", "Yes"}, option{"false", "No"})
}

func topicForm(c body.TopicConfig, intent string, name, broker field) *form {
	return postForm("/topic/edit", "Save", hidden(intentField, intent), name, broker,
		input("number", "Read queues", "read", c.ReadQueueNums).required(),
		input("number", "Write queues", "write", c.WriteQueueNums).required(),
		choice("Permission", "perm", c.Perm, option{"6", "Read and write"}, option{"4", "Read"}, option{"2", "Write"}),
		input("text", "Keep unread messages for these groups", "keepFor",
			strings.Join(schema.KeptFor(c.Attributes), ",")),
	)
}

func (r *request) newTopicForm() *form {
	defaults := body.TopicConfig{ReadQueueNums: 8, WriteQueueNums: 8, Perm: rocketmq.PermRead | rocketmq.PermWrite}
	f := topicForm(defaults, creating, r.textField("Name", "topic").required(), r.sentBrokerChoice())
	f.Fields = append(f.Fields, choice("Type", "type", "").withValues("NORMAL", "FIFO", "DELAY", "TRANSACTION"))
	return f
}

func (r *request) sentTopicForm() *form {
	if r.text(intentField) == editing {
		r.Title = r.T("Edit") + " · " + r.text("topic")
		return topicForm(body.TopicConfig{}, editing, hidden("topic", ""), hidden("broker", ""))
	}
	r.Title = r.T("New topic")
	return r.newTopicForm()
}

// editTopic shows the form for a new topic, or one form for each broker of an existing one.
func editTopic(r *request) error {
	topic := r.text("topic")
	if topic == "" {
		r.Title = r.T("New topic")
		_, err := r.masters()
		r.add(block{Form: r.newTopicForm()})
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
		f := topicForm(c.TopicConfig, editing, hidden("topic", topic), hidden("broker", b.Name))
		r.add(block{Heading: b.Name, Form: f})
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
	if err = cmp.Or(r.invalid, r.checkName("topic", schema.MaxTopicLen, schema.ValidateTopic), err); err != nil {
		return err
	}
	w := editor.ReadTopics(r.ctx, topic)
	groups, err := r.groupsToSave(w, topic)
	if err != nil {
		return err
	}
	for _, g := range groups {
		r.requestTopic(w, g, given)
	}
	plan := w.ReadAndPlan(r.ctx, r.admin, w.Wanted)
	change.Castor.Review(plan)
	const question = "Change the topic %s? Fewer read queues hide messages, and other write queues move sharding keys."
	if ok, err := r.approved(plan, w.HasTopic(topic), question, topic); !ok {
		return err
	}
	return r.redirect(editor.PutTopics(r.ctx, w, plan), href("/topics", "q", topic, "done", 1))
}

// groupsToSave returns the broker groups that the form of a topic changes. The form of a new one
// changes no group that has the topic. It can finish an interrupted creation, or add the topic to a
// named group.
func (r *request) groupsToSave(w *change.TopicRequests, topic string) ([]*planner.Group, error) {
	var chosen, lacking []*planner.Group
	for _, g := range w.Groups {
		if !r.isChosen(g.Broker) || g.Masterless() != nil {
			continue
		}
		chosen = append(chosen, g)
		c, _ := g.Topic(topic)
		r.terms.State(g.Name, adminclient.Fields(c))
		if adminclient.IsPlaceholder(c) {
			lacking = append(lacking, g)
		} else if kind := r.text("type"); kind != "" && kind != topicinfo.Type(&c) && r.text(intentField) == "" {
			return nil, r.refuse("type", "The topic %s exists with the type %s.", topic, topicinfo.Type(&c))
		}
	}
	exists := len(lacking) < len(chosen)
	unfinished := slices.DeleteFunc(w.Unopened(topic), func(g *planner.Group) bool {
		return !slices.Contains(lacking, g)
	})
	if exists && len(unfinished) > 0 && r.text(intentField) == creating {
		return unfinished, nil
	}
	return chosen, r.checkIntent("topic", exists)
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
	r.terms.State(adminclient.Names(brokers))
	if !r.confirmed("Delete", question, topic) {
		r.showWaiting(brokers, topic)
		return nil
	}
	roster, err := r.admin.Roster(r.ctx, adminclient.Clusters(brokers)...)
	if err != nil {
		return err
	}
	r.notePending(roster)
	editor := &change.Editor{Client: r.admin, Policy: change.Castor, Roster: roster}
	return r.redirect(editor.DeleteTopic(r.ctx, topic), "/topics?done=1")
}

func groupForm(c body.SubscriptionGroupConfig, intent string, name, broker field) *form {
	return postForm("/group/edit", "Save", hidden(intentField, intent), name, broker,
		input("number", "Retries", "retries", c.RetryMaxTimes).required(),
		yesOrNo("Enabled", "enabled", c.ConsumeEnable), yesOrNo("Ordered", "ordered", c.ConsumeMessageOrderly))
}

func (r *request) newGroupForm() *form {
	var c body.SubscriptionGroupConfig
	c.SetDefaults()
	return groupForm(c, creating, r.textField("Name", "group").required(), r.sentBrokerChoice())
}

func (r *request) sentGroupForm() *form {
	if r.text(intentField) == editing {
		r.Title = r.T("Edit") + " · " + r.text("group")
		return groupForm(body.SubscriptionGroupConfig{}, editing, hidden("group", ""), hidden("broker", ""))
	}
	r.Title = r.T("New consumer group")
	return r.newGroupForm()
}

// groupConfig returns a group's settings, or the defaults with an empty name.
func (r *request) groupConfig(b adminclient.Broker) (body.SubscriptionGroupConfig, error) {
	table, err := r.admin.OneGroup(r.ctx, b.Addr, r.text("group"))
	if err != nil {
		return body.SubscriptionGroupConfig{}, err
	}
	c, ok := table[r.text("group")]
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
		r.add(block{Form: r.newGroupForm()})
		return err
	}
	for b, c := range gather(r, brokers, r.groupConfig) {
		if c.GroupName != "" {
			r.Title = r.T("Edit") + " · " + group
			f := groupForm(c, editing, hidden("group", group), hidden("broker", b.Name))
			r.add(block{Heading: b.Name, Form: f})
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
	if r.text(intentField) == creating { // Some of Apache's brokers have groups with longer names.
		r.invalid = cmp.Or(r.checkName("group", schema.MaxGroupLen, schema.ValidateGroup), r.invalid)
	}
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
			r.terms.State(b.Name, adminclient.Fields(c))
			wanted.PutGroup(present.Add(b, map[string]body.SubscriptionGroupConfig{c.GroupName: c}), edit(c))
		}
	}
	if err := r.checkIntent("group", exists); err != nil {
		return err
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
		r.warnOf("Members are online, and may create the consumer group again.")
	}
	const question = "Delete the consumer group %s, its offsets, its retries and its dead letters?"
	if !r.confirmed("Delete", question, group) {
		return nil
	}
	return r.redirect(r.edit(func(e *change.Editor) error {
		exists := func(other string) bool { return r.admin.MayHaveGroup(r.ctx, e.Masters(), other) }
		_, err := e.DeleteGroup(r.ctx, change.GroupDeletion{Name: group, Exists: exists})
		return err
	}), "/groups?done=1")
}
