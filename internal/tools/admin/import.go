package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/textfile"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// exported is a file of exportMetadata (ExportMetadataCommand).
type exported struct {
	// ExportTime is set where the numbers of queues are sums over the groups of a cluster.
	ExportTime int64                                   `json:"exportTime"`
	Topics     map[string]body.TopicConfig             `json:"topicConfigTable"`
	Static     map[string]body.TopicConfig             `json:"staticTopicTable"`
	Groups     map[string]body.SubscriptionGroupConfig `json:"subscriptionGroupTable"`
	Forbidden  map[string]map[string]int32             `json:"forbiddenTable"`

	shares int32 // The number of masters among which the numbers of queues are divided.
}

// readExport reads the file of -f once, since it may be a pipe. It returns an export if the file holds a
// JSON object, and the text in any case.
func (t *tool) readExport() (*exported, []byte, error) {
	data, err := textfile.Read(t.opts.text("f"))
	if err != nil {
		return nil, nil, err
	}
	var document any
	if err := fastjson.Unmarshal(data, &document); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", t.opts.text("f"), err)
	}
	if _, isObject := document.(map[string]any); !isObject {
		return nil, data, nil
	}
	e := &exported{}
	if err := t.decodeFile(t.opts.text("f"), data, e); err != nil {
		return nil, nil, err
	}
	brokers, err := t.selectedBrokers()
	names := adminclient.Names(adminclient.WithoutStandbys(brokers))
	if e.shares = 1; e.ExportTime != 0 {
		e.shares = int32(max(len(names), 1))
	}
	return e, data, err
}

// share returns one master's part of a number of queues, rounded up.
func (e *exported) share(queues int32) int32 {
	if queues <= 0 {
		return queues
	}
	return (queues-1)/e.shares + 1
}

// importTopics writes the topics of an export to a master. An existing topic keeps its numbers of
// queues, since fewer would strand messages and any other number would move keys.
func (t *tool) importTopics(e *exported, b adminclient.Broker) error {
	have, err := t.client.UserTopics(t.ctx, b.Addr, true)
	if err != nil {
		return err
	}
	var topics []body.TopicConfig
	var kept []string
	for _, name := range slices.Sorted(maps.Keys(e.Topics)) {
		c := e.Topics[name]
		c.TopicName = cmp.Or(c.TopicName, name)
		c.ReadQueueNums, c.WriteQueueNums = e.share(c.ReadQueueNums), e.share(c.WriteQueueNums)
		old, exists := have.TopicConfigTable[c.TopicName]
		if exists && (old.ReadQueueNums != c.ReadQueueNums || old.WriteQueueNums != c.WriteQueueNums) {
			c.ReadQueueNums, c.WriteQueueNums, kept = old.ReadQueueNums, old.WriteQueueNums, append(kept, name)
		}
		c.Attributes = adminclient.AttributeChanges(old.Attributes, c.Attributes)
		topics = append(topics, c)
	}
	if len(kept) > 0 {
		t.warnf("%d topics keep their numbers of queues on %s, the first being %q", len(kept), b.Addr, kept[0])
	}
	return t.putTopics(b, topics)
}

// importGroups writes the consumer groups and read bans of an export to a master. An existing group
// keeps its number of retry queues.
func (t *tool) importGroups(e *exported, b adminclient.Broker) error {
	have, err := t.client.Groups(t.ctx, b.Addr)
	if err != nil {
		return err
	}
	var groups []body.SubscriptionGroupConfig
	for _, name := range slices.Sorted(maps.Keys(e.Groups)) {
		c := e.Groups[name]
		c.GroupName, c.RetryQueueNums = cmp.Or(c.GroupName, name), e.share(c.RetryQueueNums)
		old, exists := have.SubscriptionGroupTable[c.GroupName]
		if exists {
			c.RetryQueueNums = old.RetryQueueNums
		}
		c.Attributes = adminclient.AttributeChanges(old.Attributes, c.Attributes)
		t.limitScope(adminclient.GroupScope(old, c))
		t.limitScope(adminclient.GroupScope(body.SubscriptionGroupConfig{}, c))
		groups = append(groups, c)
	}
	err = t.client.PutGroups(t.ctx, b.Addr, groups)
	for group, topics := range e.Forbidden {
		for topic, bits := range topics {
			if err == nil && bits&rocketmq.PermRead != 0 {
				t.limitScope(adminclient.PerGroup)
				err = t.client.ForbidReading(t.ctx, b.Addr, group, topic)
			}
		}
	}
	return err
}

// importTable writes a table of an export, which has so many entries, to the selected masters.
func (t *tool) importTable(
	e *exported, what string, entries int, write func(*exported, adminclient.Broker) error,
) error {
	if entries == 0 {
		return fmt.Errorf("%s is no array, and no export with a %s", t.opts.text("f"), what)
	}
	if e.ExportTime != 0 {
		t.warnf("the export adds up the queues of its cluster's groups; each master gets 1/%d of them", e.shares)
	}
	return t.changeMasters(func(b adminclient.Broker) error {
		return t.confirm(write(e, b), "submit batch of %s config to %s success, please check the result later.\n",
			what, b.Addr)
	})
}
