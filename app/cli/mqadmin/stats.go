package mqadmin

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

func statsCommands() []command {
	return []command{{
		name: "statsAll", brief: "Shows the traffic of every topic and consumer group.",
		example: "-t Orders",
		run:     statsAll, json: true,
		options: []option{
			opt("a", "activeTopic", kindFlag, "only topics with traffic in the last day"),
			opt("t", "topic", kindText, "only this topic"),
		},
	}, {
		name: "brokerConsumeStats", brief: "Shows the offsets of every consumer group on a broker.",
		example: "-b 127.0.0.1:10911 -l 1000",
		run:     brokerConsumeStats, json: true,
		options: []option{
			required("b", "brokerAddr", kindName, "broker, as host:port"),
			opt("t", "timeoutMillis", kindInt64, "request timeout (default 50000)"),
			opt("l", "level", kindInt64, "only queues with at least this lag"),
			opt("o", "order", kindBool, "only ordered topics"),
		},
	}}
}

func brokerConsumeStats(t *tool) error {
	timeout := time.Duration(t.opts.int64("t", 50_000)) * time.Millisecond
	minLag := t.opts.int64("l", 0)
	list, err := t.client.BrokerConsumeStats(t.ctx, t.opts.text("b"), t.opts.bool("o", false), timeout)
	if err != nil {
		return err
	}
	tb := t.table("%-64v  %-64v  %-32v  %-4v  %-20v  %-20v  %-20v  %v",
		"#Topic", "#Group", "#Broker Name", "#QID", "#Broker Offset", "#Consumer Offset", "#Diff", "#LastTime")
	addRows := func(group string, offsets map[body.MessageQueue]body.OffsetWrapper) {
		for _, q := range adminclient.SortedQueues(offsets) {
			o := offsets[q]
			if lag := o.BrokerOffset - o.ConsumerOffset; lag >= minLag && o.LastTimestamp > 0 {
				tb.add(truncated{q.Topic, 64}, group, truncated{q.BrokerName, 32}, q.QueueID,
					o.BrokerOffset, o.ConsumerOffset, lag, t.formatTime(o.LastTimestamp, layoutSeconds, ""))
			}
		}
	}
	for _, groups := range list.ConsumeStatsList {
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			for _, stats := range groups[group] {
				addRows(group, stats.OffsetTable)
			}
		}
	}
	tb.end(func() { t.printf("\nDiff Total: %d\n", list.TotalDiff) })
	return nil
}

func statsAll(t *tool) error {
	topics, err := t.client.Topics(t.ctx)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, rocketmq.IsGroupTopic)
	if only := t.opts.text("t"); only != "" {
		if topics = slices.DeleteFunc(topics, func(topic string) bool { return topic != only }); len(topics) == 0 {
			t.warnf("there are no statistics for a topic %q", only)
		}
	}
	tb := t.table("%-64v  %-64v %12v %11v %11v %14v %14v",
		"#Topic", "#Consumer Group", "#Accumulation", "#InTPS", "#OutTPS", "#InMsg24Hour", "#OutMsg24Hour")
	defer tb.end(nil)
	showIdle := !t.opts.has("a")
	return t.forEachTopic(topics, func(topic string, brokers []adminclient.Broker, groups []string) error {
		in, err := t.client.Produced(t.ctx, brokers, topic)
		if err != nil {
			return err
		}
		isShown := showIdle || in.LastDay > 0
		if len(groups) == 0 && isShown {
			tb.add(truncated{topic, 64}, "", 0, twoPlaces(in.PerSecond), "", in.LastDay, "NO_CONSUMER")
		}
		for _, group := range groups {
			out, err := t.client.Consumed(t.ctx, brokers, topic, group)
			if err != nil {
				return err
			}
			stats, err := t.client.ConsumeStats(t.ctx, brokers, group, topic)
			if err != nil {
				return err
			}
			if lag, _ := adminclient.Lag(stats); showIdle || in.LastDay > 0 || out.LastDay > 0 {
				tb.add(truncated{topic, 64}, truncated{group, 64}, max(0, lag),
					twoPlaces(in.PerSecond), twoPlaces(out.PerSecond), in.LastDay, out.LastDay)
			}
		}
		return nil
	})
}
