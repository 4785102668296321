package proxy_test

import (
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// member returns the client with another id.
func (c client) member(id string) *client {
	c.ctx = metadata.NewOutgoingContext(c.ctx, metadata.Pairs("x-mq-client-id", id, "x-mq-language", "RUST"))
	return &c
}

func TestABrokerRefusesAMemberWithoutTheTimeOfItsJoin(t *testing.T) {
	c := start(t, shared, nil)
	pop := &header.PopMessageRequest{ConsumerGroup: c.name.Name, Topic: c.name.Name, MaxMsgNums: 1}
	h := rocketmq.WithFields(pop, receipt.MemberField, "a")
	reply := check.Must(c.tool.Call(c.ctx, shared.Brokers[0].Addr, code.PopMessage, h, nil))
	c.contains(string(reply.Remark), "must be a time in ms")
}

func TestABroadcastSurvivesTheLossOfItsProxyAndItsMaster(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3, nil)
	c, other := start(t, cluster, nil), start(t, cluster, nil)
	other.name = c.name
	c.setGroup(`"retryMaxTimes":1,"attributes":{"+message.model":"broadcasting"}`)
	a, b := c.member("a"), c.member("b")
	a.join(true)
	b.join(true)
	c.expect(ok, c.sending("x", &system{MessageId: "first"}))
	check.Equal(t, "a's message", a.receive().MessageId, "first")
	failed := b.receive()
	b.expect(ok, &mqv2.ChangeInvisibleDurationRequest{
		Group: c.name, Topic: c.name, ReceiptHandle: failed.GetReceiptHandle(),
	})
	again := b.receive()
	check.Equal(t, "b's attempt", again.GetDeliveryAttempt(), 2)
	b.expect(ok, &mqv2.ForwardMessageToDeadLetterQueueRequest{
		Group: c.name, Topic: c.name, ReceiptHandle: again.GetReceiptHandle(),
	})
	members := &header.GetConsumerConnectionListRequest{ConsumerGroup: c.name.Name}
	c.contains(c.admin(code.GetConsumerConnectionList, members, ""), "BROADCASTING")

	c.stop()
	other.expect(ok, c.sending("x", &system{MessageId: "second"}))
	old := cluster.Broker(check.Must(cluster.Master(c.ctx, c.tool, "")))
	cluster.Kill(old)
	cluster.Ended(old)
	other.expect(ok, c.sending("x", &system{MessageId: "third"}))
	for id, owed := range map[string][]string{"a": {"first", "second", "third"}, "b": {"second", "third"}} {
		moved, got := other.member(id), map[string]bool{}
		for _, want := range owed {
			for !got[want] {
				m := moved.receive()
				moved.expect(ok, moved.acking(m.GetReceiptHandle()))
				got[m.MessageId] = true
			}
		}
	}
}

func TestAMemberThatShutsDownIsForgotten(t *testing.T) {
	t.Parallel()
	c := start(t, shared, nil)
	c.setGroup(`"attributes":{"+message.model":"broadcasting"}`)
	a := c.member("a")
	a.join(true)
	c.expect(ok, c.sending("x", &system{MessageId: "unacknowledged"}))
	a.receive()
	joined := func() int64 { // The broker answers with the earliest join that it knows.
		pop := &header.PopMessageRequest{
			ConsumerGroup: c.name.Name, Topic: c.name.Name, MaxMsgNums: 1, InvisibleTime: 60_000,
			BornTime: time.Now().UnixMilli(),
		}
		h := rocketmq.WithFields(pop, receipt.MemberField, "a")
		h = rocketmq.WithFields(h, receipt.JoinedField, "9000000000000")
		reply := check.Must(c.tool.Call(c.ctx, shared.Brokers[0].Addr, code.PopMessage, h, nil))
		text, _ := reply.Ext(receipt.JoinedField)
		return check.Must(strconv.ParseInt(text, 10, 64))
	}
	first := joined()
	check.Eventually(t, "a later time", func() bool { return time.Now().UnixMilli() > first })
	a.expect(ok, &mqv2.NotifyClientTerminationRequest{})
	check.Eventually(t, "a new join", func() bool { return joined() > first })
}

func TestABrokerRefusesToKeepAConsumerWithoutItsFields(t *testing.T) {
	c := start(t, shared, nil)
	var h header.Appender = &header.PopMessageRequest{ConsumerGroup: c.name.Name, Topic: c.name.Name}
	for _, missing := range []string{receipt.MemberField, receipt.JoinedField, receipt.KeepForField} {
		reply := check.Must(c.tool.Call(c.ctx, shared.Brokers[0].Addr, code.KeepConsumer, h, nil))
		c.contains(string(reply.Remark), missing)
		h = rocketmq.WithFields(h, missing, "1")
	}
	check.NoError(t, check.Must(c.tool.Call(c.ctx, shared.Brokers[0].Addr, code.KeepConsumer, h, nil)).Err())
}
