package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// changingConsumer is the only member of the group G, and reads queue 0 of the topic Lanes.
type changingConsumer struct {
	*peer
	replicas []*testBroker
	request  string // "pull", "pull with its filter" or "pop"
	filter   body.SubscriptionData
	next     int64
}

// withChangingConsumer runs a test for each kind of request, at the master and at a follower.
func withChangingConsumer(t *testing.T, test func(*testing.T, *changingConsumer)) {
	for _, request := range []string{"pull", "pull with its filter", "pop"} {
		withChangingConsumerOf(t, request, test)
	}
}

// withChangingConsumerOf does so for one kind of request.
func withChangingConsumerOf(t *testing.T, request string, test func(*testing.T, *changingConsumer)) {
	for i, place := range []string{"master", "follower"} {
		t.Run(request+" at the "+place, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startGroup(t, map[string]string{"enablePropertyFilter": "true"})
				g.master.client.ok(code.UpdateAndCreateTopic, newTopic("Lanes", 1), nil)
				g.master.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
				time.Sleep(time.Second)
				replicas := []*testBroker{g.master, g.replica}
				test(t, &changingConsumer{peer: replicas[i].client, replicas: replicas, request: request})
			})
		})
	}
}

func (c *changingConsumer) subscribe(text string) {
	c.filter = body.SubscriptionData{
		Topic: "Lanes", SubString: text, ExpressionType: session.TypeTag, SubVersion: c.filter.SubVersion + 1,
	}
	if strings.HasPrefix(text, "TAGS") {
		c.filter.ExpressionType = session.TypeSQL
	}
	beat := consumerBeat("c", "G")
	beat.ConsumerDataSet[0].SubscriptionDataSet = []body.SubscriptionData{c.filter}
	for _, b := range c.replicas {
		b.client.beat(beat)
	}
}

func (c *changingConsumer) sendTags(tags string) {
	for tag := range strings.FieldsSeq(tags) {
		c.replicas[0].client.send("Lanes", 0, tag, message.PropTags, tag)
	}
}

func (c *changingConsumer) poll(f body.SubscriptionData) chan *remoting.Reply {
	if c.request == "pop" {
		h := popHeader(popWhere(f.ExpressionType, f.SubString))
		h.Topic, h.PollTime, h.InvisibleTime = "Lanes", 15_000, time.Hour.Milliseconds()
		return c.post(code.PopMessage, h, nil)
	}
	h := pullRequest("G", "Lanes", 0, c.next)
	h.Subscription, h.ExpressionType, h.SubVersion = f.SubString, f.ExpressionType, f.SubVersion
	h.SysFlag, h.SuspendTimeoutMillis = pullSuspend|pullSubscription, 15_000
	if c.request == "pull" {
		h.SysFlag, h.Subscription = pullSuspend, ""
	}
	return c.post(code.PullMessage, h, nil)
}

func (c *changingConsumer) await(answer chan *remoting.Reply) string {
	reply := <-answer
	if c.request != "pop" {
		var h header.PullMessageResponse
		check.NoError(c.b.t, reply.Decode(&h))
		c.next = h.NextBeginOffset
	}
	return strings.Join(bodies(c.records(reply.Body)), " ")
}

// Java's client applies the tags of a request to its answer. So the request must end without a message.
func TestHeldRequestEndsWhenItsConsumerChangesItsFilter(t *testing.T) {
	withChangingConsumer(t, func(t *testing.T, c *changingConsumer) {
		for _, change := range []struct{ from, to, sent, want string }{
			{"a", "a||b", "b a", "b a"},
			{"a", "b", "b", "b"},
			{"a", "*", "c a", "c a"},
			{"TAGS = 'a'", "TAGS IN ('a', 'b')", "b a", "b a"},
			{"*", "TAGS = 'a'", "b a", "a"},
		} {
			for _, pause := range []time.Duration{0, 4500 * time.Millisecond} {
				c.subscribe(change.from)
				held := c.poll(c.filter)
				time.Sleep(2500 * time.Millisecond)
				c.subscribe(change.to)
				time.Sleep(pause)
				c.sendTags(change.sent)
				sentAt := time.Now()
				check.Equal(t, fmt.Sprint(change, " with the former filter"), c.await(held), "")
				check.Equal(t, "it ends before its deadline", time.Since(sentAt) < 6*time.Second, true)
				time.Sleep(time.Second)
				check.Equal(t, fmt.Sprint(change), c.await(c.poll(c.filter)), change.want)
			}
		}
	})
}

