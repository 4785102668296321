package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Java 4.x sends no heartbeat when the group's address leads it to a follower that has just restarted.
func TestAConsumerThatOnlyTheMasterKnowsGoesOnAtAFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		for tag, version := range map[string]int64{"A": 1, "B": 2, "C": 3, "D": 3} {
			d := consumerBeat(tag, "G", "T")
			s := &d.ConsumerDataSet[0].SubscriptionDataSet[0]
			s.SubString, s.SubVersion = tag, version
			g.master.connect().beat(d)
			g.master.client.send("T", 0, tag, "TAGS", tag)
		}
		time.Sleep(time.Second)
		p := g.follower.client
		pull := func(version int64) *header.PullMessageRequest {
			return &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 32, SubVersion: version}
		}
		for version, want := range map[int64]string{1: "[A]", 2: "[B]"} {
			reply := p.ok(code.PullMessage, pull(version), nil)
			check.Equal(t, "messages", fmt.Sprint(bodies(p.records(reply.Body))), want)
		}
		for _, doubtful := range []int64{0, 3} {
			p.refused(code.PullMessage, pull(doubtful), nil, code.SubscriptionNotExist, "subscription not exist")
		}
	})
}

// The pulls of Go's client carry no version.
func TestAnUnknownConsumerNeedsNoVersionIfTheMembersAgree(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.beat(consumerBeat("id", "G", "T"))
		time.Sleep(time.Second)
		p := g.follower.client
		reply := p.ok(code.PullMessage, &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 1}, nil)
		check.Equal(t, "messages", fmt.Sprint(bodies(p.records(reply.Body))), "[first]")
		other := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 1, SubVersion: 2}
		p.refused(code.PullMessage, other, nil, code.SubscriptionNotExist, "subscription not exist")
	})
}

func TestUnknownConsumersNeedFreeWorkersAndCastorsMaster(t *testing.T) {
	check.Equal(t, "with free workers", rpc.ForwardsStrangers(false, 31), true)
	check.Equal(t, "with half of them busy", rpc.ForwardsStrangers(false, 32), false)
	check.Equal(t, "behind a Java master", rpc.ForwardsStrangers(true, 0), false)
}

// Programs that copy a queue ask for its end, and take a pull that finds nothing before it for a fault.
func TestAFollowerServesAQueueUpToTheEndThatItHasNamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.putGroupAt("G", "T", 0)
		p := g.follower.client
		for offset := int64(1); offset < 4; offset++ {
			time.Sleep(time.Second)
			g.master.client.send("T", 0, "last")
			end := p.offsetOf(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "T"})
			check.Equal(t, "the end", end, fmt.Sprint(offset+1))
			reply := p.ok(code.PullMessage, pullRequest("G", "T", 0, offset), nil)
			check.Equal(t, "messages", fmt.Sprint(bodies(p.records(reply.Body))), "[last]")
		}
	})
}

func TestAFollowerThatGetsNoLogNamesTheEndAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"groupAddress": ""})
		g.master.putGroupAt("G", "T", 0)
		g.takeDetour()
		g.follower.holdBack(g.master)
		g.master.holdBack(g.follower)
		time.Sleep(5 * time.Second)
		g.master.client.send("T", 1, "unseen")
		began := time.Now()
		end := g.follower.client.offsetOf(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "T", QueueID: 1})
		check.Equal(t, "the end", end, "1")
		check.Equal(t, "at once", time.Since(began) < 100*time.Millisecond, true)
	})
}

func TestAFollowerNamesTheEndOfAStaticQueueAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, map[string]string{"brokerName": "b"})
		g.master.client.ok(code.UpdateAndCreateStaticTopic, newTopic("S", 1), `{"bname":"b","topic":"S","epoch":1,
			"scope":"__global__","totalQueues":1,
			"hostedQueues":{"0":[{"bname":"b","logicOffset":100,"endOffset":-1}]}}`)
		time.Sleep(time.Second)
		began := time.Now()
		end := g.follower.client.offsetOf(code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: "S"})
		check.Equal(t, "the end", end, "100")
		check.Equal(t, "at once", time.Since(began) < 100*time.Millisecond, true)
	})
}
