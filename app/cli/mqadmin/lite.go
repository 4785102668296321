package mqadmin

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

func liteCommands() []command {
	parent := required("p", "parentTopic", kindName, "parent topic")
	group := required("g", "group", kindName, "consumer group")
	return []command{{
		name: "getBrokerLiteInfo", brief: "Shows how many lite topics and subscriptions brokers have.",
		example: "-c DefaultCluster",
		run:     listing(getBrokerLiteInfo), oneOf: brokerOrCluster,
		options: []option{
			brokerOption, opt("c", "cluster", kindName, mastersOption.brief),
			opt("d", "showDetail", kindFlag, "list the parent topics and their groups"),
		},
	}, {
		name: "getParentTopicInfo", brief: "Shows a parent's expiration, number of lite topics and consumer groups.",
		example: "-p Sessions",
		run:     listing(getParentTopicInfo), options: []option{parent},
	}, {
		name: "getLiteTopicInfo", brief: "Shows the offsets and the subscribers of a lite topic.",
		example: "-p Sessions -l user-42",
		run:     listing(getLiteTopicInfo),
		options: []option{
			parent, required("l", "liteTopic", kindName, "lite topic"),
			opt("s", "showClientId", kindFlag, "list the subscribers"),
		},
	}, {
		name: "getLiteClientInfo", brief: "Shows a client's subscriptions to lite topics.",
		example: "-p Sessions -g chat -c 10.0.0.1@4711",
		run:     listing(getLiteClientInfo),
		options: []option{
			parent, group, required("c", "clientId", kindName, "client"),
			opt("s", "showDetail", kindFlag, "list the lite topics"),
		},
	}, {
		name: "getLiteGroupInfo", brief: "Shows a consumer group's lag in lite topics.",
		example: "-p Sessions -g chat -k 5",
		run:     getLiteGroupInfo,
		options: []option{
			parent, group, opt("l", "liteTopic", kindText, "only this lite topic"),
			opt("k", "topK", kindInt32, "lite topics to list for each broker (default 20)"),
		},
	}, {
		name: "triggerLiteDispatch", brief: "Makes brokers look for a consumer group's backlog in lite topics.",
		example: "-p Sessions -g chat",
		run:     triggerLiteDispatch,
		options: []option{
			parent, group, opt("c", "clientId", kindName, "only this client"),
			opt("b", "brokerName", kindName, "only this broker name"),
		},
	}}
}

// forEachOfParent calls begin and then f for each broker of the parent -p. A failure gets a row.
func (t *tool) forEachOfParent(begin func(), f func(adminclient.Broker) error) error {
	brokers, err := t.client.TopicBrokers(t.ctx, t.opts.text("p"))
	if err != nil {
		return err
	}
	begin()
	return adminclient.ForEach(adminclient.WithoutStandbys(brokers), func(b adminclient.Broker) error {
		err := f(b)
		if err != nil {
			t.printf("[%s] error.\n", b.Name)
			t.collect(cli.Object{"brokerName": b.Name, "error": err.Error()})
		}
		return err
	})
}

// liteTime formats a time. Brokers state an unknown one as 0 or -1.
func (t *tool) liteTime(ms int64, unset string) string {
	return t.formatTime(max(ms, 0), layoutMillis, unset)
}

func getBrokerLiteInfo(t *tool) error {
	const format = "%-30v %-17v %-10v %-14v %-20v %-17v %-15v %-18v %-15v\n"
	t.printf(format, "#Broker", "#Store Type", "#Max LMQ", "#Current LMQ", "#SubscriptionCount", "#OrderInfoCount",
		"#CQTableSize", "#OffsetTableSize", "#eventMapSize")
	return t.forEachMaster(func(b adminclient.Broker) error {
		r, err := t.client.BrokerLiteInfo(t.ctx, b.Addr)
		if err != nil {
			t.printf("[%s] error.\n", b.Addr)
			t.collect(cli.Object{"brokerAddr": b.Addr, "error": err.Error()})
			return err
		}
		t.printf(format, b.Addr, r.StoreType, r.MaxLmqNum, r.CurrentLmqNum, r.LiteSubscriptionCount, r.OrderInfoCount,
			r.CqTableSize, r.OffsetTableSize, r.EventMapSize)
		t.collect(cli.Members(r, cli.Object{"brokerAddr": b.Addr}))
		if t.opts.has("d") {
			t.printf("Topic Meta: %s\nGroup Meta: %s\n\n",
				fastjson.Marshal(&r.TopicMeta), fastjson.Marshal(&r.GroupMeta))
		}
		return nil
	})
}

