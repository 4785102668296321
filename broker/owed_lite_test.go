package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// oweLiteTopic returns a consumer that has received a:0, and neither acknowledged it nor received a:1.
func (b *smallBroker) oweLiteTopic(attributes ...string) *liteClient {
	b.client.liteParent(attributes...)
	b.client.liteGroup("G")
	b.setKeys("liteSubscriptionCheckTimeoutMills=36000000")
	c := b.client.liteClient("G", "c")
	c.control("COMPLETE_ADD", "a")
	c.sendLite("other:0", "other:1", "a:0", "other:2", "a:1") // So its offsets are not those of the parent.
	c.expect(1, "a:0")
	return c
}

// crowd sends to a lite topic that nobody reads, until the log has lost all its present segments twice.
func (b *smallBroker) crowd() {
	for range 2 {
		for end := b.store.Log.End(); b.store.Log.Min() < end; {
			b.client.send("P", 0, bulk, rocketmq.PropLiteTopic, "unread")
			time.Sleep(time.Second)
		}
	}
	time.Sleep(5 * time.Minute) // The master passes the messages that it has lost.
}

func TestLackOfSpaceSparesWhatALiteTopicOwes(t *testing.T) {
	cases := map[string]func(*testing.T, *smallBroker, *liteClient){
		"through a restart": func(_ *testing.T, b *smallBroker, c *liteClient) {
			b.restart()
			c.peer = b.client
			c.expect(1, "a:0*1")
			c.ack("a:0")
			c.sendLite("a:2")
			c.expect(32, "a:1 a:2")
		},
		"also as a dead letter": func(t *testing.T, b *smallBroker, c *liteClient) {
			c.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
			reply := c.call(code.PopLiteMessage, c.popRequest(1, 60_000, 20_000), nil)
			check.Equal(t, "popped", c.parse(reply), "a:0*1")
			c.ok(code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{
				Group: "G", Offset: c.records(reply.Body)[0].PhyOffset(), DelayLevel: -1,
			}, nil)
			b.wantReadable("%DLQ%G", "a:0")
		},
		"also for a consumer that pulls it": func(_ *testing.T, b *smallBroker, _ *liteClient) {
			b.wantReadable(rocketmq.LiteQueue("P", "a"), "a:0 a:1")
		},
		"until it expires": func(_ *testing.T, b *smallBroker, c *liteClient) {
			time.Sleep(time.Hour)
			b.crowd()
			c.sendLite("a:2")
			c.expect(32, "a:2")
		},
		"but not for the next parent of that name": func(_ *testing.T, b *smallBroker, _ *liteClient) {
			b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "P"}, nil)
			b.client.liteParent()
			c := b.client.liteClient("G", "c")
			c.control("COMPLETE_ADD", "a")
			c.sendLite("a:new")
			b.crowd()
			c.expect(32, "a:new")
		},
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startSmallBroker(t, clock.Real{}, 20, map[string]string{"fileReservedTime": "1"})
				c := b.oweLiteTopic("+lite.topic.expiration=1")
				b.crowd()
				test(t, b, c)
			})
		})
	}
}

func TestLiteBacklogThatOutgrowsTheDiskStopsTheProducersOfItsParent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 20, nil)
		c := b.oweLiteTopic()
		h := sendToQueueZero("P")
		h.Properties = propText(rocketmq.PropLiteTopic, "a")
		var err error
		for n := 0; n < 1000 && err == nil; n++ {
			err = b.client.call(code.SendMessage, h, bulk).Err()
			time.Sleep(time.Second)
		}
		check.Equal(t, fmt.Sprint("the backlog is named in: ", err),
			strings.Contains(fmt.Sprint(err), "the messages of P that G has not consumed"), true)
		c.expect(1, "a:0*1")
	})
}

func TestWhatALiteTopicOwesSurvivesTheMasterThatCopiedIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		group := startSmallGroup(t, 20, 20, 20)
		c := group[0].oweLiteTopic()
		group[0].crowd()
		group[0].stop()
		check.Eventually(t, "another replica leads", func() bool { return group[1].leads(2) || group[2].leads(2) })
		next := group[1]
		if group[2].leads(2) {
			next = group[2]
		}
		c.peer = next.client
		c.expect(1, "a:0*1")
		c.ack("a:0")
		c.expect(32, "a:1")
	})
}
