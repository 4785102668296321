package broker

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withAddedGroup runs a test in which G reads T on the broker group a, and b does not have T yet. New consumer
// groups start at the end.
func withAddedGroup(t *testing.T, test func(t *testing.T, a *testBroker, b popBroker)) {
	eachInVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, map[string]string{"startNewGroupsAtEnd": "true", "autoCreateTopicEnable": "true"})
		a := c.add("a")
		a.putTopic("T", "")
		a.putGroupAt("G", "T", 0)
		test(t, a, popBroker{testBroker: c.add("b")})
	})
}

// popFromEnd returns the number of messages that a pop gets which asks to start at the end.
func (b popBroker) popFromEnd(group string) int {
	h := popHeader()
	h.ConsumerGroup = group
	h.InitMode = 1
	return len(b.deliveries(b.client.call(code.PopMessage, h, nil)))
}

func TestConsumerGroupReadsAnAddedBrokerGroupFromItsBeginning(t *testing.T) {
	extend := func(b popBroker) {
		b.putTopic("T", "")
		b.fill(0, "x y z")
		time.Sleep(spread)
	}
	withAddedGroup(t, func(t *testing.T, _ *testBroker, b popBroker) {
		extend(b)
		owed := b.owed.Waiting()
		check.Equal(t, "queues that are owed", len(owed), 1)
		check.Equal(t, "owed from", owed[0].Ranges[0].From, 0)
		check.Equal(t, "popped", b.popFromEnd("G"), 3)
		check.Equal(t, "popped by a new consumer group", b.popFromEnd("new"), 0)
	})
	withAddedGroup(t, func(t *testing.T, _ *testBroker, b popBroker) {
		extend(b)
		b.restart()
		b.client.ok(code.HeartBeat, nil, &body.HeartbeatData{ClientID: "c", ConsumerDataSet: []body.ConsumerData{{
			GroupName: "G", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			ConsumeFromWhere:    body.ConsumeFromLastOffset,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: "T", SubString: "*", SubVersion: 1}},
		}}})
		reply := b.client.ok(code.QueryConsumerOffset,
			&header.QueryConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T"}, nil)
		offset, _ := reply.Ext("offset")
		check.Equal(t, "the offset of a pull consumer", offset, "0")
	})
	withAddedGroup(t, func(t *testing.T, a *testBroker, b popBroker) { // The other group cannot be asked at first.
		a.stop()
		extend(b)
		b.restart()
		time.Sleep(time.Minute)
		check.Equal(t, "popped by a consumer group that may be old", b.popFromEnd("unknown"), 3)
		a.start()
		time.Sleep(time.Minute)
		check.Equal(t, "popped by a new consumer group", b.popFromEnd("new"), 0)
		check.Equal(t, "popped", b.popFromEnd("G"), 3)
	})
}

func TestConsumerGroupReadsAQueueThatAProducerHasAdded(t *testing.T) {
	withAddedGroup(t, func(t *testing.T, a *testBroker, b popBroker) {
		check.Equal(t, "popped on a", popBroker{testBroker: a}.popFromEnd("automatic"), 0)
		time.Sleep(spread)
		b.fill(0, "x y z")
		time.Sleep(spread)
		check.Equal(t, "popped", b.popFromEnd("automatic"), 3)
	})
}
