package broker

import (
	"testing"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// deleteAndRestore also uses the name in between, so that the restoration resets the offsets.
func (b popBroker) deleteAndRestore() {
	b.client.dropTopic("T")
	b.putTopic("T", "")
	b.client.dropTopic("T")
	b.client.restore(topicT, 1)
	b.restart()
}

func TestAcknowledgementsOutlastADeletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c d")
		popped := b.pop("a b c d")
		b.ack(popped[1:3]...)
		b.deleteAndRestore()
		b.pop("")
		b.ack(popped[3])
		b.skip(2 * popInvisible)
		b.pop("a")
	})
}

func TestOrderByKeyOutlastsADeletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G", func(g *body.SubscriptionGroupConfig) {
			g.ConsumeMessageOrderly = true
			g.Attributes = map[string]string{"order.by": "key"}
		})
		for _, text := range []string{"a1", "a2", "b1", "c1"} {
			b.fill(0, text, message.PropShardingKey, text[:1])
		}
		b.ack(b.pop("a1 b1 c1", popOrdered("1"))[1:]...)
		b.deleteAndRestore()
		b.skip(2 * popInvisible)
		b.ack(b.pop("a1", popOrdered("2"))...)
		b.ack(b.pop("a2", popOrdered("3"))...)
		b.pop("", popOrdered("4"))
	})
}
