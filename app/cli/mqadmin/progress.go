package mqadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func progressCommands() []command {
	return []command{{
		name: "consumerProgress", brief: "Shows the offsets of a consumer group, or the lag of all of them.",
		example: "-g billing",
		run:     consumerProgress, json: true,
		options: []option{
			opt("g", "groupName", kindName, "consumer group (default all)"),
			opt("t", "topicName", kindText, "with -g, only this topic"),
			opt("s", "showClientIP", kindBool, "with -g, show the member that holds each queue"),
			routeOption,
		},
	}}
}

func consumerProgress(t *tool) error {
	if !t.opts.has("g") {
		return t.listGroups()
	}
	group := t.opts.text("g")
	topic := t.opts.text("t")
	brokers, err := t.groupBrokers(group, topic)
	if err != nil {
		return err
	}
	stats, brokers, err := t.newProgressReader().read(brokers, group, topic)
	if err != nil {
		return err
	}
	if len(stats.OffsetTable) == 0 {
		remark := "the consumer group[" + group + "] has no offsets"
		if names, err := t.client.GroupNames(t.ctx); err == nil && !slices.Contains(names, group) {
			remark += ", because it does not exist" + nearest.Hint(group, names)
		}
		return &adminclient.ResponseError{Code: code.ConsumerNotOnline, Remark: remark}
	}
	var owners map[body.MessageQueue]string
	if t.opts.bool("s", false) {
		if owners, err = t.client.QueueOwners(t.ctx, brokers, group); err != nil {
			return err
		}
	}
	t.printProgress(stats, owners)
	return nil
}

// printProgress prints a group's offsets. If owners is nil, their column is omitted.
func (t *tool) printProgress(stats *body.ConsumeStats, owners map[body.MessageQueue]string) {
	format := "%-64v  %-32v  %-4v  %-20v  %-20v  %-20v %-20v"
	columns := []string{"#Topic", "#Broker Name", "#QID", "#Broker Offset", "#Consumer Offset"}
	if owners != nil {
		format = format + " %-20v"
		columns = append(columns, "#Client IP")
	}
	tb := t.table(format+"%v", append(columns, "#Diff", "#Inflight", "#LastTime")...)
	tb.rowFormat = format + " %v"
	for _, q := range adminclient.SortedQueues(stats.OffsetTable) {
		o := stats.OffsetTable[q]
		cells := []any{truncated{q.Topic, 64}, truncated{q.BrokerName, 32}, q.QueueID, o.BrokerOffset, o.ConsumerOffset}
		if owners != nil {
			ip, _, _ := strings.Cut(owners[q], "@")
			cells = append(cells, cmp.Or(ip, "N/A"))
		}
		tb.add(append(cells, o.BrokerOffset-o.ConsumerOffset, max(0, o.PullOffset-o.ConsumerOffset),
			t.formatTime(o.LastTimestamp, layoutSeconds, "N/A"))...)
	}
	tb.end(func() {
		lag, inflight := adminclient.Lag(stats)
		t.printf("\nConsume TPS: %.2f\nConsume Diff Total: %d\nConsume Inflight Total: %d\n",
			stats.ConsumeTps, lag, inflight)
	})
}

// listGroups lists the groups that have offsets or a retry topic, which the first heartbeat creates.
func (t *tool) listGroups() error {
	topics, err := t.client.Topics(t.ctx)
	if err != nil {
		return err
	}
	tb := t.table("%-64v  %-6v  %-24v %-5v  %-14v  %-7v  %v",
		"#Group", "#Count", "#Version", "#Type", "#Model", "#TPS", "#Diff Total")
	var named []string // The retry topics of POP add names that are no groups.
	for _, topic := range topics {
		if group, ok := strings.CutPrefix(topic, message.RetryPrefix); ok {
			named = append(named, group)
		}
	}
	groups, listErr := t.client.GroupNames(t.ctx)
	if listErr != nil {
		t.warnf("consumer groups without a retry topic are left out: %v", listErr)
		groups = named
	}
	reader := t.newProgressReader()
	for _, group := range groups {
		hasRetryTopic := slices.Contains(named, group)
		if !hasRetryTopic && rocketmq.IsSystemGroup(group) {
			continue
		}
		if rowErr := t.addGroupRow(tb, reader, group, hasRetryTopic); rowErr != nil && err == nil {
			err = fmt.Errorf("the list is incomplete: group %s: %w", group, rowErr)
		}
	}
	tb.end(nil)
	return err
}

func (t *tool) addGroupRow(tb *table, reader *progressReader, group string, hasRetryTopic bool) (err error) {
	var brokers []adminclient.Broker
	if hasRetryTopic || t.namesBrokers() {
		if brokers, err = t.groupBrokers(group, ""); err != nil {
			return err
		}
	}
	stats, brokers, err := reader.read(brokers, group, "")
	if err != nil {
		return err
	}
	if len(stats.OffsetTable) == 0 && !hasRetryTopic {
		return nil
	}
	count := 0
	version := "OFFLINE"
	consumeType := ""
	model := ""
	if c, err := t.client.Consumers(t.ctx, brokers, group); err == nil {
		oldest := c.ConnectionSet[0].Version
		for _, m := range c.ConnectionSet {
			oldest = min(oldest, m.Version)
		}
		count = len(c.ConnectionSet)
		version = code.Version(oldest).String()
		consumeType = "PULL"
		if c.ConsumeType != body.ConsumeActively {
			consumeType = "PUSH"
			model = string(c.MessageModel)
		}
	} else if adminclient.Code(err) != code.ConsumerNotOnline {
		return err
	}
	lag, _ := adminclient.Lag(stats)
	tb.add(truncated{group, 64}, count, version, consumeType, model, int64(stats.ConsumeTps), lag)
	return nil
}
