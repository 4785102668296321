package console

import (
	"cmp"
	"math"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxQueues            = 1 << 16
	messageTypeAttribute = "message.type"
)

// brokerChoice returns the field that changeMasters reads.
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
	for b, c := range askEachAbout(r, brokers, r.admin.TopicConfig, topic) {
		r.add(block{Heading: b.Name, Form: topicForm(c.TopicConfig, hidden("topic", topic), hidden("broker", b.Name))})
	}
	return err
}

func saveTopic(r *request) error {
	topic := r.text("topic")
	read := r.number("read", 1, maxQueues)
	write := r.number("write", 1, maxQueues)
	perm := r.number("perm", 0, 7)
	existing, err := r.admin.TopicBrokers(r.ctx, topic)
	if err = cmp.Or(r.invalid, ignoring(err, code.TopicNotExist)); err != nil {
		return err
	}
	const question = "Change the topic %s? Fewer read queues hide messages, and other write queues move sharding keys."
	if len(existing) > 0 && !r.confirmed("Save", question, topic) {
		return nil
	}
	var placements *adminclient.Placements // Nil for a change of one broker group.
	save := func(b adminclient.Broker) error {
		c := body.TopicConfig{TopicName: topic}
		if adminclient.IndexOf(existing, b.Name) >= 0 {
			old, err := r.admin.TopicConfig(r.ctx, b.Addr, topic)
			if err != nil {
				return err
			}
			c = old.TopicConfig
			c.Attributes = nil // An update lists only changes.
		} else if kind := r.text("type"); kind != "" {
			c.Attributes = map[string]string{"+" + messageTypeAttribute: kind}
		}
		c.ReadQueueNums = int32(read)
		c.WriteQueueNums = int32(write)
		c.Perm = int32(perm)
		if placements != nil {
			if staysOff, err := placements.Prepare(b.Name, &c); staysOff != "" || err != nil {
				return err
			}
		}
		return r.admin.PutTopic(r.ctx, b.Addr, &c)
	}
	return r.redirect(r.changeGroups(func(roster *adminclient.Roster) error {
		placements = r.admin.Placements(r.ctx, roster, topic)
		return roster.Change(adminclient.PerGroup, save)
	}, save), href("/topics", "q", topic, "done", 1))
}

func deleteTopic(r *request) error {
	topic := r.text("topic")
	brokers, err := r.topicBrokers()
	const question = "Delete the topic %s and all its messages? The history can restore them until they expire."
	if err != nil || !r.confirmed("Delete", question, topic) {
		return err
	}
	roster, err := r.admin.Roster(r.ctx, adminclient.Clusters(brokers)...)
	if err != nil {
		return err
	}
	r.pending = len(roster.Missing) > 0
	return r.redirect(r.admin.DeleteTopicOn(r.ctx, roster, topic), "/topics?done=1")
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
	return err
}

func saveGroup(r *request) error {
	group := r.text("group")
	retries := r.number("retries", 0, math.MaxInt32)
	brokers, err := r.masters()
	if err = cmp.Or(r.invalid, err); err != nil {
		return err
	}
	for _, c := range gather(r, brokers, r.groupConfig) {
		if c.GroupName != "" && !r.confirmed("Save", "Change the existing consumer group %s?", group) {
			return nil
		}
	}
	scope := adminclient.Shared
	save := func(b adminclient.Broker) error {
		old, err := r.groupConfig(b)
		if err != nil {
			return err
		}
		c := old
		c.GroupName = group
		c.RetryMaxTimes = int32(retries)
		c.Attributes = nil // An update lists only changes.
		c.ConsumeEnable = r.text("enabled") != "false"
		c.ConsumeMessageOrderly = r.text("ordered") == "true"
		if !c.ConsumeEnable || adminclient.GroupScope(old, c) == adminclient.PerGroup {
			scope = adminclient.PerGroup
		}
		return r.admin.PutGroup(r.ctx, b.Addr, &c)
	}
	return r.redirect(r.changeGroups(func(roster *adminclient.Roster) error {
		outcome := roster.Send(save)
		return roster.Judge(scope, outcome)
	}, save), href("/groups", "q", group, "done", 1))
}

func deleteGroup(r *request) error {
	group := r.text("group")
	if _, err := r.readGroup(); err != nil {
		return err
	}
	const question = "Delete the consumer group %s, its offsets and its retries? Its dead letters remain."
	if !r.confirmed("Delete", question, group) {
		return nil
	}
	scope := adminclient.GroupScope(body.SubscriptionGroupConfig{GroupName: group}, body.SubscriptionGroupConfig{})
	return r.redirect(r.changeMasters(scope, func(b adminclient.Broker) error {
		if r.text("broker") == "" {
			return r.admin.DeleteGroupInCluster(r.ctx, b.Addr, group, true)
		}
		return r.admin.DeleteGroup(r.ctx, b.Addr, group, true)
	}), "/groups?done=1")
}
