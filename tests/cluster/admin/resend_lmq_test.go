package admin

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestResentDeadLettersReachTheirLMQsAndLiteTopics(t *testing.T) {
	c := start(t)
	m := c.join()
	c.must("updateTopic -c DefaultCluster -r 1 -w 1 -t P -a +message.type=LITE", "success")
	c.must("updateSubGroup -c DefaultCluster -g lite --attributes +lite.bind.topic=P", "success")
	for _, props := range []string{"__LITE_TOPIC\x01x", "INNER_MULTI_DISPATCH\x01%LMQ%a,%LMQ%unread"} {
		var sent header.SendMessageResponse
		check.NoError(t, m.call(c, code.SendMessage, &header.SendMessageRequest{
			ProducerGroup: "P", Topic: "P", Properties: props,
		}, []byte("body")).Decode(&sent))
		_, offset, err := message.ParseID(sent.MsgID)
		check.NoError(t, err)
		back := header.ConsumerSendMsgBackRequest{Group: "lite", Offset: offset, DelayLevel: -1}
		m.call(c, code.ConsumerSendMsgBack, &back, nil)
	}
	m.call(c, code.UpdateConsumerOffset, testcluster.Commit("lite", "%LMQ%a", 0, 1), nil)
	// A consumer needs no right on the LMQs that it names in a retry.
	m.call(c, code.SendMessage, &header.SendMessageRequest{
		ProducerGroup: "P", Topic: "%RETRY%lite", ReconsumeTimes: header.Some[int32](99),
		Properties: "RETRY_TOPIC\x01P\x02INNER_MULTI_DISPATCH\x01%LMQ%foreign",
	}, []byte("body"))
	c.until("the dead letters", "exportDeadLetters -g lite", `(?s)body.*\n.*body.*\n.*body`)
	c.refused("resendDeadLetters -g lite", "reads only lite topics")
	c.warns("resendDeadLetters -g lite -o true", "to the topic P")
	for queue, want := range map[string]string{
		"%LMQ%$P$x": "2", "%LMQ%a": "2", "%LMQ%unread": "1", "%LMQ%foreign": "0",
	} {
		end, _ := m.call(c, code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: queue}, nil).Ext("offset")
		check.Equal(t, queue, end, want)
	}
}
