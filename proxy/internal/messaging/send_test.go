package messaging

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
)

// stored answers a send with the CommitLog offset 256 and the queue offset 7.
var stored = fake.Answer(fake.Fields{
	"msgId": "7F000004000000040000000000000100", "queueId": "0", "queueOffset": "7", "recallHandle": "r",
}, "")

func sending(topic, system string) string {
	return fmt.Sprintf(`messages{topic{name:%q} body:"x" system_properties{message_id:"id" %s}}`, topic, system)
}

func TestChooseQueue(t *testing.T) {
	shards := []upstream.Shard{{Broker: "a", Writable: 2}, {Broker: "b"}, {Broker: "c", Writable: 3}}
	all := strings.Fields("a0 a1 c0 c1 c2")
	for healthy, rotation := range map[string][]string{"abc": all, "bc": all[2:], "a": all[:2], "b": all, "": all} {
		isHealthy := func(broker string) bool { return strings.Contains(healthy, broker) }
		choose := func(group string, turn int) string {
			broker, id := chooseQueue(shards, group, uint32(turn), isHealthy)
			return fmt.Sprint(broker, id)
		}
		for turn := range 30 {
			check.Equal(t, "rotation over "+healthy, choose("", turn), rotation[turn%len(rotation)])
			// A message group must stay in its queue, or its messages would overtake each other.
			group := fmt.Sprint("order", turn)
			check.Equal(t, group+" with "+healthy, choose(group, turn), all[rocketmq.QueueOfGroup(group, 5)])
		}
	}
}

func TestSendStoresInOrderUntilOneFails(t *testing.T) {
	run(t, nil, func(c *client) {
		const entry = `entries{$OK message_id:"id" transaction_id:"id" offset:7 recall_handle:"r"}`
		delayed := sending("t", "delivery_timestamp{seconds:1}") // Such messages travel one by one.
		c.A.On(code.SendMessageV2, stored)
		c.open("SendMessage", delayed+delayed).is("$OK" + entry + entry)
		c.expect(mqv2.Code_OK, "SendMessage", "$M")
		sent := c.A.Count(code.SendMessageV2, 3)
		sent[0].Expect(c, "a=t", "b=t", "n=a", "e="+sent[1].Fields["e"])
		check.Equal(c, "body", sent[0].Body, "x")
		check.Equal(c, "the next request takes the next queue", sent[2].Fields["e"] != sent[0].Fields["e"], true)

		c.A.On(code.SendMessageV2, stored, fake.Refuse(code.FlushDiskTimeout), stored)
		answer := c.open("SendMessage", strings.Repeat(delayed, 3)).next().(*mqv2.SendMessageResponse)
		check.Equal(c, "codes",
			fmt.Sprint(answer.Status.Code, answer.Entries[0].Status.Code, answer.Entries[2].Status.Code),
			"MULTIPLE_RESULTS OK MASTER_PERSISTENCE_TIMEOUT")
		c.A.Count(code.SendMessageV2, 2)
		c.counted("SendMessage MULTIPLE_RESULTS")

		c.A.On(code.SendMessageV2, fake.Answer(fake.Fields{"queueOffset": "x"}, ""))
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, "SendMessage", "$M")
	})
}

func TestARefusedSendStoresNothing(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.SendMessageV2, stored)
		c.SetTopic("closed", "", fake.Queues("a", 1, 0))
		c.SetTopic("fifo", "FIFO", fake.Queues("a", 1, 1))
		for text, want := range map[string]mqv2.Code{
			"":                             mqv2.Code_MESSAGE_CORRUPTED,
			strings.Repeat("$M", 1025):     mqv2.Code_MESSAGE_CORRUPTED,
			"$M" + sending("wide", ""):     mqv2.Code_MESSAGE_CORRUPTED,
			"$M" + sending("t", `tag:"|"`): mqv2.Code_ILLEGAL_MESSAGE_TAG,
			sending("missing", ""):         mqv2.Code_TOPIC_NOT_FOUND,
			sending("closed", ""):          mqv2.Code_FORBIDDEN,

			sending("fifo", `message_group:"m"`) + sending("fifo", ""): mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
		} {
			c.expect(want, "SendMessage", text)
		}
		c.A.Count(code.SendMessageV2, 0)
		c.A.On(code.SendBatchMessage, stored)
		c.expect(mqv2.Code_OK, "SendMessage", strings.Repeat("$M", 1024))
		c.A.Count(code.SendBatchMessage, 1)
	})
}

