package masterslave

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const popRetryTopic = "%RETRY%poppers_" + topic

// actingPair returns a killed master, and a slave on which one message of each kind has become due.
func actingPair(c *cluster) (master, slave *node) {
	c.T.Helper()
	// Nothing becomes due on the master.
	master = c.broker("a", "SYNC_MASTER", 0,
		keys{"inSyncReplicas": "2", "messageDelayLevel": "1h", "timerStopDequeue": "true"})
	// This raises the format level.
	master.call(code.PopMessage, &header.PopMessageRequest{ConsumerGroup: "%LMQ%", Topic: "%LMQ%", MaxMsgNums: 1}, nil)
	slave = c.broker("a", "SLAVE", 1, keys{"messageDelayLevel": "2s", "timerStopDequeue": "true"})
	master.awaitStatus("acknowledged", oneSlaveInSync)
	master.create()
	master.send(code.Success, "plain")
	master.send(code.Success, "delay", "DELAY", "1", "__LITE_TOPIC", "x")
	master.send(code.Success, "timer", "TIMER_DELAY_MS", "500", "UNIQ_KEY", "T", "INNER_MULTI_DISPATCH", "%LMQ%a")
	var half header.SendMessageResponse
	sent := master.send(code.Success, "commit", "TRAN_MSG", "true", "PGROUP", "p", "UNIQ_KEY", "X")
	check.NoError(c.T, sent.Decode(&half))
	master.kill()
	master.Conf["timerStopDequeue"] = "false"
	slave.kill() // Only an edit of its file gives a replica other values than its group's.
	slave.start(keys{"messageDelayLevel": "1s", "timerStopDequeue": "false"})

	slave.awaitStatus("brokerActive", "true")
	_, offset, err := message.ParseID(half.MsgID)
	check.NoError(c.T, err)
	// After its start, the slave may still wait for the definitions of other groups.
	slave.Served(slave.Addr, code.EndTransaction, &header.EndTransactionRequest{
		ProducerGroup: "p", CommitLogOffset: offset, CommitOrRollback: message.FlagCommit, MsgID: "X",
	}, nil)
	check.NoError(c.T, slave.call(code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: "poppers", Topic: topic, QueueID: -1, MaxMsgNums: 1, InvisibleTime: 500,
	}, nil).Err())
	slave.commit(1)
	return master, slave
}

func (n *node) locks(client string) bool {
	reply := n.call(code.LockBatchMQ, &header.LockBatchMqRequest{}, fastjson.Marshal(&body.LockBatchRequestBody{
		ConsumerGroup: group, ClientID: client, MqSet: []body.MessageQueue{{Topic: topic, BrokerName: "a"}},
	}))
	check.NoError(n.T, reply.Err())
	return strings.Contains(string(reply.Body), topic)
}

func (n *node) awaitHandBack() {
	n.T.Helper()
	check.Eventually(n.T, "the slave has deleted its side log", func() bool {
		_, err := os.Stat(n.StorePath("castor.acting"))
		return err != nil
	})
}

func TestDueMessagesEscapeAndTheMasterTakesOver(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{
			"enableSlaveActingMaster": "true", "enableRemoteEscape": "true", "lockInStrictMode": "false",
		})
		other := c.broker("b", "ASYNC_MASTER", 0, nil)
		other.create()
		master, slave := actingPair(c)
		slave.send(code.ServiceNotAvailable, "refused")
		if slave.call(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: topic}, nil).Err() == nil {
			t.Fatal("an acting master deleted a topic")
		}
		if !slave.locks("one") || slave.locks("two") {
			t.Fatal("the acting master does not keep the lock")
		}
		other.holds(topic, "delay", "timer", "commit")
		other.holds(popRetryTopic, "plain")
		other.holds("%LMQ%a", "timer")
		other.holds("%LMQ%$"+topic+"$x", "delay")

		master.start(nil)
		master.wantOffset(1)
		if master.locks("two") || !master.locks("one") {
			t.Error("the lock has changed its owner")
		}
		if got := string(master.call(code.GetAllDelayOffset, nil, nil).Body); !strings.Contains(got, ":1}") {
			t.Errorf("delay offsets %s", got)
		}
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.send(code.Success, "later", "TIMER_DELAY_MS", "100", "UNIQ_KEY", "L")
		slave.holds(topic, "plain", "later")
		slave.holds(popRetryTopic)
		slave.awaitHandBack()

		master.send(code.Success, "again", "DELAY", "1")
		master.kill()
		other.holds(topic, "delay", "timer", "commit", "again")
	})
}

func TestMessagesThatCannotEscapeReachTheNextMaster(t *testing.T) {
	t.Parallel()
	for _, promote := range []bool{false, true} {
		t.Run(fmt.Sprint("promote=", promote), func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				master, slave := actingPair(newCluster(t, keys{"enableSlaveActingMaster": "true"}))
				slave.awaitStatus("escapeWaitingMessages", "4")
				slave.kill()
				slave.start(nil)
				slave.awaitStatus("escapeWaitingMessages", "4")
				slave.wantOffset(1)
				if promote {
					slave.kill()
					master = slave
				}
				master.start(keys{"brokerRole": "ASYNC_MASTER", "brokerId": "0"})
				master.send(code.Success, "later", "TIMER_DELAY_MS", "100", "UNIQ_KEY", "L")
				slave.holds(topic, "plain", "delay", "timer", "commit", "later")
				slave.holds(popRetryTopic, "plain")
				slave.holds("%LMQ%a", "timer")
				slave.holds("%LMQ%$"+topic+"$x", "delay")
			})
		})
	}
}

func TestActingMasterGrantsNoLock(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		_, slave := actingPair(newCluster(t, keys{"enableSlaveActingMaster": "true"}))
		reply := slave.call(code.LockBatchMQ, &header.LockBatchMqRequest{}, fastjson.Marshal(&body.LockBatchRequestBody{
			ConsumerGroup: group, ClientID: "one", MqSet: []body.MessageQueue{{Topic: topic, BrokerName: "a"}},
		}))
		if err := reply.Err(); !strings.Contains(fmt.Sprint(err), "lockInStrictMode") {
			t.Errorf("want a refusal that names the key, got %v", err)
		}
	})
}

func TestLateProgressDoesNotUndoTheMasters(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"enableSlaveActingMaster": "true", "lockInStrictMode": "false"})
		master, slave := actingPair(c)
		slave.awaitStatus("escapeWaitingMessages", "4")
		slave.locks("one")
		slave.kill()
		master.start(nil)
		master.holds(topic, "plain", "timer")
		master.commit(2)
		master.locks("two")
		slave.start(nil)
		slave.awaitHandBack()
		master.wantOffset(2)
		if master.locks("one") {
			t.Error("the slave's older lock has replaced the master's")
		}
		slave.holds(topic, "plain", "timer", "delay", "timer", "commit")
	})
}

func TestSkipPreOnlineServesWithoutTheProgress(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, _ := actingPair(newCluster(t, keys{"enableSlaveActingMaster": "true"}))
		master.start(keys{"skipPreOnline": "true", "syncBrokerMemberGroupPeriod": "3600000"})
		master.wantOffset(0)
	})
}

func TestOnlyTheLowestSlaveActs(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"enableSlaveActingMaster": "true"})
		master, first := c.pair()
		second := c.broker("a", "SLAVE", 2, nil)
		master.send(code.Success, "one")
		second.holds(topic, "one")
		first.kill()
		master.kill()
		second.awaitStatus("brokerActive", "true")
		first.start(nil)
		first.awaitStatus("brokerActive", "true")
		second.awaitStatus("brokerActive", "false")
	})
}
