package mqadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/text/encoding"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/message"
)

// pullBatch is the number of messages requested by one pull.
const pullBatch = 32

func readCommands() []command {
	begin := opt("b", "beginTimestamp", kindTime, "earliest store time: "+timeSyntax)
	end := opt("e", "endTimestamp", kindTime, "only messages stored before this time")
	charset := opt("c", "charsetName", kindText, "charset of the bodies (default UTF-8)")
	tags := opt("s", "subExpression", kindTags, "only these tags, as TagA || TagB")
	return []command{{
		name: "printMsg", brief: "Prints the messages of a topic.",
		example: "-t Orders -b -15m",
		run:     printMsg,
		options: []option{
			topicOption, charset, tags, begin, end,
			opt("d", "printBody", kindBool, "print the bodies (default true)"),
			opt("l", "lmqParentTopic", kindText, "use the route of this topic"),
		},
	}, {
		name: "printMsgByQueue", brief: "Prints or counts the messages of a queue.",
		example: "-t Orders -a broker-a -i 0 -p true",
		run:     printMsgByQueue,
		options: []option{
			topicOption, required("a", "brokerName", kindName, "broker name"),
			required("i", "queueId", kindInt32, "queue"), charset, tags, begin, end,
			opt("p", "print msg", kindBool, "print the messages (default false)"),
			opt("d", "printBody", kindBool, "with -p, print the bodies (default false)"),
			opt("f", "calculate", kindBool, "count the messages by tag (default false)"),
		},
	}, {
		name: "consumeMessage", brief: "Reads and prints messages of a topic without committing offsets.",
		example: "-t Orders -c 10",
		run:     consumeMessage,
		options: []option{
			topicOption, opt("b", "brokerName", kindName, "only this broker name"),
			opt("i", "queueId", kindInt32, "with -b, only this queue"),
			opt("o", "offset", kindInt64, "with -i, start at this offset"),
			opt("g", "consumerGroup", kindText, "read as this group"),
			opt("s", "beginTimestamp", kindTime, begin.brief),
			opt("e", "endTimestamp", kindTime, "end with the first message stored at or after this time"),
			opt("c", "MessageNumber", kindInt64, "messages per queue (default 128)"),
		},
	}}
}

// offsetRange returns the offsets for two time options, which default to the ends of the queue.
func (t *tool) offsetRange(q adminclient.Queue, beginKey, endKey string) (begin, end int64, err error) {
	offset := func(key string, fallback func(context.Context, adminclient.Queue) (int64, error)) (int64, error) {
		if !t.opts.has(key) {
			return fallback(t.ctx, q)
		}
		ms, err := t.timeOption(key)
		if err != nil {
			return 0, err
		}
		return t.client.OffsetAt(t.ctx, q, ms)
	}
	if _, _, err = t.timeRange(beginKey, endKey); err != nil {
		return 0, 0, err
	}
	if begin, err = offset(beginKey, t.client.MinOffset); err == nil {
		end, err = offset(endKey, t.client.MaxOffset)
	}
	return begin, end, err
}

// scan calls f for the messages in [offset, end) that have the tags of -s.
func (t *tool) scan(q adminclient.Queue, offset, end int64, f func(*adminclient.Message)) error {
	tags := t.opts.text("s")
	for offset < end {
		r, err := t.client.Pull(t.ctx, q, adminclient.PullOptions{Offset: offset, Limit: pullBatch, Tags: tags})
		if err != nil {
			return err
		}
		for _, m := range r.Messages {
			if m.OffsetIn(q) < end {
				f(m)
			}
		}
		if r.Status == adminclient.NoNewMessage || r.NextOffset <= offset {
			t.printEndOfQueue(q, r.Status, offset)
			break
		}
		offset = r.NextOffset
	}
	return nil
}

func (t *tool) printEndOfQueue(q adminclient.Queue, status adminclient.PullStatus, offset int64) {
	if status != adminclient.NoNewMessage || !t.wantsJSON() { // The usual end deserves no warning.
		t.remarkf("%s print msg finished. status=%s, offset=%d", queueText(q.MessageQueue), status, offset)
	}
}

func printMsg(t *tool) error {
	charset, err := t.bodyCharset("c", t.opts.bool("d", true))
	if err != nil {
		return err
	}
	queues, err := t.client.ReadQueues(t.ctx, cmp.Or(t.opts.text("l"), t.opts.text("t")))
	if err != nil {
		return err
	}
	for _, q := range queues {
		q.Topic = t.opts.text("t")
		if !q.CanExist() {
			continue
		}
		begin, end, err := t.offsetRange(q, "b", "e")
		if err != nil {
			return err
		}
		t.printf("minOffset=%d, maxOffset=%d, %s\n", begin, end, queueText(q.MessageQueue))
		if err := t.scan(q, begin, end, func(m *adminclient.Message) { t.printMessageLine(m, charset) }); err != nil {
			return err
		}
		t.printf("--------------------------------------------------------\n")
	}
	return nil
}

