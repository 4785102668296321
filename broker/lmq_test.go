package broker

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const multiDispatch = message.PropMultiDispatch

// inLMQ returns the body and the list of offsets of each message in an LMQ.
func (b *testBroker) inLMQ(name string) string {
	b.t.Helper()
	var all []string
	for _, v := range b.all(name, 0) {
		all = append(all, string(v.Body())+"@"+string(v.Properties().Lookup(rocketmq.PropMultiOffsets)))
	}
	return strings.Join(all, " ")
}

func (b *testBroker) awaitLMQ(name, want string) {
	b.t.Helper()
	b.until(name+" holds "+want, func() bool { return b.inLMQ(name) == want })
}

func TestEveryKindOfSendReachesItsLMQs(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"messageDelayLevel": "1s"})
	b.client.send("T", 0, "plain", multiDispatch, "%LMQ%a,%LMQ%b/+/#,%LMQ%a,", rocketmq.PropMultiOffsets, "7,7,7")
	batch := message.AppendBatchItem(nil, 0, []byte("first"), message.Props(propText(multiDispatch, "%LMQ%a")))
	batch = message.AppendBatchItem(batch, 0, []byte("none"), nil)
	batch = message.AppendBatchItem(batch, 0, []byte("second"), message.Props(propText(multiDispatch, "%LMQ%a")))
	b.client.ok(code.SendBatchMessage, &header.SendMessageRequestV2{Topic: "T", Batch: header.Some(true)}, batch)
	b.awaitLMQ("%LMQ%a", "plain@0,0,0 first@1 second@2")

	b.restart()
	b.client.send("%RETRY%G", 0, "retry", multiDispatch, "%LMQ%b/+/#", rocketmq.PropMultiOffsets, "1")
	b.client.send("T", 1, "timer", multiDispatch, "%LMQ%b/+/#,%LMQ%c", message.PropTimerDelayMs, "50")
	b.awaitLMQ("%LMQ%b/+/#", "plain@0,0,0 timer@1,0")
	b.client.send("T", 1, "delayed", multiDispatch, "%LMQ%c", message.PropDelay, "1")
	b.awaitLMQ("%LMQ%c", "timer@1,0 delayed@1")

	b.client.send("T", 2, "lite", rocketmq.PropLiteTopic, "s-1", multiDispatch, "%LMQ%a")
	b.awaitLMQ("%LMQ%$T$s-1", "lite@0")
	b.awaitLMQ("%LMQ%a", "plain@0,0,0 first@1 second@2")
}

func TestBadNamesOfLMQsAreRefused(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("T", 0, "creates the topic")
	for props, remark := range map[string]string{
		propText(multiDispatch, "%LMQ%a,b"):                         `lists "b"`,
		propText(multiDispatch, "%LMQ%a,,%LMQ%b"):                   `lists ""`,
		propText(multiDispatch, "%LMQ%"):                            "followed by a name",
		propText(multiDispatch, "%LMQ%"+strings.Repeat("x", 508)):   "exceeds 512 bytes",
		propText(multiDispatch, "%LMQ%a\x01b"):                      "U+0001",
		propText(multiDispatch, "%LMQ%$Other$x"):                    "reserved for a lite topic",
		propText(multiDispatch, "%LMQ%$T$x$y"):                      "reserved for a lite topic",
		propText(multiDispatch, "%LMQ%$T$x.y"):                      "letters, digits",
		propText(multiDispatch, strings.Repeat("%LMQ%a,", 1500)):    "no room for the offsets",
		propText(rocketmq.PropLiteTopic, "a$b"):                     "letters, digits",
		propText(rocketmq.PropLiteTopic, "a,%LMQ%b"):                "letters, digits",
		propText(rocketmq.PropLiteTopic, strings.Repeat("x", 1000)): "too long",
	} {
		h := header.SendMessageRequestV2{Topic: "T", Properties: props}
		b.client.refused(code.SendMessageV2, &h, "x", code.MessageIllegal, remark)
		h = header.SendMessageRequestV2{Topic: "T", Batch: header.Some(true)}
		batch := message.AppendBatchItem(nil, 0, []byte("x"), message.Props(props))
		b.client.refused(code.SendBatchMessage, &h, batch, code.MessageIllegal, remark)
	}
	h := header.SendMessageRequestV2{Topic: "T", Batch: header.Some(true)}
	h.Properties = propText(multiDispatch, "%LMQ%a")
	batch := message.AppendBatchItem(nil, 0, []byte("x"), nil)
	b.client.refused(code.SendBatchMessage, &h, batch, code.MessageIllegal, "by the messages of a batch")
	b.awaitLMQ("%LMQ%a", "")
}

func TestQuotaOfLMQsRefusesOnlyNewOnes(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"enableLmqQuota": "true", "maxLmqConsumeQueueNum": "2"})
	b.client.send("T", 0, "1", multiDispatch, "%LMQ%a")
	b.client.send("T", 0, "2", rocketmq.PropLiteTopic, "x")
	for _, props := range []string{propText(multiDispatch, "%LMQ%a,%LMQ%b"), propText(rocketmq.PropLiteTopic, "y")} {
		h := header.SendMessageRequestV2{Topic: "T", Properties: props}
		b.client.refused(code.SendMessageV2, &h, "x", code.LMQQuotaExceeded, "than the 2 LMQs")
	}
	b.client.send("T", 0, "3", multiDispatch, "%LMQ%a")
	b.client.ok(code.UpdateBrokerConfig, nil, "enableLmqQuota=false")
	b.client.send("T", 0, "4", multiDispatch, "%LMQ%a,%LMQ%b")
	b.awaitLMQ("%LMQ%a", "1@0 3@1 4@2,0")
}
