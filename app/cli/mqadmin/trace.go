package mqadmin

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

func traceCommands() []command {
	return []command{{
		name: "queryMsgTraceById", brief: "Shows who has sent and consumed a message, from its trace.",
		example: "-i 7F0000013A5C18B4AAC2054E61A90000",
		run:     listing(queryMsgTraceByID),
		options: []option{
			required("i", "msgId", kindName, "the id that the producer assigned"),
			opt("t", "traceTopic", kindName, "trace topic (default "+rocketmq.TraceTopic+")"),
			opt("b", "beginTimestamp", kindTime, "earliest store time of the trace"),
			opt("e", "endTimestamp", kindTime, "latest store time of the trace"),
			opt("c", "maxNum", kindInt32, "most trace messages per broker (default 64)"),
		},
	}}
}

func queryMsgTraceByID(t *tool) (err error) {
	q := adminclient.KeyQuery{
		Topic: t.opts.textOr("t", rocketmq.TraceTopic), Key: t.opts.text("i"), Type: adminclient.ByKey,
		Limit: t.opts.int32("c", 64),
	}
	q.Begin, q.End, err = t.timeRange("b", "e")
	if err != nil {
		return err
	}
	brokers, err := t.client.TopicBrokers(t.ctx, q.Topic)
	if err != nil {
		return err
	}
	trace, err := t.client.Trace(t.ctx, brokers, q)
	for _, gap := range trace.Gaps {
		t.warnf("%s; -e gives those up to an earlier time", find.DescribeGap(gap))
	}
	isAnswered := err == nil || adminclient.Code(err) == code.NoMessage
	if len(trace.Events) == 0 && isAnswered {
		t.warnf("%s has no trace of the message %s", q.Topic, q.Key)
		return nil
	}
	consumed := map[string][]adminclient.TraceEvent{}
	for _, e := range trace.Events {
		switch e.Kind {
		case adminclient.TraceSent:
			t.printTrace("Pub", "#ProducerGroup", "#SendTime", e)
		case adminclient.TraceProcessed:
			consumed[e.Group] = append(consumed[e.Group], e)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(consumed)) {
		t.printTrace("Sub", "#ConsumerGroup", "#ConsumerTime", consumed[group]...)
	}
	return err
}

func (t *tool) printTrace(kind, groupColumn, timeColumn string, events ...adminclient.TraceEvent) {
	const format = "%-10s %-20s %-20s %-20s %-10s %-10s\n"
	t.printf(format, "#Type", groupColumn, "#ClientHost", timeColumn, "#CostTimes", "#Status")
	for _, e := range events {
		status := "failed"
		if e.Result == "true" {
			status = "success"
		}
		t.printf(format, kind, oneLine(cmp.Or(e.Group, "null")), e.Host, t.formatTime(e.TimeMs, layoutSeconds, ""),
			oneLine(e.DurationMs)+"ms", status)
		costMs, err := strconv.ParseInt(e.DurationMs, 10, 64)
		t.collect(cli.Object{
			"type": kind, "group": cli.OrNull(e.Group), "clientHost": e.Host, "eventTimestamp": e.TimeMs,
			"costMs": cli.Known(costMs, err == nil), "success": cli.Known(e.Result == "true", e.Result != ""),
		})
	}
	t.printf("\n")
}
