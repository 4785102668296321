package admin

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// failedGroup creates a group with one dead letter of the topic T.
func (m *member) failedGroup(c *cluster, group, options string) {
	c.must("updateSubGroup -c DefaultCluster -g "+group+options, "success")
	c.createTopic("%DLQ%" + group)
	m.call(c, code.SendMessage, testcluster.Send("%DLQ%"+group, 0, "RETRY_TOPIC", "T"), []byte("letter"))
	c.until("the dead letter", "exportDeadLetters --open -g "+group, "letter")
}

// consume brings the member online in a group, with a subscription to T alone.
func (m *member) consume(c *cluster, group string, kind body.ConsumeType, model body.MessageModel) {
	m.call(c, code.HeartBeat, &header.HeartbeatRequest{}, fastjson.Marshal(&body.HeartbeatData{
		ClientID: "10.0.0.9@test", ConsumerDataSet: []body.ConsumerData{{
			GroupName: group, ConsumeType: kind, MessageModel: model,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*", ExpressionType: "TAG"}},
		}},
	}))
}

func TestDeadLettersAreResentToTheGroupThatFailedThem(t *testing.T) {
	c := start(t)
	c.createTopic("T")
	m := c.join()
	for group, options := range map[string]string{"away": "", "pops": "", "locks": "", "strict": " -o true -r 0"} {
		m.failedGroup(c, group, options)
		switch group {
		case "pops":
			m.consume(c, group, body.ConsumePop, body.Clustering)
		case "locks": // A consumer's own send to its retry topic would now be a dead letter.
			m.call(c, code.LockBatchMQ, &header.LockBatchMqRequest{}, []byte(
				`{"consumerGroup":"locks","clientId":"c","mqSet":[{"topic":"T","brokerName":"broker-a","queueId":0}]}`))
		}
		c.must("resendDeadLetters --open -g "+group, "Resent 1 of 1")
		c.until("the retry", "printMsg -t %RETRY%"+group, `RETRY_TOPIC=T\b.* BODY: letter`)
		c.must("topicRoute -l -t %RETRY%"+group, `Total: +1 +1 `)
		c.must("exportDeadLetters --open -g "+group, "^$")
	}
	c.must("topicStatus -t T", `broker-a +0 +0 +0 `)

	m.failedGroup(c, "all", " -d true")
	m.consume(c, "all", body.ConsumePassively, body.Broadcasting)
	c.refused("resendDeadLetters -g all", "broadcasts")
	c.must("exportDeadLetters --open -g all", "letter")
}
