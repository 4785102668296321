package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

// runTraced runs a test whose traces go to the broker b, while its messages go to a.
func runTraced(t *testing.T, test func(*client)) {
	run(t, fake.Keys{"grpcTraceTopic": "traces"}, func(c *client) {
		c.SetTopic("traces", "NORMAL", fake.Queues("b", 1, 1))
		c.Start(c.s.Traces.Run)
		test(c)
	})
}

// traced compares the records of the next second. $NOW stands for its start, and | separates fields.
func (c *client) traced(want ...string) {
	c.Helper()
	readable := strings.NewReplacer("\x01", "|", "\x02", "\n", fmt.Sprint(time.Now().UnixMilli()), "$NOW")
	c.Pass(time.Second)
	got := ""
	for _, r := range c.B.Take(code.SendMessageV2) {
		got += readable.Replace(r.Body)
	}
	check.Equal(c, "records", strings.TrimSpace(got), strings.Join(want, "\n"))
}

func TestTracesOfAProducer(t *testing.T) {
	runTraced(t, func(c *client) {
		const first, second = "7F000004000000040000000000000064", "7F0000040000000400000000000000C8"
		stored := func(ids string) fake.Handler {
			return fake.Answer(fake.Fields{"msgId": ids, "queueId": "0", "queueOffset": "1"}, "")
		}
		pub := func(rest string) string { return "Pub|$NOW|DefaultRegion|t|t|id|" + rest + "|127.0.0.3 me" }
		c.A.On(code.SendMessageV2, stored(first), fake.Refuse(code.NoPermission))
		c.A.On(code.SendBatchMessage, stored(first+","+second))
		c.expect(mqv2.Code_OK, "SendMessage",
			`messages{$T body:"xy" system_properties{message_id:"id" tag:"paid" keys:"k" keys:"l" message_group:"o"}}`)
		c.open("SendMessage", "$M").next()
		c.expect(mqv2.Code_OK, "SendMessage", "$M $M")
		c.expect(mqv2.Code_OK, "EndTransaction", `$T message_id:"id" transaction_id:"1:2:a" resolution:ROLLBACK`)
		c.A.On(code.EndTransaction, fake.Refuse(code.NoPermission))
		c.open("EndTransaction", `$T message_id:"id" transaction_id:"1:2:a" resolution:COMMIT`).next()
		c.traced(pub("paid|k l|127.0.0.4:4|2|0|4|"+first+"|true"), pub("||a|1|0|0||false"),
			pub("||127.0.0.4:4|1|0|0|"+first+"|true"), pub("||127.0.0.4:4|1|0|0|"+second+"|true"),
			"EndTransaction|$NOW|DefaultRegion|t|t|id|||a|2|1:2:a|ROLLBACK_MESSAGE|false")
	})
}

func TestTracesOfAConsumer(t *testing.T) {
	runTraced(t, func(c *client) {
		m := record(1, message.PropUniqueKey, "id", message.PropKeys, "k")
		lease := fmt.Sprintf(`$T $G message_id:"id" receipt_handle:%q `, handle(1))
		ack := fmt.Sprintf(`$T $G entries{message_id:"id" receipt_handle:%q}`, handle(1))
		c.A.On(code.PopMessage, popped(m))
		c.A.On(code.ChangeMessageInvisibleTime, changed)
		c.A.On(code.ViewMessageByID, fake.Answer(nil, m))
		c.A.On(code.AckMessage, fake.Refuse(code.NoMessage), fake.Answer(nil, ""))
		c.join(consumer)
		c.open("ReceiveMessage", `$G $Q auto_renew:true long_polling_timeout{seconds:5}`).delivers(1)
		for range 2 { // The second is not that of a push consumer.
			c.expect(mqv2.Code_OK, changeMethod, lease+"invisible_duration{seconds:1}")
		}
		c.expect(mqv2.Code_INVALID_RECEIPT_HANDLE, "AckMessage", ack)
		c.expect(mqv2.Code_OK, "AckMessage", ack)
		c.expect(mqv2.Code_OK, "ForwardMessageToDeadLetterQueue", lease)
		c.traced("SubBefore|$NOW|DefaultRegion|g|5-g|id|0|k|127.0.0.3 me",
			"SubAfter|5-g|id|2147483647|false||4|$NOW|g", "SubAfter|5-g|id|2147483647|true||0|$NOW|g",
			"SubAfter|5-g|id|2147483647|false||5|$NOW|g")
	})
}

func TestProbesAndTheTraceTopicHaveNoTraces(t *testing.T) {
	runTraced(t, func(c *client) {
		c.SetTopic(probe.Topic, "NORMAL", fake.Queues("a", 1, 1))
		for _, topic := range []string{probe.Topic, "traces"} {
			text := `messages{topic{name:%q} body:%q system_properties{message_id:"id"}}`
			c.open("SendMessage", fmt.Sprintf(text, topic, probe.Body)).next()
		}
		c.A.Count(code.SendMessageV2, 1)
		c.B.Count(code.SendMessageV2, 1)
		c.traced()
	})
}
