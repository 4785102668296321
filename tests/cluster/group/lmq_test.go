package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var expiringKeys = map[string]string{"mappedFileSizeCommitLog": "262144", "fileReservedTime": "0"}

func (f *fixture) sendTo(addr, property, queues string, texts ...string) {
	f.T.Helper()
	for _, text := range texts {
		f.OK(addr, code.SendMessage, testcluster.Send("P", 0, property, queues), []byte(text))
	}
}

// popLite returns the bodies of the next batch of the lite consumer, and the pop's header.
func (f *fixture) popLite(addr string, n int32) (texts string, h header.PopLiteMessageResponse) {
	f.T.Helper()
	r := f.OK(addr, code.PopLiteMessage, &header.PopLiteMessageRequest{
		ClientID: "me", ConsumerGroup: "L", Topic: "P", MaxMsgNum: n, InvisibleTime: 600_000, PollTime: 10_000,
	}, nil)
	check.NoError(f.T, r.Decode(&h))
	return strings.Join(testcluster.Texts(f.T, r), " "), h
}

func (f *fixture) ackLite(addr string, pop header.PopLiteMessageResponse, offset int64) {
	f.T.Helper()
	handle := receipt.Handle{
		PopTimeMs: pop.PopTime, InvisibleMs: pop.InvisibleTime, ReviveQueue: pop.ReviveQid, BrokerName: dev.Group,
		Offset: offset,
	}
	f.OK(addr, code.AckMessage, &header.AckMessageRequest{
		ConsumerGroup: "L", Topic: "P", LiteTopic: "x", Offset: offset, ExtraInfo: handle.String(),
	}, nil)
}

func (f *fixture) offsetOf(addr string, rc code.Request, h header.Appender) string {
	f.T.Helper()
	offset, _ := f.OK(addr, rc, h, nil).Ext("offset")
	return offset
}

// useLMQs leaves LMQs, offsets and subscriptions that are older than the log, and a batch in flight.
// The returned function checks all of that on another master.
func (f *fixture) useLMQs(master string) (verify func(master string)) {
	f.T.Helper()
	parent := testcluster.NewTopic("P", 1)
	parent.Attributes = "+message.type=LITE"
	f.OK(master, code.UpdateAndCreateTopic, parent, nil)
	f.OK(master, code.UpdateAndCreateSubscriptionGroup, nil,
		[]byte(`{"groupName":"L","consumeEnable":true,"attributes":{"+lite.bind.topic":"P"}}`))
	f.OK(master, code.LiteSubscriptionCtl, nil, []byte(`{"subscriptionSet":[{"action":"PARTIAL_ADD",`+
		`"clientId":"me","group":"L","topic":"P","liteTopicSet":["x","unused"]}]}`))
	f.sendTo(master, message.PropMultiDispatch, "%LMQ%expired,%LMQ%a,%LMQ%deleted", "a0", "a1")
	f.OK(master, code.UpdateConsumerOffset, testcluster.Commit("%LMQ%g", "%LMQ%a", 0, 1), nil)
	f.sendTo(master, rocketmq.PropLiteTopic, "x", "x0")
	_, pop := f.popLite(master, 1)
	f.ackLite(master, pop, 0)
	f.makeTopic(master, "Filler")
	for range 12 {
		check.NoError(f.T, f.send(master, "Filler", 0, strings.Repeat("x", 100_000)))
	}
	f.until("the beginning of the log expires", func() bool {
		f.OK(master, code.DeleteExpiredCommitLog, nil, nil)
		return f.offsetOf(master, code.GetMinOffset, &header.GetMinOffsetRequest{Topic: "%LMQ%$P$x"}) == "1"
	})
	f.sendTo(master, message.PropMultiDispatch, "%LMQ%a,%LMQ%deleted", "a2")
	f.OK(master, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "%LMQ%deleted"}, nil)
	f.sendTo(master, rocketmq.PropLiteTopic, "x", "x1", "x2")
	texts, inFlight := f.popLite(master, 1)
	check.Equal(f.T, "in flight", texts, "x1")

	return func(master string) {
		f.T.Helper()
		f.until("the new master serves", func() bool { return f.send(master, "Filler", 0, "x") == nil })
		f.sendTo(master, message.PropMultiDispatch, "%LMQ%expired,%LMQ%a,%LMQ%deleted", "new")
		check.Equal(f.T, "LMQs", fmt.Sprint(f.textsFrom(master, "%LMQ%expired", 0, 2),
			f.textsFrom(master, "%LMQ%a", 0, 2), f.texts(master, "%LMQ%deleted", 0)), "[new] [a2 new] [new]")
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "%LMQ%g", Topic: "%LMQ%a"}
		check.Equal(f.T, "committed", f.offsetOf(master, code.QueryConsumerOffset, query), "1")

		f.sendTo(master, rocketmq.PropLiteTopic, "unused", "u0")
		texts, _ := f.popLite(master, 32)
		check.Equal(f.T, "beside the batch in flight", texts, "u0")
		f.ackLite(master, inFlight, 1)
		texts, _ = f.popLite(master, 32)
		check.Equal(f.T, "after the batch in flight", texts, "x2")
	}
}

func TestWipedReplicaLeadsWithLMQsAndLiteTopics(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, expiringKeys)
		master := f.AwaitMaster("")
		verify := f.useLMQs(master)
		lost := f.Brokers[slices.IndexFunc(f.Brokers, func(b *dev.Server) bool { return b.Addr != master })]
		f.Crash(lost)
		f.Wipe(lost)
		f.Restart(lost)
		f.whole()
		f.elect(lost)
		verify(lost.Addr)
	})
}

func TestBackupKeepsLMQsAndLiteTopics(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startFixed(t, 3, expiringKeys)
		verify := f.useLMQs(f.AwaitMaster(""))
		file := f.backUp()
		f.Crash(f.Brokers...)
		f.Wipe(f.Brokers...)
		f.restore(f.Brokers[0], file)
		f.mustAdmin(f.wayOut())
		f.Restart(f.Brokers[1:]...)
		f.awaitOutput("status", "all 3 replicas")
		f.Crash(f.Brokers[0])
		verify(f.AwaitMaster(f.Brokers[0].Addr))
	})
}
