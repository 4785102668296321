package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	forward = "ForwardMessageToDeadLetterQueue"
	invalid = mqv2.Code_INVALID_RECEIPT_HANDLE
)

func leased(handle string) string { return fmt.Sprintf("$G $T receipt_handle:%q ", handle) }
func acking(handle string) string { return fmt.Sprintf("$G $T entries{receipt_handle:%q} ", handle) }

func TestAck(t *testing.T) {
	run(t, nil, func(c *client) {
		const retry = "3 5 60000 0 2 b 1 4 400"
		c.open("AckMessage", acking(retry)).is(`$OK entries{$OK receipt_handle:"` + retry + `"}`)
		c.B.One(code.AckMessage, "consumerGroup=g", "topic=%RETRY%g+t", "queueId=1", "offset=4", "extraInfo="+retry)
		c.expect(mqv2.Code_MULTIPLE_RESULTS, "AckMessage", acking(retry)+"entries{}")
		c.expect(invalid, "AckMessage", acking("3 5 60000 0 0 gone 1 4 400"))

		entry := fmt.Sprintf("entries{receipt_handle:%q}", handle(1))
		c.expect(mqv2.Code_BAD_REQUEST, "AckMessage", "$G $T")
		c.expect(mqv2.Code_BAD_REQUEST, "AckMessage", "$G $T"+strings.Repeat(entry, 1025))
		c.expect(mqv2.Code_OK, "AckMessage", "$G $T"+strings.Repeat(entry, 1024))
		c.A.Count(code.AckMessage, 1024)
		for rc, want := range map[code.Response]mqv2.Code{
			code.NoMessage: invalid, code.MessageIllegal: invalid, code.TopicNotExist: invalid,
			code.SystemError: mqv2.Code_INTERNAL_SERVER_ERROR,
		} {
			c.A.On(code.AckMessage, fake.Refuse(rc))
			c.expect(want, "AckMessage", acking(handle(1)))
		}
	})
}

func TestChangeInvisibleDuration(t *testing.T) {
	run(t, nil, func(c *client) {
		stale := func(r *fake.Request) { r.Reply(code.Success, receipt.StaleRemark, nil, nil) }
		c.A.On(change, changed, changed, stale, fake.Refuse(code.NoMessage), fake.Refuse(code.SystemBusy))
		text := leased(handle(3))
		c.open(changeMethod, text+"invisible_duration{seconds:2} suspend:true").
			is(`$OK receipt_handle:"3 6 7 0 0 a 1 3 300"`)
		c.A.One(change, "consumerGroup=g", "topic=t", "queueId=1", "offset=3", "invisibleTime=2000", "suspend=true")
		c.expect(mqv2.Code_OK, changeMethod, text)
		for _, want := range []mqv2.Code{invalid, invalid, mqv2.Code_TOO_MANY_REQUESTS} {
			answer := c.open(changeMethod, text).next().(*mqv2.ChangeInvisibleDurationResponse)
			check.Equal(c, "status", answer.Status.Code, want)
			check.Equal(c, "the handle after a failure", answer.ReceiptHandle, handle(3))
		}
		c.expect(mqv2.Code_ILLEGAL_INVISIBLE_TIME, changeMethod, text+"invisible_duration{nanos:-1000000}")
		c.expect(invalid, changeMethod, leased("x"))
	})
}

func TestOnlyTheLeasedMessageBecomesADeadLetter(t *testing.T) {
	run(t, fake.Guarded(nil), func(c *client) {
		c = c.as("owner")
		c.expect(invalid, forward, leased("x"))
		for _, found := range []fake.Handler{
			fake.Answer(nil, fake.Record(message.Draft{Topic: "other", QueueID: 1}, 3)),
			fake.Answer(nil, fake.Record(message.Draft{Topic: "t"}, 3)),
			fake.Answer(nil, record(4)), fake.Answer(nil, "damaged"), fake.Refuse(code.SystemError),
		} {
			c.A.On(code.ViewMessageByID, found)
			c.expect(invalid, forward, leased(handle(3)))
			c.A.One(code.ViewMessageByID, "offset=300", "AccessKey=inner")
		}
		c.A.On(code.ViewMessageByID, fake.Refuse(code.SystemBusy), fake.Answer(nil, record(3)))
		c.A.On(change, changed)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, forward, leased(handle(3)))
		c.expect(mqv2.Code_OK, forward, leased(handle(3)))
		c.A.One(code.ConsumerSendMsgBack, "offset=300", "group=g", "originTopic=t", "delayLevel=-1", "AccessKey=owner",
			"castorRetried=")
		c.A.One(code.AckMessage, "offset=3")
	})
}

// lease receives messages that the proxy renews.
func (c *client) lease(offsets ...int64) {
	c.Helper()
	var records []string
	for _, offset := range offsets {
		records = append(records, record(offset))
	}
	c.A.On(code.PopMessage, popped(records...))
	c.A.On(change, changed)
	c.open(receive, "$G $Q auto_renew:true").delivers(offsets...)
}

