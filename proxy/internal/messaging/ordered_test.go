package messaging

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

var byKey = fake.Answer(nil, `{"retryMaxTimes":2,"consumeMessageOrderly":true,"attributes":{"order.by":"key"}}`)

func runByKey(t *testing.T, name string, test func(*client)) {
	t.Run(name, func(t *testing.T) {
		run(t, nil, func(c *client) {
			c.A.On(code.GetSubscriptionGroupConfig, byKey)
			c.B.On(code.GetSubscriptionGroupConfig, byKey)
			c.A.On(change, changed)
			test(c)
		})
	})
}

// head starts a push consumer's receive, which the broker answers with an offset.
func (c *client) head(offset int64) stream {
	c.A.On(code.PopMessage, fake.Answer(
		fake.Fields{"popTime": "5", "invisibleTime": "60000", "reviveQid": "999", "restNum": "0"}, record(offset)))
	return c.open(receive, fmt.Sprintf(`$G $Q auto_renew:true attempt_id:"try%d"`, offset))
}

func headHandle(offset int64) string {
	return fmt.Sprintf(`receipt_handle:"%d 5 60000 999 0 a 1 %d %d"`, offset, offset, 100*offset)
}

func (c *client) ackHead(offset int64) {
	c.expect(mqv2.Code_OK, "AckMessage", "$G $T entries{"+headHandle(offset)+"}")
}

func TestAnOrderedLeaseIsMarked(t *testing.T) {
	runByKey(t, "once, without a further call of the client", func(c *client) {
		c.head(1).delivers(1)
		c.A.One(code.PopMessage, "attemptId="+receipt.AttemptOf("me", "try1"))
		c.Pass(25 * ms)
		c.A.One(change, "offset=1", "suspend=true")
		c.Pass(5 * time.Second)
		c.A.Count(change, 0)
	})
	runByKey(t, "not if the client finishes it at once", func(c *client) {
		c.head(1).delivers(1)
		c.ackHead(1)
		c.Pass(time.Second)
		c.A.Count(change, 0)
	})
	runByKey(t, "again after a repetition", func(c *client) {
		for range 2 {
			c.head(1).delivers(1)
			c.Pass(markDelay)
			c.A.One(change, "offset=1", "suspend=true")
		}
	})
	runByKey(t, "until its connection ends without a sign of its arrival", func(c *client) {
		c.head(1).delivers(1)
		c.head(2).delivers(2)
		c.Pass(markDelay)
		c.A.Count(change, 2)
		check.NoError(c, c.conn.Close())
		c.Pass(sweepInterval)
		unmarked := c.A.One(change, "offset=2")
		check.Equal(c, "suspended", unmarked.Fields["suspend"] == "true", false)
		check.Equal(c, "it ends as it would have", unmarked.Fields["invisibleTime"] < "60000", true)
		c.Pass(time.Second)
		c.A.Count(change, 0)
	})
	runByKey(t, "again after a failure", func(c *client) {
		c.A.On(change, fake.Refuse(code.SystemError))
		c.head(1).delivers(1)
		c.Pass(markDelay)
		c.A.One(change, "offset=1")
		c.A.On(change, changed)
		c.Pass(time.Second)
		c.A.One(change, "offset=1", "suspend=true")
	})
	runByKey(t, "only for what has arrived when the proxy stops", func(c *client) {
		c.head(1).delivers(1)
		c.head(2).delivers(2)
		c.Pass(markDelay)
		c.A.Count(change, 2)
		c.stop()
		check.Equal(c, "suspended", c.A.One(change, "offset=2").Fields["suspend"] == "true", false)
	})
	runByKey(t, "not by the client", func(c *client) {
		c.join(`settings{client_type:PUSH_CONSUMER subscription{$G}}`)
		c.expect(mqv2.Code_OK, changeMethod, "$G $T suspend:true invisible_duration{seconds:20} "+headHandle(1))
		check.Equal(c, "suspended", c.A.One(change).Fields["suspend"] == "true", false)
	})
}

func TestAProxyKeepsTheLeasesOfAClient(t *testing.T) {
	runByKey(t, "on all broker groups, while it is present", func(c *client) {
		c.expect(mqv2.Code_OK, "QueryAssignment", `$G topic{name:"wide"}`)
		c.A.One(code.KeepConsumer, "consumerGroup=g", "topic=wide", "castorMember=me", "invisibleTime=60000",
			"castorKeepFor=10800000")
		c.B.One(code.KeepConsumer)
		c.Pass(10 * time.Second)
		c.expect(mqv2.Code_OK, "Heartbeat", "$G client_type:PUSH_CONSUMER")
		c.Pass(time.Minute)
		c.A.One(code.KeepConsumer)
	})
	run(t, nil, func(c *client) { // An unordered group has nothing to keep.
		c.join(consumer)
		c.Pass(time.Minute)
		c.A.Count(code.KeepConsumer, 0)
	})
}

func TestAPushConsumerHoldsFewHeads(t *testing.T) {
	for name, makeRoom := range map[string]func(*client){
		"until it finishes one":    func(c *client) { c.ackHead(0) },
		"unless they all may fail": func(c *client) { c.Pass(doublingTime) },
	} {
		runByKey(t, name, func(c *client) {
			for offset := range int64(minAhead) {
				c.head(offset).delivers(offset)
			}
			c.head(7).delivers(7) // A repetition does not wait.
			brief, _ := c.within(time.Second)
			brief.head(99).has(mqv2.Code_MESSAGE_NOT_FOUND)
			waiting := c.head(99)
			c.A.Count(code.PopMessage, minAhead+1)
			makeRoom(c)
			c.A.Count(code.PopMessage, 1)
			waiting.delivers(99)
		})
	}
}

func TestAFailedAckEndsTheMark(t *testing.T) {
	runByKey(t, "with one last renewal", func(c *client) {
		c.join(`settings{client_type:PUSH_CONSUMER subscription{$G}}`)
		c.A.On(code.AckMessage, fake.Refuse(code.SystemError))
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, "AckMessage", "$G $T entries{"+headHandle(1)+"}")
		for range 9 {
			c.Pass(10 * time.Second)
			c.expect(mqv2.Code_OK, "Heartbeat", "$G client_type:PUSH_CONSUMER")
		}
		check.Equal(c, "suspended", c.A.One(change, "castorRenewal=true").Fields["suspend"] == "true", false)
	})
}

func TestTheLeasesOfLiteTopicsAndBroadcastsAreKept(t *testing.T) {
	const pushReceive = `$G $Q auto_renew:true attempt_id:"try"`
	expectKept := func(c *client) {
		c.Pass(markDelay)
		c.A.One(change, "suspend=true", "castorRenewal=true")
		c.A.One(code.KeepConsumer, "castorMember=me", "topic=t")
	}
	runLite(t, nil, func(c *client) {
		c.A.On(popLite, poppedLite("0", liteRecord("y", 7)))
		c.open(receive, pushReceive).delivers(7)
		c.A.One(popLite, "attemptId="+receipt.AttemptOf("me", "try"))
		expectKept(c)
	})
	run(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig, broadcasting)
		c.A.On(change, changed)
		c.A.On(code.PopMessage, fake.Answer(
			fake.Fields{"popTime": "5", "invisibleTime": "60000", "reviveQid": "998", "restNum": "0"}, record(3)))
		c.open(receive, pushReceive).delivers(3)
		expectKept(c)
	})
}
