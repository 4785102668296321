package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func startPulling(t *testing.T, filter string) *changingConsumer {
	b := startBroker(t, nil)
	c := &changingConsumer{peer: b.client, replicas: []*testBroker{b}, request: "pull", next: 1}
	c.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
	c.subscribe(filter)
	return c
}

func (c *changingConsumer) recreateTopic() {
	c.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Lanes"}, nil)
	c.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
}

// The deletion takes the history of filters away, and a group without one counts as having taken all messages.
func TestRecreatedTopicDoesNotMakeItsConsumerWaitForAWiderOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startPulling(t, "a")
		time.Sleep(time.Minute)
		c.recreateTopic()
		c.sendTags("a a")
		served := &header.UpdateConsumerOffsetRequest{ConsumerGroup: "G", Topic: "Lanes"}
		served.QueueID, served.CommitOffset = header.Some[int32](0), header.Some[int64](1)
		c.ok(code.UpdateConsumerOffset, served, nil) // A follower notes no filter.
		time.Sleep(time.Second)
		check.Equal(t, "before the restart", c.await(c.poll(c.filter)), "a")
		time.Sleep(time.Second)
		c.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "c", ConsumerGroup: "G"}, nil)
		c.subscribe("a")
		c.sendTags("b a")
		check.NoError(t, (<-c.poll(c.filter)).Err())
	})
}

func TestConsumerThatHasMissedAResetStartsARecreatedTopicAtItsBeginning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startPulling(t, "*")
		c.sendTags("x y z") // The consumer has read the first at a follower.
		toEnd := &header.ResetOffsetRequest{Topic: "Lanes", Group: "G", Timestamp: -1, IsForce: true}
		c.ok(code.InvokeBrokerToResetOffset, toEnd, nil)
		c.recreateTopic()
		c.sendTags("a b")
		check.Equal(t, "at the former offset", c.await(c.poll(c.filter)), "")
		check.Equal(t, "then", c.await(c.poll(c.filter)), "a b")
	})
}

func TestTheMarkOfADeletionLastsUntilConsumersHaveFoundTheNewTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		fill := func() {
			b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
			for range 3 {
				b.client.send("T", 0, "x")
			}
		}
		answer := func(group string) code.Response {
			return code.Response(b.client.call(code.PullMessage, pullRequest(group, "T", 0, 2), nil).Code)
		}
		fill()
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("old"))
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("late"))
		b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
		time.Sleep(11 * time.Minute)
		fill()
		time.Sleep(time.Minute)
		check.Equal(t, "a consumer of the deleted topic", answer("old"), code.PullOffsetMoved)
		time.Sleep(10 * time.Minute)
		check.Equal(t, "a later one that chooses its offset", answer("late"), code.Success)
	})
}

// A lite pull consumer commits its old offset until its application has polled a message from the new place.
func TestAConsumerThatWasSentBackCommitsNoOldOffset(t *testing.T) {
	for name, meanwhile := range map[string]func(b *testBroker, recreate func()){
		"after a restart": func(b *testBroker, _ func()) {
			b.stop()
			b.start()
		},
		"after a second deletion": func(_ *testBroker, recreate func()) { recreate() },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				recreate := func() {
					b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
					b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
					for range 5 {
						b.client.send("T", 0, "x")
					}
				}
				pull := func(from int64) {
					b.client.beat(consumerBeat("c", "G", "T"))
					h := pullRequest("G", "T", 0, from)
					h.MaxMsgNums = 1
					b.client.call(code.PullMessage, h, nil)
					time.Sleep(time.Second)
				}
				commit := func(to int64) int64 {
					h := &header.UpdateConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T"}
					h.QueueID = header.Some[int32](0)
					h.CommitOffset = header.Some(to)
					b.client.ok(code.UpdateConsumerOffset, h, nil)
					stored, _ := b.store.State.Offset("G", "T", 0)
					return stored
				}
				recreate()
				pull(3)
				commit(4)
				recreate()
				pull(4)
				pull(0)
				meanwhile(b, recreate)
				pull(0)
				check.Equal(t, "after the old commit", commit(4), 0)
				check.Equal(t, "after a new one", commit(1), 1)
			})
		})
	}
}

func TestTheMarkOfADeletionSparesTheGroupsThatDidNotRunThen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		c := &changingConsumer{peer: b.client, replicas: []*testBroker{b}, request: "pull"}
		c.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
		c.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("defined"))
		time.Sleep(3 * time.Minute)
		c.subscribe("*") // G runs, and the master has seen none of its pulls.
		c.sendTags("x y z")
		deletion := &header.DeleteSubscriptionGroupRequest{GroupName: "G", CleanOffset: true}
		c.ok(code.DeleteSubscriptionGroup, deletion, nil)
		c.recreateTopic()
		c.sendTags("x y z")
		c.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "c", ConsumerGroup: "G"}, nil)
		time.Sleep(3 * time.Minute)
		c.recreateTopic()
		c.sendTags("a b c")
		b.restart()
		for group, want := range map[string]code.Response{
			"G": code.PullOffsetMoved, "defined": code.Success, "new": code.Success,
		} {
			got, _ := b.client.pull(group, "Lanes", 0, 2)
			check.Equal(t, "the answer to "+group, got, want)
		}
	})
}

func TestGroupIsOwedATopicThatIsCreatedAfterItsLastMemberHasGone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 20, map[string]string{"cleanFileForciblyEnable": "true"})
		c := &changingConsumer{peer: b.client, replicas: []*testBroker{b.testBroker}}
		c.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		c.subscribe("*")
		c.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "c", ConsumerGroup: "G"}, nil)
		b.restart()
		b.client.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
		b.client.send("Lanes", 0, "a")
		b.outliveLog()
		time.Sleep(5 * time.Minute)
		s := &service{name: "G"}
		s.testBroker = b.testBroker
		check.Equal(t, "missed", s.missedCount(), 1)
	})
}

func TestTheMarkOfADeletionSparesNewGroupsOfATopicWithManyReaders(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		c := &changingConsumer{peer: b.client, replicas: []*testBroker{b}}
		c.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
		time.Sleep(3 * time.Minute)
		c.sendTags("x y z")
		for i := range 40 {
			b.client.pull(fmt.Sprint("a-reader-of-the-first-topic-", i), "Lanes", 0, 0)
		}
		c.recreateTopic()
		c.sendTags("a b c d")
		for group, want := range map[string]code.Response{
			"a-reader-of-the-first-topic-7": code.PullOffsetMoved, "new": code.Success,
		} {
			got, _ := b.client.pull(group, "Lanes", 0, 3)
			check.Equal(t, "the answer to "+group, got, want)
		}
	})
}