func TestALeaseIsRenewedAtHalfTimeUpToTheLimit(t *testing.T) {
	run(t, fake.Keys{"renewMaxTimeMillis": "60250"}, func(c *client) {
		c.join(consumer)
		c.lease(3)
		c.lease(3)
		check.Equal(c, "leases", c.s.Leases.Used(), 1)
		// Sweeps look at a session every 3 s, beginning with the first after 250 ms.
		c.Pass(250 * ms)
		for range 2 {
			c.Pass(30*time.Second - 1)
			c.A.Count(change, 0)
			c.Pass(1)
			c.A.One(change, "extraInfo="+handle(3), "invisibleTime=60000")
		}
		c.Pass(30 * time.Second)
		c.A.Count(change, 0)
		check.Equal(c, "leases", c.s.Leases.Used(), 0)
	})
}

func TestRenewalNeedsBothSides(t *testing.T) {
	for enabled, text := range map[string]string{"true": "", "false": "auto_renew:true"} {
		run(t, fake.Keys{"enableProxyAutoRenew": enabled}, func(c *client) {
			c.A.On(code.PopMessage, popped(record(1)))
			c.open(receive, "$G $Q invisible_duration{seconds:11} "+text).delivers(1)
			c.A.One(code.PopMessage, "invisibleTime=11000")
			check.Equal(c, "leases", c.s.Leases.Used(), 0)
		})
	}
}

func TestWhatEndsARenewal(t *testing.T) {
	run(t, nil, func(c *client) {
		c.join(consumer)
		c.lease(1, 2, 3, 4)
		c.expect(mqv2.Code_OK, "AckMessage", acking(handle(1)))
		c.expect(mqv2.Code_OK, changeMethod, leased(handle(2)))
		c.expect(invalid, forward, leased(handle(3)))
		c.A.Take(change)
		for _, final := range []code.Response{code.NoMessage, code.NoPermission} {
			c.lease(4)
			c.A.On(change, fake.Hold, fake.Refuse(code.SystemBusy), fake.Refuse(final))
			c.Pass(time.Minute)
			tries := c.A.Count(change, 3)
			tries[0].Expect(c, "offset=4")
			check.Equal(c, "a round lasts 5 s", tries[1].At.Sub(tries[0].At).Truncate(time.Second), 5*time.Second)
			check.Equal(c, "pause", tries[2].At.Sub(tries[1].At), 3*time.Second)
			check.Equal(c, "leases", c.s.Leases.Used(), 0)
		}
	})
}

func TestAStoppedRenewalSendsNothing(t *testing.T) {
	run(t, nil, func(c *client) {
		c.lease(1)
		client, l := c.s.sessions["me"], lease{"g", "t", handle(1)}
		r := client.renewals[l]
		client.stopRenewal(l)
		client.renew(c.ctx, r)
		c.A.Count(change, 0)
		client.end()
		check.Equal(c, "after the session", client.startRenewal(nil, nil, nil), errNoMessage)
	})
}

func TestRenewalsAreBounded(t *testing.T) {
	run(t, nil, func(c *client) {
		c.s.Leases.Take(owner, maxLeases-2)
		c.lease(1)
		c.A.On(code.PopMessage, popped(record(2), record(3)))
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q auto_renew:true")
		c.A.Count(change, 2)
		c.lease(2)
		check.Equal(c, "leases", c.s.Leases.Used(), maxLeases)
	})
}

func TestALateDeadLetterIsEitherStoredOrRefused(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.ViewMessageByID, fake.Answer(nil, record(3)))
		c.A.On(code.AckMessage, fake.Refuse(code.NoMessage))
		c.A.On(change, fake.Refuse(code.NoMessage))
		c.expect(invalid, forward, leased(handle(3)))
		c.A.Count(code.ConsumerSendMsgBack, 0)

		c.A.On(change, func(r *fake.Request) { r.Reply(code.Success, receipt.StaleRemark, nil, nil) })
		c.expect(mqv2.Code_OK, forward, leased(handle(3)))
		c.A.Count(code.ConsumerSendMsgBack, 1)
		c.A.On(code.AckMessage, fake.Refuse(code.SystemBusy))
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, forward, leased(handle(3)))
	})
}

func TestTerminationEndsPollsAndShortensLeases(t *testing.T) {
	run(t, nil, func(c *client) {
		c.join(consumer)
		c.lease(1)
		check.Equal(c, "polls use the client's link", c.A.One(code.PopMessage).Conn, c.lastHeartbeat().Conn)
		c.A.On(code.PopMessage, fake.Hold)
		poll := c.open(receive, "$G $Q")
		c.expect(mqv2.Code_OK, "NotifyClientTermination", "")
		c.Takes(0, func() { poll.has(mqv2.Code_MESSAGE_NOT_FOUND) })
		c.A.One(change, "offset=1", "invisibleTime=1000", "suspend=true")
		c.A.One(code.UnregisterClient, "clientID=me", "consumerGroup=g", "castorLost=")
		c.expect(mqv2.Code_UNRECOGNIZED_CLIENT_TYPE, "Heartbeat", "")
		c.Pass(time.Minute)
		c.A.Count(code.HeartBeat, 0)
		check.Equal(c, "leases", c.s.Leases.Used(), 0)
	})
}

func TestSessionsAreBounded(t *testing.T) {
	run(t, nil, func(c *client) {
		c.s.Sessions.Limit = 1
		c.join(producer)
		c.expect(mqv2.Code_OK, "Heartbeat", "")
		for method, text := range map[string]string{"Heartbeat": "", "Telemetry": producer, receive: "$G $Q"} {
			c.with("x-mq-client-id", "late").expect(mqv2.Code_TOO_MANY_REQUESTS, method, text)
		}
	})
}
