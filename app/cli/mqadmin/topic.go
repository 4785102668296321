package mqadmin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func topicCommands() []command {
	return []command{{
		name: "topicList", brief: "Lists all topics and, with -c, their clusters and consumer groups.",
		example: "-n 127.0.0.1:9876",
		run:     topicList, json: true,
		options: []option{opt("c", "clusterModel", kindFlag, "show clusters and groups, and omit retry topics")},
	}, {
		name: "topicRoute", brief: "Shows the brokers and queue counts of a topic.",
		example: "-t Orders -l",
		run:     topicRoute, json: true, options: []option{topicOption, opt("l", "list", kindFlag, "print a table")},
	}, {
		name: "topicStatus", brief: "Shows the offsets of a topic's queues.",
		example: "-t Orders",
		run:     topicStatus, json: true, options: []option{topicOption, routeOption},
	}, {
		name: "topicClusterList", brief: "Lists the clusters that have a topic.",
		example: "-t Orders",
		run:     topicClusterList, options: []option{topicOption},
	}, {
		name: "allocateMQ", brief: "Shows how the given consumers would share a topic's queues.",
		example: "-t Orders -i 10.0.0.1,10.0.0.2",
		run:     allocateMQ,
		options: []option{topicOption, required("i", "ipList", kindName, "consumer addresses, separated by commas")},
	}}
}

func topicList(t *tool) error {
	topics, err := t.client.Topics(t.ctx)
	switch {
	case err != nil:
		return err
	case t.opts.has("c"):
		return t.printTopicGroups(slices.DeleteFunc(topics, rocketmq.IsGroupTopic))
	case t.wantsJSON():
		t.printDocument(append([]string{}, topics...))
	default:
		t.printLines(topics)
	}
	return nil
}

func (t *tool) printTopicGroups(topics []string) error {
	tb := t.table("%-20v  %-48v  %-48v", "#Cluster Name", "#Topic", "#Consumer Group")
	tb.rowFormat = "%-20v  %-64v  %-64v"
	defer tb.end(nil)
	return t.forEachTopic(topics, func(topic string, brokers []adminclient.Broker, groups []string) error {
		if len(groups) == 0 {
			groups = []string{""}
		}
		for _, group := range groups {
			tb.add(truncated{brokers[0].Cluster, 20}, truncated{topic, 64}, truncated{group, 64})
		}
		return nil
	})
}

// forEachTopic calls f with the brokers and consumer groups of each topic that still exists.
func (t *tool) forEachTopic(topics []string, f func(string, []adminclient.Broker, []string) error) error {
	for _, topic := range topics {
		brokers, err := t.client.TopicBrokers(t.ctx, topic)
		if adminclient.Code(err) == code.TopicNotExist {
			continue
		}
		if err != nil {
			return err
		}
		groups, err := t.client.TopicGroups(t.ctx, brokers, topic)
		if err != nil {
			return err
		}
		if err := f(topic, brokers, groups); err != nil {
			return err
		}
	}
	return nil
}

func topicRoute(t *tool) error {
	route, err := t.client.Route(t.ctx, t.opts.text("t"))
	if err != nil {
		return err
	}
	if !t.opts.has("l") {
		t.printDocument(route)
		return nil
	}
	queues := map[string]body.QueueData{}
	for _, q := range route.QueueDatas {
		queues[q.BrokerName] = q
	}
	slices.SortFunc(route.BrokerDatas, func(a, b body.BrokerData) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.BrokerName, b.BrokerName))
	})
	const format = "%-45v %-32v %-50v %-10v %-11v %-5v"
	tb := t.table(format, "#ClusterName", "#BrokerName", "#BrokerAddrs", "#ReadQueue", "#WriteQueue", "#Perm")
	var read, write int32
	for _, b := range route.BrokerDatas {
		q := queues[b.BrokerName]
		read = read + q.ReadQueueNums
		write = write + q.WriteQueueNums
		tb.add(b.Cluster, b.BrokerName, javaMap(b.BrokerAddrs), q.ReadQueueNums, q.WriteQueueNums, q.Perm)
	}
	tb.end(func() {
		t.printf("%s\n"+format+"\n", strings.Repeat("-", 158), "Total:", len(route.BrokerDatas), "", read, write, "")
	})
	return nil
}

func topicStatus(t *tool) error {
	brokers, err := t.topicBrokers()
	if err != nil {
		return err
	}
	stats, err := t.client.TopicStats(t.ctx, brokers, t.opts.text("t"))
	if err != nil {
		return err
	}
	if layout, err := static.LayoutOn(t.ctx, t.client, brokers, t.opts.text("t")); err != nil {
		return err
	} else if layout != nil {
		layout.AddLogicalRanges(stats.OffsetTable)
	}
	tb := t.table("%-32v  %-4v  %-20v  %-20v    %v",
		"#Broker Name", "#QID", "#Min Offset", "#Max Offset", "#Last Updated")
	for _, q := range adminclient.SortedQueues(stats.OffsetTable) {
		o := stats.OffsetTable[q]
		updated := t.formatTime(o.LastUpdateTimestamp, layoutMillis, "")
		tb.add(truncated{q.BrokerName, 32}, q.QueueID, o.MinOffset, o.MaxOffset, updated)
	}
	tb.end(func() { t.printf("\nTopic Put TPS: %s\n", javaDouble(stats.TopicPutTps)) })
	return nil
}

func topicClusterList(t *tool) error {
	brokers, err := t.topicBrokers()
	if err != nil {
		return err
	}
	clusters := adminclient.Clusters(brokers)
	t.printLines(clusters)
	t.printJSON(clusters)
	return nil
}

func allocateMQ(t *tool) error {
	readable, err := t.client.ReadQueues(t.ctx, t.opts.text("t"))
	if err != nil {
		return err
	}
	var queues []body.MessageQueue
	for _, q := range readable {
		queues = append(queues, q.MessageQueue)
	}
	document := map[string]any{"result": allocate(queues, cli.SplitList(t.opts.text("i"), ","))}
	t.printf("%s\n", fastjson.Marshal(document))
	t.printJSON(document)
	return nil
}

// allocate divides sorted queues among consumers as AllocateMessageQueueAveragely does.
func allocate(queues []body.MessageQueue, members []string) map[string][]body.MessageQueue {
	shares := map[string][]body.MessageQueue{}
	for i, member := range slices.Sorted(slices.Values(members)) {
		remaining := len(members) - i
		n := (len(queues) + remaining - 1) / remaining
		shares[member] = queues[:n:n]
		queues = queues[n:]
	}
	return shares
}
