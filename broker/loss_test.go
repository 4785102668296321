package broker

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// afterALoss runs a test on a master whose queue had 3 of 6 messages when the loss was accepted, and has
// got 5 new ones since. The group G has committed 1. whileWaiting runs before the loss is accepted.
func afterALoss(t *testing.T, whileWaiting, test func(survivor *testBroker)) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		lost, survivor := g.master, g.replica
		for range 3 {
			lost.client.send("T", 0, "in both logs")
		}
		lost.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		lost.commitOffset("G", "T", 0, 1)
		id := survivor.ha.ReplicaID()
		survivor.stop()
		lost.awaitGuarantee("the master alone", true)
		for range 3 {
			lost.client.send("T", 0, "lost")
		}
		lost.stop()
		survivor.start()
		time.Sleep(10 * time.Second)
		whileWaiting(survivor)
		elect := rocketmq.WithFields(&header.ElectMasterRequest{
			ClusterName: "DefaultCluster", BrokerName: "b", BrokerID: id, DesignateElect: true,
		}, election.FieldAcceptLoss, "true")
		survivor.until("the loss is accepted", func() bool {
			_, _ = survivor.client.Call(t.Context(), g.controller, code.ControllerElectMaster, elect, nil)
			return survivor.journal.Accepting() != nil
		})
		for range 5 {
			survivor.client.send("T", 0, "new")
			survivor.client.send("T", 1, "new")
		}
		test(survivor)
	})
}

func idle(*testBroker) {}

func (b *testBroker) expectRead(at int64, want string) {
	b.t.Helper()
	check.Equal(b.t, "the answer to a pull", b.client.read(pullRequest("G", "T", 0, at)), want)
}

func TestAConsumerThatPolledTheSurvivorSkipsNothingAfterALoss(t *testing.T) {
	polls := func(b *testBroker) {
		b.expectRead(6, "PULL_NOT_FOUND 6")
		check.Equal(b.t, "what counts as served", b.offsets.PullOffset("G", "T", 0), -1)
	}
	afterALoss(t, polls, func(b *testBroker) {
		b.expectRead(6, "PULL_OFFSET_MOVED 1")
	})
}

func TestAConsumerSkipsNothingOfAQueueWhoseFirstMessagesAreLost(t *testing.T) {
	afterALoss(t, idle, func(b *testBroker) {
		check.Equal(t, "the answer to a pull", b.client.read(pullRequest("G", "T", 1, 3)), "PULL_OFFSET_MOVED 0")
	})
}

// serveTheLostLog gives a replica the reading that it would have if it had served all 6 messages.
func serveTheLostLog(b *testBroker) {
	b.offsets.RecordPull(offset.Key{Group: "G", Topic: "T"}, offset.Pulled{Next: 6})
}

func TestWhatTheFirstMasterHasServedOfTheLostLogDoesNotCount(t *testing.T) {
	afterALoss(t, serveTheLostLog, func(b *testBroker) { b.expectRead(6, "PULL_OFFSET_MOVED 1") })
}

func TestWhatALaterMasterHasServedOfTheLostLogDoesNotCount(t *testing.T) {
	afterALoss(t, idle, func(b *testBroker) {
		serveTheLostLog(b)
		b.offsets.BeginTerm(b.journal.Active())
		b.expectRead(6, "PULL_OFFSET_MOVED 1")
	})
}

func TestWhatAFollowerHasServedOfTheLostLogDoesNotCount(t *testing.T) {
	afterALoss(t, idle, func(b *testBroker) {
		b.offsets.AddServed([]offset.Served{{Key: offset.Key{Group: "G", Topic: "T"}, End: 6}})
		b.expectRead(6, "PULL_OFFSET_MOVED 1")
	})
}

func TestAnOffsetThatAToolSetsAfterALossCounts(t *testing.T) {
	afterALoss(t, idle, func(b *testBroker) {
		time.Sleep(5 * time.Minute)
		b.commitOffset("G", "T", 0, 8)
		b.expectRead(8, "PULL_NOT_FOUND 8")
	})
}

func TestACommitThatMayBeAConsumersDoesNotCountAfterALoss(t *testing.T) {
	commit := &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: "G", Topic: "T", QueueID: header.Some[int32](0), CommitOffset: header.Some[int64](6),
	}
	for name, commits := range map[string]func(*testBroker){
		"before its first heartbeat can have come": func(b *testBroker) { b.commitOffset("G", "T", 0, 6) },
		"from a member": func(b *testBroker) {
			time.Sleep(5 * time.Minute)
			b.client.ok(code.HeartBeat, nil, `{"clientID":"c","consumerDataSet":[{"groupName":"G"}]}`)
			b.commitOffset("G", "T", 0, 6)
		},
		"from the Go client, which sets no flag": func(b *testBroker) {
			time.Sleep(5 * time.Minute)
			p := b.connect()
			p.Represent(remoting.Origin{Language: code.Go, Version: code.V4_9_4})
			p.ok(code.UpdateConsumerOffset, commit, nil)
		},
		"without waiting for an answer": func(b *testBroker) {
			time.Sleep(5 * time.Minute)
			check.NoError(b.t, b.client.Oneway(b.t.Context(), b.Addr(), code.UpdateConsumerOffset, commit, nil))
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			afterALoss(t, idle, func(b *testBroker) {
				commits(b)
				time.Sleep(time.Second)
				b.expectRead(6, "PULL_OFFSET_MOVED 3")
			})
		})
	}
}
