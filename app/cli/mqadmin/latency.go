package mqadmin

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
)

// Both commands send to the topic that has a broker's name, which only that broker serves.
func latencyCommands() []command {
	return []command{{
		name: "sendMsgStatus", brief: "Sends messages to a broker and shows the result of each.",
		example: "-b broker-a -c 10",
		run:     listing(sendMsgStatus),
		options: []option{
			required("b", "brokerName", kindName, "broker name"),
			opt("s", "messageSize", kindInt32, "bytes per message (default 128)"),
			opt("c", "count", kindInt32, "number of messages (default 50)"), addedJSON,
		},
	}, {
		name: "clusterRT", brief: "Shows the mean send latency of every broker, until it is interrupted.",
		example: "-c DefaultCluster -i 0",
		run:     clusterRT,
		options: []option{
			opt("a", "amount", kindInt64, "messages per broker and round (default 100)"),
			opt("s", "size", kindInt32, "bytes per message (default 128)"),
			opt("c", "cluster", kindName, "only this cluster"),
			opt("p", "print log", kindBool, "print log lines, with the time in GMT+8"),
			opt("m", "machine room", kindText, "with -p, a label for each line (default noname)"),
			opt("i", "interval", kindInt32, "seconds between rounds (default 10); 0 runs one round"),
		},
	}}
}

func sendMsgStatus(t *tool) error {
	const word = "hello jodie" // Java: SendMsgStatusCommand, which rounds the size up to whole words.
	count, size, err := t.probeOptions("c", 50)
	if err != nil {
		return err
	}
	queues, err := t.client.WriteQueues(t.ctx, t.opts.text("b"))
	if err != nil {
		return err
	}
	if r, _, err := t.timedSend(queues[0], []byte(word+word)); r == nil { // It opens the connection.
		return err
	}
	body := bytes.Repeat([]byte(word), (size+len(word)-1)/len(word))
	var unconfirmed error
	for i := range count {
		r, elapsed, err := t.timedSend(queues[(i+1)%int64(len(queues))], body)
		if r == nil {
			return err
		}
		t.printf("rt=%dms, SendResult=%s\n", elapsed.Milliseconds(), resultText(r))
		t.collect(cli.Object{"rtMs": elapsed.Seconds() * 1000, "sendResult": resultObject(r)})
		unconfirmed = cmp.Or(unconfirmed, err)
	}
	return unconfirmed
}

func clusterRT(t *tool) error {
	amount, size, err := t.probeOptions("a", 100)
	if err != nil {
		return err
	}
	brokers, err := t.client.Brokers(t.ctx, t.opts.text("c"))
	if err != nil {
		return err
	}
	brokers = adminclient.OnePerName(adminclient.WithoutStandbys(brokers))
	asLog := t.opts.bool("p", false)
	body := bytes.Repeat([]byte("a"), size)
	if !asLog {
		t.printf("%-24s  %-24s  %-4s  %-8s  %-8s\n",
			"#Cluster Name", "#Broker Name", "#RT", "#successCount", "#failCount")
	}
	t.opts.given[intervalOption.key()] = t.opts.textOr(intervalOption.key(), "10")
	return repeating(listing(func(t *tool) (failed error) {
		for _, b := range brokers {
			meanMs, confirmed, err := t.measure(b.Name, amount, body)
			if t.ctx.Err() != nil {
				return failed
			}
			t.collect(cli.Object{
				"clusterName": b.Cluster, "brokerName": b.Name, "rtMs": cli.Known(meanMs, confirmed > 0),
				"successCount": confirmed, "failCount": amount - confirmed,
			})
			if asLog {
				now := t.clock.Now().In(time.FixedZone("GMT+8", 8*3600)).Format(layoutSeconds)
				t.printf("%s|%s|%s|%s|%.0f\n", now, t.opts.textOr("m", "noname"), b.Cluster, b.Name, math.Round(meanMs))
			} else {
				t.printf("%-24s  %-24s  %-8s  %-16d  %-16d\n",
					b.Cluster, b.Name, twoPlaces(meanMs), confirmed, amount-confirmed)
			}
			if err != nil && failed == nil {
				failed = fmt.Errorf("%s: %w", b.Name, err)
			}
		}
		return failed
	}))(t)
}

// measure sends to one broker. The mean leaves out the first of several sends, which may connect.
func (t *tool) measure(broker string, amount int64, body []byte) (meanMs float64, confirmed int64, failed error) {
	queues, err := t.client.WriteQueues(t.ctx, broker)
	queues = slices.DeleteFunc(queues, func(q adminclient.Queue) bool { return q.BrokerName != broker })
	if len(queues) == 0 {
		return 0, 0, cmp.Or(err, fmt.Errorf("the broker takes no messages of the topic %s", broker))
	}
	var total time.Duration
	for i := int64(0); i < amount && t.ctx.Err() == nil; i++ {
		_, elapsed, err := t.timedSend(queues[i%int64(len(queues))], body)
		if failed = cmp.Or(failed, err); err == nil {
			confirmed++
		}
		if i > 0 || amount == 1 {
			total += elapsed
		}
	}
	return total.Seconds() * 1000 / float64(max(1, amount-1)), confirmed, failed
}
