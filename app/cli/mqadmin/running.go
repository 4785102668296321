package mqadmin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/remoting/body"
)

// runningText formats a consumer's state as ConsumerRunningInfo.formatString does.
func (t *tool) runningText(info *body.ConsumerRunningInfo) string {
	var b strings.Builder
	add := func(format string, args ...any) { b.WriteString(printable.Sprintf(format, args...)) }
	add("#Consumer Properties#\n")
	for _, key := range slices.Sorted(maps.Keys(info.Properties)) {
		add("%-40s: %s\n", key, info.Properties[key])
	}
	add("\n\n#Consumer Subscription#\n")
	subscriptions := slices.SortedFunc(slices.Values(info.SubscriptionSet), func(x, y body.SubscriptionData) int {
		return strings.Compare(x.Topic, y.Topic)
	})
	for i, s := range subscriptions {
		add("%03d Topic: %-40s ClassFilter: %-8t SubExpression: %s\n", i+1, s.Topic, s.ClassFilterMode,
			s.SubString)
	}
	const queues = "%-64s  %-32s  %-4s  %-20s\n"
	add("\n\n#Consumer Offset#\n"+queues, "#Topic", "#Broker Name", "#QID", "#Consumer Offset")
	for _, q := range adminclient.SortedQueues(info.MqTable) {
		add("%-32s  %-32s  %-4d  %-20d\n", q.Topic, q.BrokerName, q.QueueID, info.MqTable[q].CommitOffset)
	}
	add("\n\n#Consumer MQ Detail#\n"+queues, "#Topic", "#Broker Name", "#QID", "#ProcessQueueInfo")
	for _, q := range adminclient.SortedQueues(info.MqTable) {
		add("%-64s  %-32s  %-4d  %s\n", q.Topic, q.BrokerName, q.QueueID,
			t.processQueueText(info.MqTable[q]))
	}
	add("\n\n#Consumer Pop Detail#\n%-32s  %-32s  %-4s  %-20s\n", "#Topic", "#Broker Name", "#QID",
		"#ProcessQueueInfo")
	for _, q := range adminclient.SortedQueues(info.MqPopTable) {
		p := info.MqPopTable[q]
		add("%-32s  %-32s  %-4d  PopProcessQueueInfo [waitAckCount:%d, droped:%t, lastPopTimestamp:%d]\n",
			q.Topic, q.BrokerName, q.QueueID, p.WaitAckCount, p.Dropped, p.LastPopTimestamp)
	}
	add("\n\n#Consumer RT&TPS#\n%-64s  %14s %14s %14s %14s %18s %25s\n", "#Topic", "#Pull RT", "#Pull TPS",
		"#Consume RT", "#ConsumeOK TPS", "#ConsumeFailed TPS", "#ConsumeFailedMsgsInHour")
	for _, topic := range slices.Sorted(maps.Keys(info.StatusTable)) {
		s := info.StatusTable[topic]
		add("%-32s  %14.2f %14.2f %14.2f %14.2f %18.2f %25d\n", topic, s.PullRT, s.PullTPS, s.ConsumeRT,
			s.ConsumeOKTPS, s.ConsumeFailedTPS, s.ConsumeFailedMsgs)
	}
	add("\n\n#User Consume Info#\n")
	for _, key := range slices.Sorted(maps.Keys(info.UserConsumerInfo)) {
		add("%-40s: %s\n", key, info.UserConsumerInfo[key])
	}
	if info.Jstack != "" {
		b.WriteString("\n\n#Consumer jstack#\n" + printable.Text(strings.ReplaceAll(info.Jstack, "\r\n", "\n")))
	}
	return b.String()
}

// runningObject is a consumer's state for --json, in which a queue cannot be a key.
func runningObject(info *body.ConsumerRunningInfo) cli.Object {
	return cli.Members(info, cli.Object{"mqTable": queueList(info.MqTable), "mqPopTable": queueList(info.MqPopTable)})
}

func queueList[V any](table map[body.MessageQueue]V) (list []cli.Object) {
	for _, q := range adminclient.SortedQueues(table) {
		list = append(list, cli.Members(table[q], cli.Members(q, nil)))
	}
	return list
}

func (t *tool) processQueueText(p body.ProcessQueueInfo) string {
	return fmt.Sprintf("ProcessQueueInfo [commitOffset=%d, "+
		"cachedMsgMinOffset=%d, cachedMsgMaxOffset=%d, cachedMsgCount=%d, cachedMsgSizeInMiB=%d, "+
		"transactionMsgMinOffset=%d, transactionMsgMaxOffset=%d, transactionMsgCount=%d, "+
		"locked=%t, tryUnlockTimes=%d, lastLockTimestamp=%s, droped=%t, "+
		"lastPullTimestamp=%s, lastConsumeTimestamp=%s]", p.CommitOffset,
		p.CachedMsgMinOffset, p.CachedMsgMaxOffset, p.CachedMsgCount, p.CachedMsgSizeInMiB,
		p.TransactionMsgMinOffset, p.TransactionMsgMaxOffset, p.TransactionMsgCount,
		p.Locked, p.TryUnlockTimes, t.compactTime(p.LastLockTimestamp), p.Dropped,
		t.compactTime(p.LastPullTimestamp), t.compactTime(p.LastConsumeTimestamp))
}

// compactTime formats a time as yyyyMMddHHmmssSSS.
func (t *tool) compactTime(ms int64) string {
	return strings.Replace(time.UnixMilli(ms).In(t.zone).Format("20060102150405.000"), ".", "", 1)
}
