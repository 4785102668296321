package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// exported is a file of exportMetadata (ExportMetadataCommand).
type exported struct {
	// ExportTime is set where the numbers of queues are sums over the groups of a cluster.
	ExportTime int64                                   `json:"exportTime"`
	Topics     map[string]body.TopicConfig             `json:"topicConfigTable"`
	Static     map[string]body.TopicConfig             `json:"staticTopicTable"`
	Groups     map[string]body.SubscriptionGroupConfig `json:"subscriptionGroupTable"`
	Forbidden  map[string]map[string]int32             `json:"forbiddenTable"`
	// Only Castor's export of a cluster has these two tables, by topic.
	Placements map[string]map[string]body.TopicConfig `json:"placementTable"` // Then by broker name.
	OrderLists map[string]string                      `json:"orderListTable"`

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
	if err := fastjson.UnmarshalTrusted(data, &document); err != nil {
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
	e.shares = 1
	if e.ExportTime != 0 {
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
		c.GroupName = cmp.Or(c.GroupName, name)
		c.RetryQueueNums = e.share(c.RetryQueueNums)
		old, exists := have.SubscriptionGroupTable[c.GroupName]
		if exists {
			c.RetryQueueNums = old.RetryQueueNums
		}
		c.Attributes = adminclient.AttributeChanges(old.Attributes, c.Attributes)
		t.limitScope(adminclient.GroupScope(old, c))
		t.limitScope(adminclient.GroupScope(body.SubscriptionGroupConfig{}, c))
		groups = append(groups, c)
	}
	refused := refusals{}
	err = putSeparately(groups, refused, func(c body.SubscriptionGroupConfig) string { return c.GroupName },
		func(part []body.SubscriptionGroupConfig) error { return t.client.PutGroups(t.ctx, b.Addr, part) })
	if err == nil {
		t.warnOfGroups(b, have.SubscriptionGroupTable, groups...)
	}
	for group, topics := range e.Forbidden {
		for topic, bits := range topics {
			if err == nil && bits&rocketmq.PermRead != 0 {
				t.limitScope(adminclient.PerGroup)
				err = t.client.ForbidReading(t.ctx, b.Addr, group, topic)
			}
		}
	}
	return cmp.Or(err, refused.err("group"))
}

// refusals holds the brokers' reasons for the entries that they have refused, by name.
type refusals map[string]string

// putSeparately writes a list, of which a broker takes all or nothing, without the entries that it refuses.
func putSeparately[T any](list []T, refused refusals, name func(T) string, put func([]T) error) error {
	err := put(list)
	reply, ok := errors.AsType[*adminclient.ResponseError](err)
	if !ok || len(refused) == maxRefusals {
		return err
	}
	if reply.Code != code.InvalidParameter && reply.Code != code.SystemError {
		return err
	}
	if len(list) == 1 {
		refused[name(list[0])] = reply.Remark
		return nil
	}
	if err := putSeparately(list[:len(list)/2], refused, name, put); err != nil {
		return err
	}
	return putSeparately(list[len(list)/2:], refused, name, put)
}

// maxRefusals ends an import, because the cause is then likely to be the broker's.
const maxRefusals = 100

func (r refusals) err(what string) error {
	if len(r) == 0 {
		return nil
	}
	var items []string
	for _, name := range slices.Sorted(maps.Keys(r)) {
		items = append(items, fmt.Sprintf("%s %.300s: %s", what, name, r[name]))
	}
	return fmt.Errorf("everything was imported except %s", strings.Join(items, "; "))
}

// importTable writes a table of an export, which has so many entries, to the selected masters.
func (t *tool) importTable(what string, entries int, write func(adminclient.Broker) error) error {
	if entries == 0 {
		return fmt.Errorf("%s is neither a JSON array nor an export that contains a %s", t.opts.text("f"), what)
	}
	return t.changeMasters(func(b adminclient.Broker) error {
		return t.confirm(write(b), "submit batch of %s config to %s success, please check the result later.\n",
			what, b.Addr)
	})
}

// warnOfShares says that numbers of queues are divided.
func (t *tool) warnOfShares(e *exported) {
	if e.ExportTime != 0 {
		t.warnf("the export adds up the queues of its cluster's broker groups; each master gets 1/%d of them",
			e.shares)
	}
}
