package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
)

func TestHeldReceiveEndsWhenItsConsumerChangesItsFilter(t *testing.T) {
	for _, by := range []string{"settings", "receive", "unlisted", "large"} {
		t.Run(by, func(t *testing.T) {
			c := start(t, shared, nil)
			settings := func(tags string) *mqv2.TelemetryCommand {
				filter := &mqv2.FilterExpression{Type: mqv2.FilterType_TAG, Expression: tags}
				return &mqv2.TelemetryCommand{Command: &mqv2.TelemetryCommand_Settings{Settings: &mqv2.Settings{
					ClientType: mqv2.ClientType_SIMPLE_CONSUMER.Enum(),
					PubSub: &mqv2.Settings_Subscription{Subscription: &mqv2.Subscription{
						Group: c.name, Subscriptions: []*mqv2.SubscriptionEntry{{Topic: c.name, Expression: filter}},
					}},
				}}}
			}
			receiving := func(tags string, wait time.Duration) *mqv2.ReceiveMessageRequest {
				req := c.receiving(wait)
				req.FilterExpression = &mqv2.FilterExpression{Type: mqv2.FilterType_TAG, Expression: tags}
				return req
			}
			awaitFilter := func(tags string) {
				check.Eventually(t, "the broker knows the filter "+tags, func() bool {
					text := c.admin(code.GetConsumerConnectionList, anyHeader{"consumerGroup": c.name.Name}, "")
					return strings.Contains(text, `"subString":"`+tags+`"`)
				})
			}
			stated := settings("a")
			switch sub := stated.GetSettings().GetSubscription(); by {
			case "unlisted": // The application subscribes after its consumer has started.
				sub.Subscriptions = nil
			case "large":
				stated.GetSettings().UserAgent = &mqv2.UA{Hostname: strings.Repeat("h", 20<<10)}
			}
			stream := c.open("Telemetry", stated)
			next[mqv2.TelemetryCommand](stream)
			held := c.call(receiving("a", time.Minute))
			awaitFilter("a")
			c.awaitHeldPop()
			if by == "settings" {
				check.NoError(t, stream.SendMsg(settings("a||b")))
			} else {
				c.expect(mqv2.Code_MESSAGE_NOT_FOUND, receiving("a||b", 0))
			}
			awaitFilter("a||b")
			for _, tag := range []string{"b", "a"} {
				c.expect(mqv2.Code_OK, c.sending(tag, &system{Tag: &tag}))
			}
			status := next[mqv2.ReceiveMessageResponse](held).GetStatus()
			check.Equal(t, "the held receive", status.Message, "the consumer has changed its filter")
			wider := receiving("a||b", time.Minute)
			first, second := c.take(c.call(wider)), c.take(c.call(wider))
			c.contains(string(first.Body)+string(second.Body), "a", "b")
		})
	}
}
