package broker

import (
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// mark renews a message for a minute, as a proxy does that knows of its arrival.
func (c *liteClient) mark(text string) {
	ack := c.got[text]
	c.ok(code.ChangeMessageInvisibleTime, rocketmq.WithFields(&header.ChangeInvisibleTimeRequest{
		ConsumerGroup: c.group, Topic: "P", LiteTopic: ack.LiteTopic, Offset: ack.Offset, ExtraInfo: ack.ExtraInfo,
		InvisibleTime: 60_000, Suspend: true,
	}, adminext.RenewalField, "true"), nil)
}

// keepFor says for some minutes that a client is alive. Its deliveries are kept for five.
func (c *liteClient) keepFor(client string, minutes int) {
	h := rocketmq.WithFields(&header.PopMessageRequest{ConsumerGroup: c.group, Topic: "P", InvisibleTime: 60_000},
		receipt.MemberField, client, receipt.JoinedField, "1", receipt.KeepForField, strconv.Itoa(5*60_000))
	for range 4 * minutes {
		c.control("COMPLETE_ADD", "a")
		c.ok(code.KeepConsumer, h, nil)
		time.Sleep(15 * time.Second)
	}
}

func TestLiteLeaseOutlastsItsProxy(t *testing.T) {
	for name, test := range map[string]func(*liteClient){
		"while the client lives": func(c *liteClient) {
			c.mark("a:0")
			c.b.restart()
			c.peer = c.b.client
			c.keepFor("c", 3)
			c.expect(1, "")
			c.ack("a:0")
			c.expect(1, "a:1")
		},
		"but not for ever": func(c *liteClient) {
			c.mark("a:0")
			c.keepFor("c", 7)
			c.expect(1, "a:0*1")
		},
		"but not one that may not have arrived": func(c *liteClient) {
			c.keepFor("c", 2)
			c.expect(1, "a:0*1")
		},
		"but not another client's": func(c *liteClient) {
			c.mark("a:0")
			c.keepFor("other", 2)
			c.expect(1, "a:0*1")
		},
		"but not one that the client has put off": func(c *liteClient) {
			c.mark("a:0")
			c.change(60_000, true, "a:0")
			c.keepFor("c", 2)
			c.expect(1, "a:0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.liteParent()
				b.client.liteGroup("G")
				c := b.client.liteClient("G", "c")
				c.control("COMPLETE_ADD", "a")
				c.sendLite("a:0", "a:1")
				h := c.popRequest(1, 60_000, 20_000)
				h.AttemptID = receipt.AttemptOf("c", "try")
				check.Equal(t, "popped", c.parse(c.call(code.PopLiteMessage, h, nil)), "a:0")
				test(c)
			})
		})
	}
}