func getParentTopicInfo(t *tool) error {
	const format = "%-50v %-8v %-14v %-14v %-100v \n"
	parent := t.opts.text("p")
	return t.forEachOfParent(func() {
		t.printf("Parent Topic Info: [%s]\n", parent)
		t.printf(format, "#Broker Name", "#TTL", "#Lite Count", "#LMQ NUM", "#GROUPS")
	}, func(b adminclient.Broker) error {
		r, err := t.client.ParentInfo(t.ctx, b.Addr, parent)
		if err == nil {
			t.printf(format, truncated{b.Name, 40}, r.TTL, r.LiteTopicCount, r.LmqNum, javaList(r.Groups))
			t.collect(cli.Members(r, cli.Object{"brokerName": b.Name}))
		}
		return err
	})
}

func getLiteTopicInfo(t *tool) error {
	const format = "%-50v %-14v %-14v %-30v %-12v %-18v \n"
	parent := t.opts.text("p")
	name := t.opts.text("l")
	return t.forEachOfParent(func() {
		t.printf("Lite Topic Info: [%s] [%s] [%s]\n", parent, name, rocketmq.LiteQueue(parent, name))
		t.printf(format, "#Broker Name", "#MinOffset", "#MaxOffset", "#LastUpdate", "#Sharding", "#SubClientCount")
	}, func(b adminclient.Broker) error {
		r, err := t.client.LiteTopicInfo(t.ctx, b.Addr, parent, name)
		if err != nil {
			return err
		}
		t.printf(format, truncated{b.Name, 40}, r.TopicOffset.MinOffset, r.TopicOffset.MaxOffset,
			t.liteTime(r.TopicOffset.LastUpdateTimestamp, "-"), r.ShardingToBroker, len(r.Subscriber))
		t.collect(cli.Members(r, cli.Object{"brokerName": b.Name}))
		if t.opts.has("s") {
			var clients []string
			for _, s := range r.Subscriber {
				clients = append(clients, s.ClientID+"@"+s.Group)
			}
			t.printf("%s\n", javaList(clients))
		}
		return nil
	})
}

func getLiteClientInfo(t *tool) error {
	const format = "%-30v %-20v %-30v %-30v \n"
	parent := t.opts.text("p")
	group := t.opts.text("g")
	client := t.opts.text("c")
	return t.forEachOfParent(func() {
		t.printf("Lite Client Info: [%s] [%s] [%s]\n", parent, group, client)
		t.printf(format, "#Broker", "#LiteTopicCount", "#LastAccessTime", "#LastConsumeTime")
	}, func(b adminclient.Broker) error {
		r, err := t.client.LiteClientInfo(t.ctx, b.Addr, parent, group, client)
		if err != nil {
			return err
		}
		var count any = "N/A"
		if r.LiteTopicCount > 0 {
			count = r.LiteTopicCount
		}
		t.printf(format, b.Name, count, t.liteTime(r.LastAccessTime, "N/A"), t.liteTime(r.LastConsumeTime, "N/A"))
		t.collect(cli.Members(r, cli.Object{
			"brokerName": b.Name, "liteTopicCount": cli.Known(r.LiteTopicCount, r.LiteTopicCount >= 0),
			"lastAccessTime":  cli.Known(r.LastAccessTime, r.LastAccessTime > 0),
			"lastConsumeTime": cli.Known(r.LastConsumeTime, r.LastConsumeTime > 0),
		}))
		if t.opts.has("s") && r.LiteTopicSet != nil {
			t.printf("Lite Topics: %s\n\n", javaList(r.LiteTopicSet))
		}
		return nil
	})
}