func TestHeldRequestEndsIfTheChangeOfItsFilterHasOvertakenIt(t *testing.T) {
	withChangingConsumer(t, func(t *testing.T, c *changingConsumer) {
		c.subscribe("a")
		former := c.filter
		c.subscribe("b")
		time.Sleep(10 * time.Millisecond)
		held := c.poll(former)
		time.Sleep(3 * time.Second)
		c.sendTags("b")
		check.Equal(t, "with the former filter", c.await(held), "")
		check.Equal(t, "with the new one", c.await(c.poll(c.filter)), "b")
	})
}

func TestHeldRequestEndsIfTheFirstHeartbeatBringsAnotherFilter(t *testing.T) {
	withChangingConsumer(t, func(t *testing.T, c *changingConsumer) {
		if c.request == "pull" { // It is served by the filter of its former connection.
			c.subscribe("a")
			c.peer = c.b.connect()
		}
		held := c.poll(body.SubscriptionData{SubString: "a", ExpressionType: session.TypeTag, SubVersion: 1})
		time.Sleep(2500 * time.Millisecond)
		c.subscribe("b")
		c.sendTags("b")
		check.Equal(t, "with the former filter", c.await(held), "")
		check.Equal(t, "with the new one", c.await(c.poll(c.filter)), "b")
	})
}

// A proxy repeats a held pop at the next master, which has by then had its first heartbeat, and the next message.
func TestRepeatedPopEndsIfTheFirstHeartbeatHasBroughtAnotherFilter(t *testing.T) {
	withChangingConsumerOf(t, "pop", func(t *testing.T, c *changingConsumer) {
		c.subscribe("b")
		c.sendTags("b")
		h := popHeader(popWhere(session.TypeTag, "a"))
		h.Topic, h.PollTime = "Lanes", 15_000
		repeated := c.post(code.PopMessage, rocketmq.WithFields(h, rocketmq.WaitedField, "500"), nil)
		check.Equal(t, "with the former filter", c.await(repeated), "")
		check.Equal(t, "with the new one", c.await(c.poll(c.filter)), "b")
	})
}

func TestHeldRequestOutlastsANewVersionOfItsFilter(t *testing.T) {
	withChangingConsumer(t, func(t *testing.T, c *changingConsumer) {
		c.subscribe("c")
		c.subscribe("a||b")
		held := c.poll(c.filter)
		time.Sleep(3 * time.Second)
		c.subscribe("b || a")
		c.sendTags("c b")
		check.Equal(t, "messages", c.await(held), "b")
	})
}

// Otherwise a wider filter would not get the messages behind it, as it does on Apache RocketMQ.
func TestFullAnswerPassesNoMessageBehindItsLast(t *testing.T) {
	b := startPopBroker(t, 1)
	for _, tag := range []string{"a", "b", "a"} {
		b.fill(0, tag, message.PropTags, tag)
	}
	b.pop("a", popAtMost(1), popWhere(session.TypeTag, "a"))
	b.pop("b a")
}

func TestOrderedBatchPassesNoMessageBehindItsLast(t *testing.T) {
	b := startPopBroker(t, 1)
	for _, tag := range []string{"c", "a", "b"} {
		b.fill(0, tag, message.PropTags, tag)
	}
	b.ack(b.pop("a", popOrdered("1"), popWhere(session.TypeTag, "a"))...)
	b.pop("b", popOrdered("2"))
}

// The connection stays open, because the process has other clients.
func TestHeldRequestGetsNothingAfterItsConsumerHasLeft(t *testing.T) {
	withChangingConsumer(t, func(t *testing.T, c *changingConsumer) {
		for _, pause := range []time.Duration{0, 3 * time.Second} {
			c.subscribe("a")
			held := c.poll(c.filter)
			time.Sleep(2500 * time.Millisecond)
			goodbye := &header.UnregisterClientRequest{ClientID: "c", ConsumerGroup: "G"}
			for _, b := range c.replicas {
				b.client.ok(code.UnregisterClient, goodbye, nil)
			}
			time.Sleep(pause)
			c.sendTags("a")
			check.Equal(t, "after leaving", c.await(held), "")
			c.subscribe("a")
			check.Equal(t, "the next member", c.await(c.poll(c.filter)), "a")
		}
	})
}
