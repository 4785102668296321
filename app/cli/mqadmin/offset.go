package mqadmin

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/remoting/body"
)

func offsetCommands() []command {
	group := required("g", "group", kindName, "consumer group")
	return []command{{
		name: "resetOffsetByTime", brief: "Moves a consumer group's offsets to a point in time.",
		example: "-g billing -t Orders -s 2026-03-01T08:30:00Z",
		loss:    resetLoss,
		run:     resetOffsetByTime, json: true,
		options: []option{
			group, topicOption, routeOption,
			required("s", "timestamp", kindTime, timeSyntax+"; -1 is the end"),
			opt("f", "force", kindBool, "also move offsets forward (default true)"),
			opt("b", "broker", kindName, "with -q, the broker as host:port"),
			opt("q", "queue", kindInt32, "with -b, only this queue"),
			opt("o", "offset", kindInt64, "with -q, move to this offset instead of the time"),
		},
	}, {
		name: "skipAccumulatedMessage", brief: "Moves a consumer group's offsets to the end of a topic.",
		example: "-g billing -t Orders",
		loss:    resetLoss,
		run:     skipAccumulatedMessage, json: true,
		options: []option{group, topicOption, routeOption, opt("f", "force", kindBool, "has no effect")},
	}, {
		name: "cloneGroupOffset", brief: "Copies the offsets of one consumer group to another.",
		example: "-s billing -d billing-v2 -t Orders",
		loss:    loses("The consumer group %s loses its own offsets in %s.", "d", "t"),
		run:     cloneGroupOffset,
		options: []option{
			required("s", "srcGroup", kindName, "source group"),
			required("d", "destGroup", kindName, "destination group"),
			topicOption, opt("o", "offline", kindText, "has no effect"),
		},
	}}
}

func resetOffsetByTime(t *tool) error {
	ms, err := t.timeOption("s")
	err = cmp.Or(err, t.opts.requires("q", "b"), t.opts.requires("b", "q"), t.opts.requires("o", "q"))
	if err != nil {
		return err
	}
	if at := time.UnixMilli(ms); ms != math.MaxInt64 && at.Sub(t.clock.Now()) > time.Minute {
		t.warnf("%s is in the future, so it means the end of the topic", at.In(t.zone).Format(time.RFC3339))
	}
	reset := adminclient.Reset{Group: t.opts.text("g"), Topic: t.opts.text("t"), Timestamp: ms}
	if t.opts.has("q") {
		return t.resetQueue(reset)
	}
	brokers, err := t.topicBrokers()
	if err != nil {
		return err
	}
	reset.Force = t.opts.bool("f", true)
	t.announceReset(reset, fmt.Sprintf("force[%t]", reset.Force))
	return t.resetTopic(brokers, reset)
}

func (t *tool) announceReset(r adminclient.Reset, detail string) {
	t.printf("start reset consumer offset by specified, group[%s], topic[%s], %s, "+
		"timestamp(string)[%s], timestamp(long)[%d]\n", r.Group, r.Topic, detail, t.opts.text("s"), r.Timestamp)
}

func skipAccumulatedMessage(t *tool) error {
	brokers, err := t.topicBrokers()
	if err != nil {
		return err
	}
	return t.resetTopic(brokers, adminclient.Reset{
		Group: t.opts.text("g"), Topic: t.opts.text("t"), Timestamp: adminclient.Latest, Force: true,
	})
}

// moveOffsets sends the requests of Apache's tool, unless a person has confirmed how much a reset
// skips.
func (t *tool) moveOffsets(brokers []adminclient.Broker, reset adminclient.Reset) (map[body.MessageQueue]int64, error) {
	if t.agreedReset == nil || !reset.Force {
		return t.client.ResetOffsets(t.ctx, brokers, reset)
	}
	if err := t.client.ApplyReset(t.ctx, t.agreedReset); err != nil {
		return nil, err
	}
	offsets := map[body.MessageQueue]int64{}
	for _, m := range t.agreedReset.Moves {
		offsets[m.Queue.MessageQueue] = m.To
	}
	return offsets, nil
}

func (t *tool) resetTopic(brokers []adminclient.Broker, reset adminclient.Reset) error {
	offsets, err := t.moveOffsets(brokers, reset)
	tb := t.table("%-40v  %-40v  %-40v",
		"#brokerName", "#queueId", "#offset")
	for _, q := range adminclient.SortedQueues(offsets) {
		tb.add(truncated{q.BrokerName, 32}, q.QueueID, offsets[q])
	}
	tb.end(nil)
	if err == nil {
		t.warnOfSkips(brokers, reset)
	}
	return err
}

func (t *tool) resetQueue(reset adminclient.Reset) (err error) {
	q := adminclient.Broker{Addr: t.opts.text("b")}.Queue(reset.Topic, t.opts.int32("q", 0))
	t.announceReset(reset, fmt.Sprintf("queueId[%d], broker[%s]", q.QueueID, q.Addr))
	offset := t.opts.int64("o", 0)
	if !t.opts.has("o") {
		if offset, err = t.client.OffsetAt(t.ctx, q, reset.Timestamp); err != nil {
			return err
		}
	}
	if err = t.client.ResetQueueOffset(t.ctx, q, reset.Group, offset); err == nil {
		t.warnOfSkips([]adminclient.Broker{{Addr: q.Addr}}, reset)
		t.printJSON(cli.Object{"offset": offset})
	}
	return t.confirm(err, "reset consumer offset to %d\n", offset)
}

func cloneGroupOffset(t *tool) error {
	from := t.opts.text("s")
	to := t.opts.text("d")
	topic := t.opts.text("t")
	err := t.conclude(t.client.CloneOffsets(t.ctx, topic, from, to))
	if err == nil && t.client.AwaitsReset(t.ctx, to, topic) {
		t.warnf("%s keeps its offsets in the queues whose last reset no consumer has followed yet; "+
			"castor consumer show names them", to)
	}
	return t.confirm(err, "clone group offset success. srcGroup[%s], destGroup=[%s], topic[%s]\n", from, to, topic)
}
