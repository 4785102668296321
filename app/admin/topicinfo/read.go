// Package topicinfo reads topics from their broker groups and sums them up, for the command line and
// the console.
package topicinfo

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Part is a topic on one broker group. What is unknown is nil.
type Part struct {
	adminclient.Broker
	Config *body.TopicConfigAndQueueMapping
	// Usage is nil on Apache's brokers and on earlier releases.
	Usage *usage.Topic
	// Settings are those of the broker. Read has them only with Query.Settings.
	Settings adminext.StatusTable
	// Stats has the offsets of the queues. Read has them only with Query.Offsets.
	Stats *body.TopicStatsTable
}

// Permission returns what clients may do with the part, which must have its Config. brokerPermission limits that, so
// without Settings it is only the topic's own permission.
func (p *Part) Permission() int32 {
	permission := p.Config.Perm & rocketmq.PermReadWrite
	if limit, err := strconv.ParseInt(p.Settings["brokerPermission"], 10, 32); err == nil {
		permission &= int32(limit)
	}
	return permission
}

// Limits explains a Permission that is less than the topic's own.
func (p *Part) Limits() []planner.Sentence {
	if p.Permission() == p.Config.Perm&rocketmq.PermReadWrite {
		return nil
	}
	return []planner.Sentence{{
		Format: "brokerPermission is %s on %s, which limits the topic's own permission",
		Args:   []any{p.Settings["brokerPermission"], p.Name},
	}}
}

// Query says what Read asks for.
type Query struct {
	// Topic is a name, or usage.All for the topics of users.
	Topic string
	// Settings asks for the broker's settings, on which the retention and the permission depend.
	Settings bool
	// Offsets asks for the queues of a named topic.
	Offsets bool
	// Listed says that the topic is one of many whose offsets are read. See adminext.PerTopicField.
	Listed bool
}

// Answer is what one broker group has told. Each error says why the parts lack a field.
type Answer struct {
	Parts                                      map[string]Part // By topic.
	UsageErr, ConfigErr, SettingsErr, StatsErr error
}

// Read asks one broker. It fails if that has not even told which of the topics it has.
func Read(ctx context.Context, client *adminclient.Client, b adminclient.Broker, q Query) (*Answer, error) {
	a := &Answer{Parts: map[string]Part{}}
	var used map[string]usage.Topic
	used, a.UsageErr = client.TopicUsage(ctx, []adminclient.Broker{b}, q.Topic)
	usageFails := a.UsageErr != nil && !errors.Is(a.UsageErr, adminclient.ErrNoUsage)
	if usageFails && adminclient.Code(a.UsageErr) == 0 { // The broker does not answer.
		return nil, a.UsageErr
	}
	var configs map[string]*body.TopicConfigAndQueueMapping
	configs, a.ConfigErr = readConfigs(ctx, client, b, q.Topic, slices.Sorted(maps.Keys(used)))
	if a.ConfigErr != nil && usageFails {
		return nil, a.UsageErr
	} else if a.ConfigErr != nil && a.UsageErr != nil {
		return nil, a.ConfigErr
	}
	shared := Part{Broker: b}
	if q.Settings && len(configs) > 0 {
		shared.Settings, a.SettingsErr = client.BrokerConfig(ctx, b.Addr)
	}
	if q.Offsets && len(configs) > 0 {
		readStats := client.TopicStats
		if q.Listed {
			readStats = client.ListedTopicStats
		}
		shared.Stats, a.StatsErr = readStats(ctx, []adminclient.Broker{b}, q.Topic)
	}
	for name, config := range configs {
		part := shared
		part.Config = config
		a.Parts[name] = part
	}
	for name, u := range used {
		part := a.Parts[name]
		part.Broker = b
		part.Usage = &u
		a.Parts[name] = part
	}
	return a, nil
}

// ReadPart is Read for a named topic whose configuration and offsets are needed. It returns nil if
// the broker lacks the topic.
func ReadPart(ctx context.Context, client *adminclient.Client, b adminclient.Broker, q Query) (*Part, error) {
	q.Offsets = true
	a, err := Read(ctx, client, b, q)
	if err == nil {
		err = cmp.Or(a.ConfigErr, a.StatsErr)
	}
	if err != nil || a.Parts[q.Topic].Config == nil {
		return nil, err
	}
	return new(a.Parts[q.Topic]), nil
}

// readConfigs returns what it could read, and the last error. A user who may not list the topics may
// still read some of those that are visible.
func readConfigs(
	ctx context.Context, client *adminclient.Client, b adminclient.Broker, name string, visible []string,
) (_ map[string]*body.TopicConfigAndQueueMapping, failure error) {
	configs := map[string]*body.TopicConfigAndQueueMapping{}
	if name == usage.All {
		all, err := client.UserTopics(ctx, b.Addr, false)
		if err == nil {
			for name, config := range all.TopicConfigTable {
				configs[name] = &body.TopicConfigAndQueueMapping{TopicConfig: config}
				if mapping, static := all.TopicQueueMappingDetailMap[name]; static {
					configs[name].MappingDetail = &mapping
				}
			}
		}
		if adminclient.Code(err) != code.NoPermission || len(visible) == 0 {
			return configs, err
		}
	} else {
		visible = []string{name}
	}
	for _, name := range visible {
		config, err := client.TopicMapping(ctx, b.Addr, name)
		if err == nil {
			configs[name] = config
		} else if adminclient.Code(err) != code.TopicNotExist {
			failure = err
		}
	}
	return configs, failure
}
