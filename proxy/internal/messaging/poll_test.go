package messaging

import (
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

func TestThePollTimeFollowsTheClientsSettings(t *testing.T) {
	const await = "long_polling_timeout{seconds:7}"
	for _, row := range []struct {
		timeout, subscription, request string
		deadline                       time.Duration
		want                           string
	}{
		{"10", await, "", 17 * time.Second, "7000"},
		{"10", await, "long_polling_timeout{seconds:9}", 19 * time.Second, "9000"},
		{"10", "", "", 15 * time.Second, "10000"},
		{"3", "", "", 23 * time.Second, "20000"},
		{"3", "", "long_polling_timeout{seconds:20}", 20 * time.Second, "18500"},
		{"0", "", "", 10 * time.Second, "9500"},
		{"600", "", "", 12 * time.Second, "6000"},
	} {
		run(t, nil, func(c *client) {
			c.join("settings{request_timeout{seconds:" + row.timeout + "} subscription{$G " + row.subscription + "}}")
			c.A.On(code.PopMessage, fake.Hold)
			c.A.On(code.PullMessage, fake.Hold)
			limited, _ := c.within(row.deadline)
			limited.open(receive, "$G $Q "+row.request)
			c.A.One(code.PopMessage, "pollTime="+row.want)
			limited.open("PullMessage", "$G $Q "+row.request)
			c.A.One(code.PullMessage, "suspendTimeoutMillis="+row.want)
		})
	}
}

func TestWhatOlderClientsLeaveOut(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1)))
		c.open(receive, "$G message_queue{$T}").delivers(1)
		c.A.One(code.PopMessage, "maxMsgNums=1", "invisibleTime=60000", "exp=*", "attemptId=")
	})
}

// A simple consumer that awaits 1 s has a deadline of 4 s, and the shortest poll takes 5 s.
func TestReceivePollsForTheTimeThatIsLeft(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1)))
		hurried, _ := c.within(4 * time.Second)
		hurried.open(receive, "$G $Q long_polling_timeout{seconds:1}").delivers(1)
		ms := check.Must(strconv.Atoi(c.A.One(code.PopMessage).Fields["pollTime"]))
		check.Equal(c, "the poll ends before the deadline", ms >= 1000 && ms < 4000, true)
	})
}

// onA is a receive that names the first of a topic's two groups.
const onA = `$G message_queue{topic{name:"wide"} broker{name:"a"}} long_polling_timeout{seconds:10} `

// idle answers a pop as a broker without messages does.
func idle(r *fake.Request) {
	wait := time.Duration(check.Must(strconv.Atoi(r.Fields["pollTime"]))) * ms
	time.AfterFunc(wait, func() { fake.Refuse(code.PollingTimeout)(r) })
}

func TestAReceiveDoesNotWaitOnAnIdleGroup(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, idle)
		c.B.On(code.PopMessage, popped(record(1)))
		c.B.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"consumeMessageOrderly":true}`))
		c.Takes(0, func() {
			m := c.open(receive, onA).has(mqv2.Code_OK).next().(*mqv2.ReceiveMessageResponse).GetMessage()
			check.Equal(c, "handle", m.SystemProperties.GetReceiptHandle(), "1 5 60000 0 0 b 1 1 100")
		})
		c.B.One(code.PopMessage, "order=true")

		c.B.On(code.PopMessage, idle, popped(record(2)))
		c.Takes(visitInterval, func() { c.open(receive, onA).delivers(2) })

		// The refusal of a group that the client has not named ends nothing.
		c.B.On(code.PopMessage, fake.Refuse(code.NoPermission))
		c.B.Take(code.PopMessage)
		c.Takes(10*time.Second, func() { c.expect(mqv2.Code_MESSAGE_NOT_FOUND, receive, onA) })
		c.B.Count(code.PopMessage, 1)

		// A push consumer has a receive for each group.
		c.expect(mqv2.Code_MESSAGE_NOT_FOUND, receive, onA+"auto_renew:true")
		c.B.Count(code.PopMessage, 0)
		c.A.On(code.PopMessage, fake.Refuse(code.NoPermission))
		c.expect(mqv2.Code_FORBIDDEN, receive, onA)
	})
}

func TestAReceivePassesOverAGroupThatIsDown(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1)))
		c.B.On(code.PopMessage, popped(record(2)))
		c.open(receive, onA).delivers(1)
		c.A.Stop()
		c.Takes(overdue, func() { c.open(receive, onA).delivers(2) })
		c.Pass(4 * time.Second)
		c.Takes(0, func() { c.open(receive, onA).delivers(2) })

		// Without any other group, it waits for the named one.
		c.B.Stop()
		poll := c.open(receive, onA)
		c.Pass(3 * time.Second)
		c.A.Start()
		poll.delivers(1)
	})
}

func TestAGroupThatHangsIsAvoidedUntilItAnswers(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, fake.Hold)
		c.A.On(code.GetMinOffset, fake.Hold)
		c.B.On(code.PopMessage, popped(record(2)))
		c.B.On(code.SendMessageV2, stored)
		start := time.Now()
		c.open(receive, onA).delivers(2)
		check.Equal(c, "within 1.5 s", time.Since(start) <= 1500*ms, true)
		c.Pass(10 * time.Second)
		c.Takes(0, func() { c.open(receive, onA).delivers(2) })
		for range 4 {
			c.expect(mqv2.Code_OK, "SendMessage", sending("wide", ""))
		}
		c.A.Count(code.SendMessageV2, 0)

		popped(record(7))(c.A.One(code.PopMessage))
		c.A.One(change, "offset=7", "invisibleTime=0", "suspend=true")
		c.A.On(code.GetMinOffset, fake.Refuse(code.NoPermission)) // Any answer counts.
		c.A.On(code.PopMessage, popped(record(1)))
		c.Pass(2 * time.Second)
		c.open(receive, onA).delivers(1)
	})
}

func TestASlowOrFullGroupIsStillRead(t *testing.T) {
	run(t, nil, func(c *client) {
		c.B.On(code.PopMessage, popped(record(2)))
		c.A.On(code.SendMessageV2, fake.Refuse(code.ServiceNotAvailable))
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, "SendMessage", "$M")
		c.A.On(code.PopMessage, func(r *fake.Request) {
			time.AfterFunc(3*time.Second, func() { popped(record(1))(r) })
		})
		c.open(receive, onA).delivers(1)

		// Replicas without a master refuse.
		c.A.On(code.PopMessage, fake.Refuse(code.ServiceNotAvailable))
		c.open(receive, onA).delivers(2)
	})
}
