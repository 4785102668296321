package mqadmin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

func groupCommands() []command {
	group := required("g", "groupName", kindName, "consumer group")
	return []command{{
		name: "updateSubGroup", brief: "Creates or updates a consumer group.",
		example: "-c DefaultCluster -g billing -r 5",
		run:     updateSubGroup, anyOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, group,
			opt("s", "consumeEnable", kindBool, "allow consuming (default true)"),
			opt("m", "consumeFromMinEnable", kindBool, "allow starting at the oldest message (default false)"),
			opt("d", "consumeBroadcastEnable", kindBool, "allow broadcasting (default false)"),
			opt("o", "consumeMessageOrderly", kindBool, "consume in order (default false)"),
			opt("q", "retryQueueNums", kindInt32, "queues of the retry topic"),
			opt("r", "retryMaxTimes", kindInt32, "retries before a message becomes a dead letter"),
			opt("p", "groupRetryPolicy", kindText, "delays between retries, as JSON of type EXPONENTIAL or CUSTOMIZED"),
			opt("i", "brokerId", kindInt64, "broker id to consume from"),
			opt("w", "whichBrokerWhenConsumeSlowly", kindInt64, "broker id to consume from when far behind"),
			opt("a", "notifyConsumerIdsChanged", kindBool, "notify members of membership changes (default true)"),
			opt("", "attributes", kindText, attributesHelp), keepOption,
		},
	}, {
		name: "updateSubGroupList", brief: "Creates or updates the consumer groups listed in a file.",
		example: "-c DefaultCluster -f groups.json",
		run:     updateSubGroupList, oneOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, required("f", "filename", kindName, "JSON array of groups, or an export"),
		},
	}, {
		name: "getConsumerConfig", brief: "Shows the configuration of a consumer group on every master.",
		example: "-g billing",
		run:     listing(getConsumerConfig), options: []option{group},
	}, {
		name: "deleteSubGroup", brief: "Deletes a consumer group and, with -c, its retry and dead-letter topics.",
		example: "-c DefaultCluster -g billing -r true",
		loss:    deleteSubGroupLoss,
		run:     deleteSubGroup, anyOf: brokerOrCluster,
		options: []option{brokerOption, mastersOption, group, opt("r", "removeOffset", kindBool, "delete its offsets")},
	}}
}

// applyGroupOptions sets those of a group's settings that need no parsing.
func applyGroupOptions(v values, c *body.SubscriptionGroupConfig) {
	c.ConsumeEnable = v.bool("s", c.ConsumeEnable)
	c.ConsumeFromMinEnable = v.bool("m", c.ConsumeFromMinEnable)
	c.ConsumeBroadcastEnable = v.bool("d", c.ConsumeBroadcastEnable)
	c.ConsumeMessageOrderly = v.bool("o", c.ConsumeMessageOrderly)
	c.RetryQueueNums = v.int32("q", c.RetryQueueNums)
	c.RetryMaxTimes = v.int32("r", c.RetryMaxTimes)
	c.BrokerID = v.int64("i", c.BrokerID)
	c.WhichBrokerWhenConsumeSlowly = v.int64("w", c.WhichBrokerWhenConsumeSlowly)
	c.NotifyConsumerIdsChangedEnable = v.bool("a", c.NotifyConsumerIdsChangedEnable)
}

// groupSettings omits -m, which no broker reads.
func groupSettings(c *body.SubscriptionGroupConfig) []setting {
	return []setting{
		{"s", c.ConsumeEnable}, {"d", c.ConsumeBroadcastEnable}, {"o", c.ConsumeMessageOrderly},
		{"q", c.RetryQueueNums}, {"r", c.RetryMaxTimes}, {"p", policyText(&c.GroupRetryPolicy)}, {"i", c.BrokerID},
		{"w", c.WhichBrokerWhenConsumeSlowly}, {"a", c.NotifyConsumerIdsChangedEnable},
	}
}

func updateSubGroup(t *tool) error {
	var fresh body.SubscriptionGroupConfig // It has the defaults of Apache's tool.
	fresh.SetDefaults()
	fresh.GroupName = t.opts.text("g")
	fresh.ConsumeFromMinEnable = false
	fresh.ConsumeBroadcastEnable = false
	if t.opts.has("p") {
		var written writtenPolicy
		text := []byte(t.opts.text("p"))
		err := cmp.Or(t.decodeFile("option -p", text, &fresh.GroupRetryPolicy), fastjson.UnmarshalExact(text, &written))
		if err = cmp.Or(err, checkPolicy(fresh.GroupName, written)); err != nil {
			return err
		}
	}
	attributes, err := parseAttributes(t.opts.text("attributes"))
	if err != nil {
		return err
	}
	request := change.GroupRequest{Name: fresh.GroupName, Scope: adminclient.Shared}
	if t.opts.has("s") || t.opts.has("i") || t.opts.has("w") { // A missing broker group may have other values.
		request.Scope = adminclient.PerGroup
	}
	c := fresh
	keep := t.opts.has(keepOption.key())
	request.For = func(old body.SubscriptionGroupConfig, unread error) (*body.SubscriptionGroupConfig, error) {
		if keep && old.GroupName == "" {
			return nil, unread
		}
		if keep {
			c = old
		}
		c.Attributes = attributes
		if t.opts.has("p") {
			c.GroupRetryPolicy = fresh.GroupRetryPolicy
		}
		applyGroupOptions(t.opts, &c)
		return &c, nil
	}
	anywhere := false
	request.Sent = func(b adminclient.Broker, had change.GroupTable, sent *body.SubscriptionGroupConfig) {
		anywhere = true
		if old, existed := had[sent.GroupName]; existed {
			t.warnOfUnasked(b.Addr, groupSettings(&old), groupSettings(sent))
		}
		t.warnOfGroups(b, had, *sent)
		t.printf("create subscription group to %s success.\n", b.Addr)
	}
	if err = t.editor().PutGroup(t.ctx, request); err == nil && !anywhere {
		err = nothingToKeep(fmt.Sprintf("consumer group %q", c.GroupName))
	}
	return t.confirm(err, "%s\n", groupText(&c))
}

