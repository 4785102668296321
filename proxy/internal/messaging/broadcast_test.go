package messaging

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

var broadcasting = fake.Answer(nil, `{"retryMaxTimes":2,"attributes":{"message.model":"broadcasting"}}`)

func joinedAt(t time.Time) string { return fmt.Sprint("castorJoined=", t.UnixMilli()) }

func TestABroadcastNamesItsMember(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig, broadcasting)
		c.A.On(code.PopMessage, fake.Answer(fake.Fields{
			"popTime": "5", "invisibleTime": "60000", "reviveQid": "998", "restNum": "0",
			"orderCountInfo": "0 qo1%3 1", "castorJoined": "77",
		}, record(3)))
		connected := time.Now()
		c.join(consumer)
		c.Pass(time.Second)
		m := c.open(receive, "$G $Q").has(mqv2.Code_OK).next().(*mqv2.ReceiveMessageResponse).GetMessage()
		c.A.One(code.PopMessage, "castorMember=me", joinedAt(connected))
		check.Equal(c, "attempt", m.SystemProperties.GetDeliveryAttempt(), 2)

		c.open(receive, "$G $Q").delivers(3)
		c.A.One(code.PopMessage, "castorJoined=77")

		own := fmt.Sprintf("receipt_handle:%q", m.SystemProperties.GetReceiptHandle())
		c.A.On(change, changed)
		c.expect(mqv2.Code_OK, "ChangeInvisibleDuration", "$G $T invisible_duration{seconds:1} "+own)
		c.A.One(change, "castorMember=me")
		c.A.On(code.AckMessage, fake.Answer(nil, ""))
		c.expect(mqv2.Code_OK, "AckMessage", "$G $T entries{"+own+"}")
		c.A.One(code.AckMessage, "castorMember=me")
	})
}

func TestAMemberJoinsWhenItSubscribes(t *testing.T) {
	const noTopics = `settings{subscription{$G}}`
	route := func(c *client) { c.expect(mqv2.Code_OK, "QueryRoute", "$T") }
	for name, subscribe := range map[string]func(*client) time.Time{
		"in its settings": func(c *client) time.Time {
			c.join(consumer)
			return time.Now()
		},
		"later": func(c *client) time.Time {
			c.join(noTopics)
			c.Pass(time.Minute)
			route(c)
			return time.Now()
		},
		"before it names its group": func(c *client) time.Time {
			route(c)
			c.Pass(time.Second)
			c.join(noTopics)
			return time.Now().Add(-time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, nil, func(c *client) {
				c.A.On(code.GetSubscriptionGroupConfig, broadcasting)
				c.A.On(code.KeepConsumer, fake.Refuse(code.RequestCodeNotSupported)) // So does an earlier release.
				c.A.On(code.PopMessage, popped(record(3)))
				want := joinedAt(subscribe(c))
				c.A.One(code.KeepConsumer, "castorMember=me", "topic=t", want)
				c.Pass(2 * time.Minute)
				route(c)
				c.open(receive, "$G $Q").delivers(3)
				c.A.One(code.PopMessage, want)
			})
		})
	}
}

func TestOneBrokerGroupTellsAnotherOfAJoin(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig, broadcasting)
		c.B.On(code.GetSubscriptionGroupConfig, broadcasting)
		c.A.On(code.KeepConsumer, fake.Answer(fake.Fields{"castorJoined": "77"}, ""))
		c.join(`settings{subscription{$G subscriptions{topic{name:"wide"}}}}`)
		c.B.One(code.KeepConsumer)
		c.Pass(registerInterval)
		c.B.One(code.KeepConsumer, "castorJoined=77")
	})
}

func TestProducersAndPullConsumersSubscribeToNothing(t *testing.T) {
	for _, settings := range []string{producer, `settings{client_type:PULL_CONSUMER subscription{$G}}`} {
		run(t, nil, func(c *client) {
			c.join(settings)
			c.expect(mqv2.Code_OK, "QueryRoute", "$T")
			c.Pass(0)
			check.Equal(c, "subscriptions", len(c.s.sessions["me"].subscriptions), 0)
		})
	}
}

func TestAnOldClientJoinsWhenItsGroupBeginsToBroadcast(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(3)))
		c.join(consumer)
		c.Pass(2 * time.Minute)
		want := joinedAt(time.Now().Add(-modelDelay))
		c.A.On(code.GetSubscriptionGroupConfig, broadcasting)
		c.Pass(2 * time.Minute)
		c.open(receive, "$G $Q").delivers(3)
		c.A.One(code.PopMessage, want)
	})
}