func TestNeighboursForOneQueueTravelAsABatch(t *testing.T) {
	run(t, nil, func(c *client) {
		send := func(text string) (outcomes []string) {
			for _, e := range c.open("SendMessage", text).next().(*mqv2.SendMessageResponse).Entries {
				outcomes = append(outcomes, fmt.Sprint(e.Status.Code, e.Offset))
			}
			return outcomes
		}
		c.A.On(code.SendMessageV2, stored)
		c.A.On(code.SendBatchMessage, stored)
		check.Equal(c, "entries", fmt.Sprint(send("$M $M"+sending("t", "priority:1")+"$M")), "[OK 7 OK 8 OK 7 OK 7]")
		batch := message.Batch(c.A.One(code.SendBatchMessage, "b=t", "m=true", "i=").Body)
		check.Equal(c, "messages of the batch", check.Must(batch.Count()), 2)
		c.A.Count(code.SendMessageV2, 2)

		c.A.On(code.SendBatchMessage, fake.Refuse(code.FlushDiskTimeout))
		check.Equal(c, "after a failure", fmt.Sprint(send("$M $M"+sending("t", "priority:1"))),
			"[MASTER_PERSISTENCE_TIMEOUT 0 MASTER_PERSISTENCE_TIMEOUT 0 MASTER_PERSISTENCE_TIMEOUT 0]")
		c.A.Count(code.SendMessageV2, 0)

		c.A.On(code.SendBatchMessage, fake.Refuse(code.MessageIllegal))
		check.Equal(c, "a refused batch, one by one", fmt.Sprint(send("$M $M")), "[OK 7 OK 7]")
		c.A.Count(code.SendMessageV2, 2)
		c.A.Count(code.SendBatchMessage, 2)

		c.SetTopic("once", "", fake.Queues("a", 1, 1))
		c.A.On(code.GetTopicConfig, fake.Answer(nil, `{"attributes":{"dedup.window.seconds":"60"}}`))
		send(sending("once", "") + sending("once", ""))
		c.A.Count(code.SendMessageV2, 2)
	})
}

func TestABatchEndsWithItsQueueAndItsSize(t *testing.T) {
	to := func(broker string, queueID int32, bytes int) *convert.Outgoing {
		out := &convert.Outgoing{Type: mqv2.MessageType_FIFO, Body: make([]byte, bytes)}
		out.Header.BName, out.Header.QueueID = broker, queueID
		return out
	}
	small, compressed := to("a", 0, 1), to("a", 0, 1)
	compressed.Header.SysFlag = message.FlagCompressed
	for name, third := range map[string]*convert.Outgoing{
		"queue": to("a", 1, 1), "broker": to("b", 0, 1), "size": to("a", 0, maxBatchBytes), "flag": compressed,
	} {
		check.Equal(t, name, batchLength([]*convert.Outgoing{small, small, third, small}), 2)
		check.Equal(t, name+" first", batchLength([]*convert.Outgoing{third, small}), 1)
	}
	check.Equal(t, "no writable queue", batchLength([]*convert.Outgoing{to("", 0, 1), to("", 0, 1)}), 1)
}

func TestMessageTypeCheck(t *testing.T) {
	for enabled, want := range map[string]mqv2.Code{
		"true": mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "false": mqv2.Code_OK,
	} {
		run(t, fake.Keys{"enableTopicMessageTypeCheck": enabled}, func(c *client) {
			c.A.On(code.SendMessageV2, stored)
			c.SetTopic("t", "FIFO", fake.Queues("a", 1, 1))
			c.expect(want, "SendMessage", "$M")
			c.SetTopic("t", "NORMAL", fake.Queues("a", 1, 1))
			c.expect(mqv2.Code_OK, "SendMessage", "$M")
			c.SetTopic("%DLQ%g", "FIFO", fake.Queues("a", 1, 1))
			c.expect(mqv2.Code_OK, "SendMessage", sending("%DLQ%g", ""))
		})
	}
}