func updateSubGroupList(t *tool) error {
	e, data, err := t.readExport()
	if err != nil {
		return err
	}
	if e != nil {
		var written struct {
			Groups map[string]writtenGroup `json:"subscriptionGroupTable"`
		}
		err = fastjson.UnmarshalTrusted(data, &written)
		for _, name := range slices.Sorted(maps.Keys(written.Groups)) {
			err = cmp.Or(err, checkPolicy(name, written.Groups[name].Policy))
		}
		if err != nil {
			return err
		}
		t.warnOfShares(e)
		return t.importTable("group", len(e.Groups), func(b adminclient.Broker) error { return t.importGroups(e, b) })
	}
	groups, written, err := decodeList[body.SubscriptionGroupConfig, writtenGroup](t, t.opts.text("f"), data)
	for i, w := range written {
		err = cmp.Or(err, checkEntry(t.opts.text("f"), i, groups[i].GroupName),
			checkPolicy(groups[i].GroupName, w.Policy))
	}
	if err != nil {
		return err
	}
	return t.changeMasters(func(b adminclient.Broker) error {
		t.limitScopeOfGroups(b, groups)
		err := t.client.PutGroups(t.ctx, b.Addr, groups)
		if err == nil {
			t.warnOfGroups(b, nil, groups...)
		}
		return t.confirm(err, "submit batch of group config to %s success, please check the result later.\n", b.Addr)
	})
}

// limitScopeOfGroups compares a list of consumer groups with the defaults, and with those of a master.
func (t *tool) limitScopeOfGroups(b adminclient.Broker, groups []body.SubscriptionGroupConfig) {
	if t.change == nil || len(t.change.Missing) == 0 {
		return
	}
	have, err := t.client.Groups(t.ctx, b.Addr)
	if err != nil {
		t.limitScope(adminclient.PerGroup)
		return
	}
	for _, c := range groups {
		t.limitScope(adminclient.GroupScope(have.SubscriptionGroupTable[c.GroupName], c))
		t.limitScope(adminclient.GroupScope(body.SubscriptionGroupConfig{}, c))
	}
}

func getConsumerConfig(t *tool) error {
	group := t.opts.text("g")
	found := false
	err := t.forEachMaster(func(b adminclient.Broker) error {
		all, err := t.client.Groups(t.ctx, b.Addr)
		if err != nil {
			return err
		}
		c, ok := all.SubscriptionGroupTable[group]
		if !ok {
			return nil
		}
		found = true
		t.collect(cli.Members(c, cli.Object{"clusterName": b.Cluster, "brokerName": b.Name}))
		rule := strings.Repeat("=", 29)
		t.printf("%s%s:%s%s\n", rule, b.Cluster, b.Name, rule)
		for _, f := range groupFields(&c) {
			if f.name == "subscriptionDataSet" && f.value == "null" {
				f.value = ""
			}
			t.printf("%-40s=  %v\n", f.name, f.value)
		}
		return nil
	})
	if err == nil && !found {
		t.warnf("no broker has a consumer group %q", group)
	}
	return err
}

func deleteSubGroup(t *tool) error {
	group := t.opts.text("g")
	editor := t.editor()
	known := map[string]bool{}
	var told []string
	for _, b := range editor.Masters() {
		if all, err := t.client.Groups(t.ctx, b.Addr); err == nil {
			told = append(told, b.Addr)
			for name := range all.SubscriptionGroupTable {
				known[name] = true
			}
		}
	}
	editor.Done = func(b adminclient.Broker) {
		inCluster := ""
		if b.Cluster != "" {
			inCluster = " in cluster [" + b.Cluster + "]"
		}
		t.printf("delete subscription group [%s] from broker [%s]%s success.\n", group, b.Addr, inCluster)
	}
	retryOwner, err := editor.DeleteGroup(t.ctx, change.GroupDeletion{
		Name: group, KeepsOffsets: !t.opts.bool("r", false), Exists: func(other string) bool { return known[other] },
	})
	if !known[group] && len(told) > 0 {
		t.warnf("there is no consumer group %q on %s", group, strings.Join(told, ", "))
	}
	if retryOwner != "" {
		t.warnf("%s%s stays, because it also holds retries of the consumer group %s",
			message.RetryPrefix, group, retryOwner)
	}
	return err
}
