package mqadmin

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

func exportCommands() []command {
	dir := opt("f", "filePath", kindText, "output directory (default $TMPDIR/rocketmq/export)")
	return []command{{
		name: "exportMetadata", brief: "Writes the topics and consumer groups to a file.",
		example: "-c DefaultCluster -f export",
		run:     exportMetadata, anyOf: brokerOrCluster,
		options: []option{
			mastersOption, brokerOption, dir,
			opt("t", "topic", kindFlag, "only topics"),
			opt("g", "subscriptionGroup", kindFlag, "only consumer groups"),
			opt("s", "specialTopic", kindFlag, "include retry and dead-letter topics"),
		},
	}, {
		name: "exportConfigs", brief: "Writes the configuration of a cluster's masters to a file.",
		example: "-c DefaultCluster -f export",
		run:     exportConfigs, options: []option{required("c", "clusterName", kindName, "cluster"), dir},
	}, {
		name: "exportMetrics", brief: "Writes the load and the client versions of a cluster's masters to a file.",
		example: "-c DefaultCluster -f export",
		run:     exportMetrics, options: []option{required("c", "clusterName", kindName, "cluster"), dir},
	}}
}

// export writes a document to a file in the directory of -f.
func (t *tool) export(name string, document any) error {
	path := filepath.Join(t.opts.textOr("f", filepath.Join(t.tempDir, "export")), name)
	text := fastjson.Encoder{Pretty: true}.Marshal(document)
	if err := cli.WriteFile(path, text); err != nil {
		return err
	}
	t.printf("export %s success\n", path)
	t.printJSON(cli.Object{"file": path, "content": json.RawMessage(text)})
	return nil
}

func exportMetadata(t *tool) error {
	static := map[string]body.TopicConfig{}
	var lastTopics *body.TopicConfigAndMappingSerializeWrapper
	var lastGroups *body.SubscriptionGroupWrapper
	topics := map[string]body.TopicConfig{}
	groups := map[string]body.SubscriptionGroupConfig{}
	placements := map[string]map[string]body.TopicConfig{}
	err := t.forEachMaster(func(b adminclient.Broker) (err error) {
		if lastTopics, err = t.client.UserTopics(t.ctx, b.Addr, t.opts.has("s")); err != nil {
			return err
		}
		if lastGroups, err = t.client.UserGroups(t.ctx, b.Addr); err != nil {
			return err
		}
		takeStaticTopics(lastTopics, static)
		// Queue counts are summed over the brokers.
		for name, c := range lastTopics.TopicConfigTable {
			if placements[name] == nil {
				placements[name] = map[string]body.TopicConfig{}
			}
			placements[name][b.Name] = c
			c.ReadQueueNums += topics[name].ReadQueueNums
			c.WriteQueueNums += topics[name].WriteQueueNums
			topics[name] = c
		}
		maps.DeleteFunc(lastGroups.SubscriptionGroupTable, func(name string, _ body.SubscriptionGroupConfig) bool {
			return strings.HasPrefix(name, adminext.MirrorStatePrefix)
		})
		for name, c := range lastGroups.SubscriptionGroupTable {
			c.RetryQueueNums += groups[name].RetryQueueNums
			groups[name] = c
		}
		return nil
	})
	now := t.clock.NowMs()
	document := map[string]any{"exportTime": now, "topicConfigTable": topics}
	if len(static) > 0 {
		document["staticTopicTable"] = static
	}
	if err == nil && !t.opts.has("b") {
		var lists map[string]string
		lists, err = t.client.KVTable(t.ctx, adminclient.OrderNamespace)
		maps.DeleteFunc(lists, func(topic, _ string) bool { return placements[topic] == nil })
		document["placementTable"], document["orderListTable"] = placements, lists
	}
	switch {
	case err != nil:
		return err
	case t.opts.has("b") && t.opts.has("t"):
		delete(document, "exportTime")
		document["dataVersion"] = lastTopics.DataVersion
		return t.export("topic.json", document)
	case t.opts.has("b") && t.opts.has("g"):
		return t.export("subscriptionGroup.json", lastGroups)
	case t.opts.has("t"):
		return t.export("topic.json", document)
	case t.opts.has("g"):
		return t.export("subscriptionGroup.json", map[string]any{"exportTime": now, "subscriptionGroupTable": groups})
	}
	document["subscriptionGroupTable"] = groups
	return t.export("metadata.json", document)
}

// exportedKeys lists the keys that exportConfigs writes.
var exportedKeys = []string{
	"brokerClusterName", "brokerId", "brokerName", "brokerRole", "fileReservedTime", "flushDiskType",
	"maxMessageSize", "messageDelayLevel", "msgTraceTopicName", "slaveReadEnable", "traceOn", "traceTopicEnable",
	"useTLS", "autoCreateTopicEnable", "autoCreateSubscriptionGroup",
}

func exportConfigs(t *tool) error {
	brokers, err := t.selectedBrokers()
	if err != nil {
		return err
	}
	configs := map[string]map[string]string{}
	err = adminclient.ForEachMaster(brokers, func(b adminclient.Broker) error {
		config, err := t.client.BrokerConfig(t.ctx, b.Addr)
		maps.DeleteFunc(config, func(key, _ string) bool { return !slices.Contains(exportedKeys, key) })
		configs[b.Name] = config
		return err
	})
	if err != nil {
		return err
	}
	return t.export("configs.json", map[string]any{"brokerConfigs": configs, "clusterScale": map[string]int{
		"namesrvSize":      len(t.client.NameServers),
		"masterBrokerSize": len(configs),
		"slaveBrokerSize":  len(brokers) - len(configs),
	}})
}