func getLiteGroupInfo(t *tool) error {
	const format = "%-50v %-16v %-16v %-16v %-30v\n"
	group := t.opts.text("g")
	name := t.opts.text("l")
	topK := t.opts.int32("k", 20)
	if topK <= 0 {
		return fmt.Errorf("option -k wants a number above 0, not %d", topK)
	}
	var sum *body.GetLiteGroupInfoResponseBody
	var answers []cli.Object
	err := t.forEachOfParent(func() {
		sum = &body.GetLiteGroupInfoResponseBody{EarliestUnconsumedTimestamp: t.clock.Now().UnixMilli()}
		t.printf("Lite Group Info: [%s] [%s]\n", group, t.opts.text("p"))
		if name != "" {
			t.printf(format, "#Broker Name", "#BrokerOffset", "#ConsumeOffset", "#LagCount", "#LastUpdate")
		}
	}, func(b adminclient.Broker) error {
		r, err := t.client.LiteGroupInfo(t.ctx, b.Addr, group, name, topK)
		if err != nil {
			return err
		}
		if r.ParentTopic != t.opts.text("p") {
			return fmt.Errorf("the consumer group %s is bound to %s, not to %s",
				group, r.ParentTopic, t.opts.text("p"))
		}
		addLiteLag(sum, r)
		answers = append(answers, cli.Members(r, cli.Object{
			"brokerName": b.Name, "totalLagCount": cli.Known(r.TotalLagCount, r.TotalLagCount >= 0),
		}))
		if o := r.LiteTopicOffsetWrapper; name != "" && o != nil {
			t.printf(format, b.Name, o.BrokerOffset, o.ConsumerOffset, o.BrokerOffset-o.ConsumerOffset,
				t.liteTime(o.LastTimestamp, "-"))
		} else if name != "" {
			t.printf(format, b.Name, "-", "-", "-", "-")
		}
		return nil
	})
	if err != nil { // A total without some of the brokers would look healthy.
		return err
	}
	t.printJSON(cli.Object{"totalLagCount": sum.TotalLagCount, "brokers": answers})
	t.printf("Total Lag Count: %d\nMin Unconsumed Timestamp: %d (%d s ago)\n\n", sum.TotalLagCount,
		sum.EarliestUnconsumedTimestamp, (t.clock.Now().UnixMilli()-sum.EarliestUnconsumedTimestamp)/1000)
	if name == "" {
		t.printLiteLags("------TopK by lag count-----", sum.LagCountTopK,
			func(a, b body.LiteLagInfo) int { return cmp.Compare(b.LagCount, a.LagCount) })
		t.printf("\n")
		t.printLiteLags("------TopK by lag time------", sum.LagTimestampTopK, func(a, b body.LiteLagInfo) int {
			return cmp.Compare(a.EarliestUnconsumedTimestamp, b.EarliestUnconsumedTimestamp)
		})
	}
	return nil
}

func addLiteLag(sum, r *body.GetLiteGroupInfoResponseBody) {
	sum.TotalLagCount += max(r.TotalLagCount, 0)
	if r.EarliestUnconsumedTimestamp > 0 {
		sum.EarliestUnconsumedTimestamp = min(sum.EarliestUnconsumedTimestamp, r.EarliestUnconsumedTimestamp)
	}
	sum.LagCountTopK = append(sum.LagCountTopK, r.LagCountTopK...)
	sum.LagTimestampTopK = append(sum.LagTimestampTopK, r.LagTimestampTopK...)
}

func (t *tool) printLiteLags(title string, lags []body.LiteLagInfo, order func(a, b body.LiteLagInfo) int) {
	const format = "%-6v %-40v %-12v %-30v\n"
	slices.SortStableFunc(lags, order)
	t.printf("%s\n", title)
	t.printf(format, "NO", "Lite Topic", "Lag Count", "UnconsumedTimestamp")
	for i, lag := range lags {
		t.printf(format, i+1, lag.LiteTopic, lag.LagCount, t.liteTime(lag.EarliestUnconsumedTimestamp, "-"))
	}
}

func triggerLiteDispatch(t *tool) error {
	parent := t.opts.text("p")
	group := t.opts.text("g")
	brokers, err := t.client.TopicBrokers(t.ctx, parent)
	if err != nil {
		return err
	}
	brokers = slices.DeleteFunc(adminclient.WithoutStandbys(brokers),
		func(b adminclient.Broker) bool { return b.Name != t.opts.textOr("b", b.Name) })
	if len(brokers) == 0 {
		return fmt.Errorf("the topic %s has no broker %q", parent, t.opts.text("b"))
	}
	t.printf("Group And Topic Info: [%s] [%s]\n\n", group, parent)
	return adminclient.ForEach(brokers, func(b adminclient.Broker) error {
		err := t.client.TriggerLiteDispatch(t.ctx, b.Addr, group, t.opts.text("c"))
		outcome := "dispatched"
		if err != nil {
			outcome = "error"
		}
		t.printf("%-30s %-12s\n", b.Name, outcome)
		return err
	})
}