func TestAnExpandedBodyIsCharged(t *testing.T) {
	run(t, nil, func(c *client) {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err := w.Write(make([]byte, 50_000))
		check.NoError(c, errors.Join(err, w.Close()))
		req := parse("SendMessage", "Request", sending("t", "body_encoding:GZIP")).(*mqv2.SendMessageRequest)
		req.Messages[0].Body = packed.Bytes()
		c.A.On(code.SendMessageV2, stored)
		size := int64(proto.Size(req) + 7*fieldSize + 50_000 - packed.Len())
		for limit, want := range map[int64]mqv2.Code{size: mqv2.Code_OK, size - 1: mqv2.Code_TOO_MANY_REQUESTS} {
			c.s.Requests.Limit = limit
			c.start("SendMessage", req).has(want)
		}
	})
}

func TestTransactions(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.SendMessageV2, stored)
		prepared := sending("t", "message_type:TRANSACTION")
		c.open("SendMessage", prepared).
			is(`$OK entries{$OK message_id:"id" transaction_id:"256:7:a" offset:7 recall_handle:"r"}`)

		c.join(`settings{publishing{}}`)
		c.expect(mqv2.Code_OK, "SendMessage", "$M")
		c.A.Count(code.HeartBeat, 0)
		c.expect(mqv2.Code_OK, "SendMessage", prepared)
		c.expect(mqv2.Code_OK, "SendMessage", prepared)
		check.Equal(c, "producer groups", len(c.heartbeat().ProducerDataSet), 1)

		const end = `$T message_id:"id" transaction_id:"256:7:a" `
		for text, fields := range map[string][]string{
			"resolution:COMMIT": {"commitOrRollback=8", "commitLogOffset=256", "tranStateTableOffset=7", "msgId=id"},
			"resolution:ROLLBACK source:SOURCE_SERVER_CHECK": {"commitOrRollback=12", "fromTransactionCheck=true"},
			"": {"commitOrRollback=0", "producerGroup=t"},
		} {
			c.expect(mqv2.Code_OK, "EndTransaction", end+text)
			check.Equal(c, "awaits the broker", c.A.One(code.EndTransaction, fields...).Oneway, false)
		}
		c.expect(mqv2.Code_INVALID_TRANSACTION_ID, "EndTransaction", "$T")
		c.A.On(code.EndTransaction, fake.Refuse(code.FlushSlaveTimeout))
		c.expect(mqv2.Code_SLAVE_PERSISTENCE_TIMEOUT, "EndTransaction", end)
	})
}

func TestATransactionNeedsRoomForTheConnectionThatChecksIt(t *testing.T) {
	run(t, nil, func(c *client) {
		budget := &c.Cluster.ClientLinks
		budget.Limit = 1
		budget.Add(owner, 1)
		c.A.On(code.SendMessageV2, stored)
		prepared := sending("t", "message_type:TRANSACTION")
		c.join(producer)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, "SendMessage", prepared)
		c.A.Count(code.SendMessageV2, 0)
		c.expect(mqv2.Code_OK, "SendMessage", "$M")

		budget.Release(owner, 1)
		c.expect(mqv2.Code_OK, "SendMessage", prepared)
	})
}

func TestRecall(t *testing.T) {
	run(t, nil, func(c *client) {
		h := string(rocketmq.RecallHandle{Topic: "t", BrokerName: "b", DueMs: 1, UniqueKey: "id"}.Append(nil))
		text := fmt.Sprintf("$T recall_handle:%q", h)
		c.SetTopic("t", "NORMAL", fake.Queues("b", 1, 1))
		c.expect(mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "RecallMessage", text)
		c.SetTopic("t", "DELAY", fake.Queues("b", 1, 1))
		c.expect(mqv2.Code_BAD_REQUEST, "RecallMessage", "$T")
		c.open("RecallMessage", text).is(`$OK message_id:"id"`)
		c.B.One(code.RecallMessage, "topic=t", "recallHandle="+h)
		c.B.On(code.RecallMessage, fake.Refuse(code.NoPermission))
		c.expect(mqv2.Code_FORBIDDEN, "RecallMessage", text)
	})
}
