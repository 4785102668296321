package admin

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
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

func TestDeadLetterWithoutRoomStopsNoOther(t *testing.T) {
	c := start(t)
	c.createTopic("T")
	m := c.join()
	m.failedGroup(c, "W", "")
	// The broker has left the origin out of this letter, to keep the properties of its producer.
	full := testcluster.Send("%DLQ%W", 0)
	const id = "UNIQ_KEY\x01FULL\x02"
	full.Properties = id + "p\x01" + strings.Repeat("x", message.MaxProperties-len(id)-2)
	m.call(c, code.SendMessage, full, []byte("full"))
	m.call(c, code.SendMessage, testcluster.Send("%DLQ%W", 0, "RETRY_TOPIC", "T"), []byte("last"))

	m.consume(c, "W", body.ConsumePop, body.Clustering)
	c.refused("resendDeadLetters --open -g W", `as resent: 1.* FULL \(broker-a, offset 1\).*original topic`)
	c.until("the retries", "printMsg -t %RETRY%W", `(?s)BODY: letter.*BODY: last`)
	c.must("exportDeadLetters --open -g W", `^[^\n]*"body":"full"}\n$`)
	c.refused("resendDeadLetters --open -g W -o true", `not marked as resent: 1`)

	m.call(c, code.HeartBeat, &header.HeartbeatRequest{}, fastjson.Marshal(&body.HeartbeatData{
		ClientID: "10.0.0.9@test", ConsumerDataSet: []body.ConsumerData{{
			GroupName: "W", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: "%RETRY%W", SubString: "*", ExpressionType: "TAG"}},
		}},
	}))
	c.must("resendDeadLetters --open -g W", "Resent 1 of 1")
	out := c.must("printMsg -t %RETRY%W", `p=(x+)[^\n]* BODY: full`)
	check.Equal(t, "the producer's property", len(out[0]), message.MaxProperties-len(id)-2)
	c.must("exportDeadLetters --open -g W", "^$")
}

func TestResentMessageMakesItsOwnRoom(t *testing.T) {
	c := start(t)
	c.createTopic("T")
	full := testcluster.Send("T", 0)
	id := "UNIQ_KEY\x01" + strings.Repeat("A", 32) + "\x02"
	full.Properties = id + "p\x01" + strings.Repeat("x", message.MaxProperties-len(id)-2)
	var stored header.SendMessageResponse
	check.NoError(t, c.join().call(c, code.SendMessage, full, []byte("full")).Decode(&stored))
	c.must("queryMsgById -t T -s true -i "+stored.MsgID, "SEND_OK")
}
