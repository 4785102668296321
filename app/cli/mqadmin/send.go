package mqadmin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

const sendRowFormat = "%-32v  %-4v  %-20v    %v"

func sendCommands() []command {
	return []command{{
		name: "sendMessage", brief: "Sends a message.",
		example: "-t Orders -k order-42 -p hello",
		run:     sendMessage, json: true,
		options: []option{
			topicOption, required("p", "body", kindText, "body"),
			opt("k", "key", kindText, "keys, separated by spaces"), opt("c", "tags", kindText, "tag"),
			opt("b", "broker", kindName, "send to this broker name"),
			opt("i", "qid", kindInt32, "with -b, send to this queue"),
			opt("m", "msgTraceEnable", kindBool, "must be false: this tool writes no traces"),
		},
	}, {
		name: "checkMsgSendRT", brief: "Sends messages and shows the latency of each.",
		example: "-t Orders -a 10",
		run:     checkMsgSendRT, json: true,
		options: []option{
			topicOption, opt("a", "amount", kindInt64, "number of messages (default 100)"),
			opt("s", "size", kindInt32, "bytes per message (default 128)"),
		},
	}}
}

func sendMessage(t *tool) error {
	if t.opts.bool("m", false) {
		return errors.New("this tool writes no message traces: leave -m out")
	}
	queues, err := t.selectQueues(t.client.WriteQueues)
	if err != nil {
		return err
	}
	i := rand.Int32N(int32(len(queues)))
	if key := t.opts.text("k"); key != "" && len(queues) > 1 && t.client.IsCompacted(t.ctx, queues[0]) {
		i = rocketmq.QueueOfGroup(key, int32(len(queues))) // As castor produce and the proxy choose it.
	}
	r, err := t.client.Send(t.ctx, queues[i], adminclient.Outgoing{
		Body:       []byte(t.opts.text("p")),
		Properties: map[string]string{message.PropKeys: t.opts.text("k"), message.PropTags: t.opts.text("c")},
	})
	if err != nil {
		return err
	}
	tb := t.table(sendRowFormat, "#Broker Name", "#QID", "#Send Result", "#MsgId")
	tb.add(r.Queue.BrokerName, r.Queue.QueueID, r.Status, r.ID)
	tb.end(nil)
	return checkAcknowledged(r)
}

func checkAcknowledged(r *adminclient.SendResult) error {
	if r.Status != "SEND_OK" {
		return fmt.Errorf("the master stored the message but did not confirm it: %s", r.Status)
	}
	return nil
}

func (t *tool) resend(m *adminclient.Message) error {
	queues, err := t.client.WriteQueues(t.ctx, m.Topic())
	if err != nil {
		return err
	}
	out := m.Copy(m.Topic())
	own := m.Broker.Queue(m.Topic(), m.Record.QueueID())
	isOwn := func(q adminclient.Queue) bool { return q.Addr == own.Addr && q.QueueID == own.QueueID }
	if i := slices.IndexFunc(queues, isOwn); i >= 0 {
		queues = queues[i : i+1]
		out.KeepsQueue = true
	} else if t.client.IsCompacted(t.ctx, queues[0]) { // Its key stays in its queue.
		queues = []adminclient.Queue{own}
	}
	r, err := t.client.Send(t.ctx, queues[rand.IntN(len(queues))], out)
	if err != nil {
		return err
	}
	t.printf("prepare resend msg. originalMsgId=%s\n", m.ID())
	t.printf("%s\n", resultText(r))
	t.collect(cli.Object{"originalMsgId": m.ID(), "sendResult": resultObject(r)})
	return checkAcknowledged(r)
}

// resultText formats a result as Java's SendResult does.
func resultText(r *adminclient.SendResult) string {
	return fmt.Sprintf("SendResult [sendStatus=%s, msgId=%s, offsetMsgId=%s, messageQueue=%s, queueOffset=%d, "+
		"recallHandle=null]", r.Status, r.ID, r.OffsetID, queueText(r.Queue), r.Offset)
}

func resultObject(r *adminclient.SendResult) cli.Object {
	return cli.Members(r.Queue, cli.Object{
		"sendStatus": r.Status, "msgId": r.ID, "offsetMsgId": r.OffsetID, "queueOffset": r.Offset,
	})
}

// probeOptions returns the number of messages to send, from the option key, and their size, from -s.
func (t *tool) probeOptions(key string, fallback int64) (amount int64, size int, _ error) {
	const maxSize = 4 << 20
	amount = t.opts.int64(key, fallback)
	size = int(t.opts.int64("s", 128))
	if amount <= 0 || size <= 0 || size > maxSize {
		return 0, 0, fmt.Errorf("options -%s and -s must be positive, and -s at most %d", key, maxSize)
	}
	return amount, size, nil
}

// timedSend sends a body, and fails unless it is confirmed. The result is nil if it was not stored.
func (t *tool) timedSend(q adminclient.Queue, body []byte) (*adminclient.SendResult, time.Duration, error) {
	start := t.clock.Now()
	r, err := t.client.Send(t.ctx, q, adminclient.Outgoing{Body: body})
	if err == nil {
		err = checkAcknowledged(r)
	}
	return r, t.clock.Now().Sub(start), err
}

func checkMsgSendRT(t *tool) error {
	amount, size, err := t.probeOptions("a", 100)
	if err != nil {
		return err
	}
	queues, err := t.client.WriteQueues(t.ctx, t.opts.text("t"))
	if err != nil {
		return err
	}
	tb := t.table(sendRowFormat, "#Broker Name", "#QID", "#Send Result", "#RT")
	body := bytes.Repeat([]byte("hello"), size/5+1)[:size]
	var total time.Duration
	var firstErr error
	var sent int64
	for ; sent < amount && t.ctx.Err() == nil; sent++ {
		q := queues[sent%int64(len(queues))]
		_, elapsed, err := t.timedSend(q, body)
		if sent > 0 { // The first send includes the connection setup.
			total += elapsed
		}
		firstErr = cmp.Or(firstErr, err)
		tb.add(q.BrokerName, q.QueueID, err == nil, elapsed.Milliseconds())
	}
	tb.end(func() { t.printf("Avg RT: %.2f\n", total.Seconds()*1000/float64(max(1, sent-1))) })
	return cmp.Or(firstErr, t.ctx.Err())
}
