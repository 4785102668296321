package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestCommitDeliversARepeatedHalfMessageWhoseFirstAttemptWasRolledBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		producer := b.client
		producer.ok(code.UpdateAndCreateTopic, newTopic("T", 4), nil)
		time.Sleep(22 * time.Second) // The next round of checks then comes before the client gives up waiting.
		producer.joinProducers("P")
		h := &header.SendMessageRequestV2{
			ProducerGroup: "P", Topic: "T", DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: 4,
			QueueID: 1, BornTimestamp: b.clk.NowMs(),
			Properties: propText("TRAN_MSG", "true", "PGROUP", "P", "UNIQ_KEY", "k"),
		}
		producer.ok(code.SendMessageV2, h, "paid")
		producer.answerCheck(producer.nextCheck(), message.FlagRollback)

		var sent header.SendMessageResponse
		repeated := rocketmq.WithFields(h, rocketmq.ToolRepeatedField, "true")
		check.NoError(t, producer.ok(code.SendMessageV2, repeated, "paid").Decode(&sent))
		_, offset, err := message.ParseID(sent.MsgID)
		check.NoError(t, err)
		producer.ok(code.EndTransaction, &header.EndTransactionRequest{
			ProducerGroup: "P", TranStateTableOffset: sent.QueueOffset, CommitLogOffset: offset,
			CommitOrRollback: message.FlagCommit, MsgID: "k",
		}, nil)
		check.Equal(t, "the messages", fmt.Sprint(bodies(b.all("T", 1))), "[paid]")
	})
}
