package clustercmd

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The requests are those of a proxy, whose consumer fails twice and takes the resent message.
func TestADeadLetterOfAGroupThatPopsHasItsAttemptsAndItsGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{Brokers: 1})}
		addr := d.Brokers[0].Addr
		d.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("Pay", 1), nil)
		d.OK(addr, code.UpdateAndCreateSubscriptionGroup, nil,
			[]byte(`{"groupName":"billing","consumeEnable":true,"retryQueueNums":1,"retryMaxTimes":1}`))
		d.AwaitRoute("Pay")
		d.OK(addr, code.SendMessage,
			testcluster.Send("Pay", 0, message.PropKeys, "k", message.PropUniqueKey, "ID"), []byte("x"))
		pop := func() (v message.View, ack *header.AckMessageRequest) {
			time.Sleep(10 * time.Second)
			r := d.OK(addr, code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: "billing", Topic: "Pay", QueueID: -1, MaxMsgNums: 1, InvisibleTime: 5000,
				BornTime: time.Now().UnixMilli(),
			}, nil)
			check.NoError(t, v.Parse(r.Body))
			var popped header.PopMessageResponse
			check.NoError(t, r.Decode(&popped))
			h := receipt.Handle{
				StartOffset: v.QueueOffset(), PopTimeMs: popped.PopTime, InvisibleMs: popped.InvisibleTime,
				Source: receipt.RetryV1, BrokerName: "broker-a", Offset: v.QueueOffset(),
			}
			return v, &header.AckMessageRequest{
				ConsumerGroup: "billing", Topic: h.Source.Topic("billing", "Pay"), Offset: h.Offset,
				ExtraInfo: h.String(),
			}
		}
		pop()
		pop()
		withheld, ack := pop()
		back := &header.ConsumerSendMsgBackRequest{Group: "billing", Offset: withheld.PhyOffset(), DelayLevel: -1}
		attempts := fmt.Sprint(withheld.ReconsumeTimes())
		d.OK(addr, code.ConsumerSendMsgBack, rocketmq.WithFields(back, "castorAttempts", attempts), nil)
		d.OK(addr, code.AckMessage, ack, nil)
		d.AwaitRoute("%DLQ%billing")
		d.expect("deadletter list billing", 0, "open 2 No retry left")

		d.expect("deadletter resend billing -all -yes", 0)
		_, ack = pop()
		d.OK(addr, code.AckMessage, ack, nil)
		d.expect("find k", 0, "billing consumed", "!retried")
	})
}

func TestConfigGetNamesTheBrokersThatWaitForARestart(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{})}
		b := d.NewBroker(nil)
		check.NoError(t, os.WriteFile(b.Conf["brokerConfigPath"], nil, 0o600))
		d.Restart(b)
		d.AwaitRoute("broker-a")
		d.expect("config get clusterTopicEnable", 0, "!restart")
		d.expect("config set clusterTopicEnable=false", 0, "after a restart")
		d.expect("config get clusterTopicEnable", 0, "false .* \\(after a restart of "+b.Addr)
		d.expect("config get clusterTopicEnable -json", 0, `"awaitsRestart"`)
		d.expect("history", 0, "clusterTopicEnable", "!castorAwaitsRestart")
		d.expect("config set clusterTopicEnable=true", 0)
		d.expect("config get clusterTopicEnable", 0, "!restart")
	})
}