func printMsgByQueue(t *tool) error {
	printMessages := t.opts.bool("p", false)
	charset, err := t.bodyCharset("c", printMessages && t.opts.bool("d", false))
	if err != nil {
		return err
	}
	q, err := t.client.TopicQueue(t.ctx, t.opts.text("t"), t.opts.text("a"), t.opts.int32("i", 0))
	if err != nil {
		return err
	}
	begin, end, err := t.offsetRange(q, "b", "e")
	if err != nil {
		return err
	}
	counts := map[string]int{}
	err = t.scan(q, begin, end, func(m *adminclient.Message) {
		if tag, ok := m.Properties[message.PropTags]; ok {
			counts[tag]++
		}
		if printMessages {
			t.printMessageLine(m, charset)
		}
	})
	if err == nil && t.opts.bool("f", false) {
		t.printTagCounts(counts)
	}
	return err
}

func (t *tool) printTagCounts(counts map[string]int) {
	mostFrequentFirst := func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) }
	for _, tag := range slices.SortedFunc(maps.Keys(counts), mostFrequentFirst) {
		t.printf("Tag: %-30s Count: %d\n", tag, counts[tag])
	}
	t.printJSON(cli.Object{"tagCounts": counts})
}

// selectQueues lists the queues of the topic -t that match the broker name -b and the queue id -i.
func (t *tool) selectQueues(
	list func(context.Context, string) ([]adminclient.Queue, error),
) ([]adminclient.Queue, error) {
	if err := t.opts.requires("i", "b"); err != nil {
		return nil, err
	}
	queues, err := list(t.ctx, t.opts.text("t"))
	if err != nil {
		return nil, err
	}
	if q := queues[0]; q.IsLogical() && t.opts.textOr("b", q.BrokerName) != q.BrokerName {
		return nil, fmt.Errorf("%s is a static topic, whose queues have the broker name %s; "+
			"give that name with -b, or leave -b out", q.Topic, q.BrokerName)
	}
	queues = slices.DeleteFunc(queues, func(q adminclient.Queue) bool {
		return q.BrokerName != t.opts.textOr("b", q.BrokerName) || q.QueueID != t.opts.int32("i", q.QueueID)
	})
	if len(queues) == 0 {
		return nil, fmt.Errorf("the topic has no such queue on broker %q", t.opts.text("b"))
	}
	return queues, nil
}

func consumeMessage(t *tool) error {
	if err := t.opts.requires("o", "i"); err != nil {
		return err
	}
	limit := t.opts.int64("c", 128)
	if limit <= 0 {
		return fmt.Errorf("option -c wants a number above 0, not %d", limit)
	}
	queues, err := t.selectQueues(t.client.ReadQueues)
	if err != nil {
		return err
	}
	for _, q := range queues {
		if err := t.consumeQueue(q, t.opts.text("g"), limit); err != nil {
			return err
		}
	}
	return nil
}

// consumeQueue prints up to limit messages. As in Apache's tool, the range includes its end.
func (t *tool) consumeQueue(q adminclient.Queue, group string, limit int64) error {
	offset, last, err := t.offsetRange(q, "s", "e")
	if err != nil {
		return err
	}
	if offset = max(offset, t.opts.int64("o", 0)); offset > last {
		t.remarkf("%s no matched msg, offset=%d", queueText(q.MessageQueue), offset)
		return nil
	}
	left := last - offset + 1
	if q.IsLogical() { // Its offsets have gaps, so the messages are counted.
		left = limit
	} else if last-offset > limit {
		t.remarkf("only the older %d messages will be shown", limit)
		last = offset + limit - 1
	}
	for offset <= last && left > 0 {
		batch := int32(min(last-offset+1, left, pullBatch))
		r, err := t.client.Pull(t.ctx, q, adminclient.PullOptions{Offset: offset, Limit: batch, Group: group})
		if err != nil {
			return err
		}
		if r.Status == adminclient.Found {
			t.printf("Consume ok\n")
		} else if r.Status != adminclient.NoMatch {
			t.printEndOfQueue(q, r.Status, offset)
			break
		}
		for _, m := range r.Messages {
			t.printMessageLine(m, encoding.Nop)
		}
		offset = r.NextOffset
		left = left - int64(len(r.Messages))
	}
	return nil
}
