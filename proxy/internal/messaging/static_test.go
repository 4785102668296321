package messaging

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestMessageGroupKeepsItsStaticQueue(t *testing.T) {
	run(t, nil, func(c *client) {
		for _, step := range []struct {
			name, route string
			owner       *fake.Server
		}{
			{"a", "a0:READ_WRITE a1:READ_WRITE a2:READ_WRITE b-1:READ", c.A},
			{"b", "b0:READ_WRITE b1:READ_WRITE b2:READ_WRITE a-1:READ", c.B},
		} {
			c.SetOwners(step.name, step.name, step.name)
			c.Pass(time.Minute)
			route := c.open("QueryRoute", `topic{name:"wide"}`).next().(*mqv2.QueryRouteResponse)
			check.Equal(c, "route", describe(route.MessageQueues), step.route)
			step.owner.On(code.SendMessageV2, stored)
			for i := range 8 {
				group := fmt.Sprint("order", i)
				c.expect(mqv2.Code_OK, "SendMessage", sending("wide", fmt.Sprintf("message_group:%q", group)))
				step.owner.One(code.SendMessageV2, fmt.Sprint("e=", rocketmq.QueueOfGroup(group, 3)))
			}
		}
	})
}

func TestOtherMessagesAvoidTheStaticQueuesOfALostGroup(t *testing.T) {
	healthy := func(name string) bool { return name == "b" }
	topic := &upstream.Topic{Owners: []string{"a", "b", "a"}, Route: &body.TopicRouteData{
		QueueDatas: []body.QueueData{fake.Queues("a", 2, 2), fake.Queues("b", 1, 1)},
	}}
	for turn := range uint32(6) {
		broker, id := chooseStaticQueue(topic, "", turn, healthy)
		check.Equal(t, "queue", fmt.Sprint(broker, id), "b1")
	}
}

const fromWide = `$G message_queue{topic{name:"wide"} broker{name:"a"}}`

// expire answers a pop as a broker without messages does.
func expire(r *fake.Request) {
	wait := time.Duration(check.Must(strconv.Atoi(r.Fields["pollTime"]))) * ms
	time.AfterFunc(wait, func() { fake.Refuse(code.PollingTimeout)(r) })
}

// from returns the broker of the next message of a receive.
func from(s stream) string {
	m := s.has(mqv2.Code_OK).next().(*mqv2.ReceiveMessageResponse).GetMessage()
	return check.Must(convert.ParseHandle(m.SystemProperties.GetReceiptHandle())).BrokerName
}

func TestWaitingReceiveFollowsARemapping(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetTopic("wide", "MIXED", fake.Queues("a", 2, 2))
		c.SetOwners("a", "a")
		c.A.On(code.PopMessage, expire)
		c.B.On(code.PopMessage, popped(record(3)))
		waiting := c.open(receive, fromWide)
		c.Pass(3 * time.Second)
		c.SetTopic("wide", "MIXED", fake.Queues("a", 2, 2), fake.Queues("b", 2, 2))
		c.SetOwners("b", "b")
		moved := time.Now()
		check.Equal(c, "broker", from(waiting), "b")
		check.Equal(c, "the gap is at most 2 s", time.Since(moved) <= 2*time.Second, true)
	})
}

func TestBusyGroupOfAStaticTopicStarvesNoOther(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetOwners("a", "b")
		c.A.On(code.PopMessage, popped(record(3)))
		c.B.On(code.PopMessage, popped(record(3)))
		served := map[string]bool{}
		for range 64 {
			served[from(c.open(receive, fromWide))] = true
		}
		check.Equal(c, "groups", len(served), 2)
	})
}

func TestStaticReceiveOutlastsOneGroupAndReportsItsRefusal(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetOwners("a", "b")
		c.B.On(code.PopMessage, popped(record(3)))
		for _, broken := range []fake.Handler{fake.Refuse(code.NoPermission), fake.Hold} {
			c.A.On(code.PopMessage, broken)
			c.A.On(code.GetMinOffset, broken) // The proxy's probe.
			for began := time.Now(); len(c.A.Take(code.PopMessage)) == 0; {
				check.Equal(c, "broker", from(c.open(receive, fromWide)), "b")
				check.Equal(c, "the wait is short", time.Since(began) <= 2*time.Second, true)
			}
		}
		c.A.On(code.GetMinOffset, fake.Refuse(code.NoPermission))
		c.Pass(time.Minute)
		c.A.On(code.PopMessage, expire)
		c.B.On(code.PopMessage, fake.Refuse(code.NoPermission))
		c.expect(mqv2.Code_FORBIDDEN, receive, fromWide)
	})
}

// Otherwise the proxy would renew the messages of a lost answer, which block their queue.
func TestRepeatedAttemptReturnsToItsGroup(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetOwners("a", "b")
		for _, s := range []*fake.Server{c.A, c.B} {
			s.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"consumeMessageOrderly":true}`))
			s.On(code.PopMessage, popped(record(3)))
		}
		const attempt = fromWide + ` auto_renew:true attempt_id:"x"`
		first := from(c.open(receive, attempt))
		for range 32 {
			check.Equal(c, "broker", from(c.open(receive, attempt)), first)
		}
	})
}

func TestStaticQueuesHaveThePermissionOfTheirGroup(t *testing.T) {
	run(t, nil, func(c *client) {
		readOnly := fake.Queues("a", 2, 2)
		readOnly.Perm = rocketmq.PermRead
		c.SetTopic("wide", "MIXED", readOnly, fake.Queues("b", 2, 2))
		c.SetOwners("a", "b")
		route := c.open("QueryRoute", `topic{name:"wide"}`).next().(*mqv2.QueryRouteResponse)
		check.Equal(c, "route", describe(route.MessageQueues), "a0:READ b1:READ_WRITE")
		c.B.On(code.SendMessageV2, stored)
		for i := range 8 {
			c.expect(mqv2.Code_OK, "SendMessage", sending("wide", ""))
			group := fmt.Sprint("order", i)
			want := []mqv2.Code{mqv2.Code_FORBIDDEN, mqv2.Code_OK}[rocketmq.QueueOfGroup(group, 2)]
			c.expect(want, "SendMessage", sending("wide", fmt.Sprintf("message_group:%q", group)))
		}
		c.A.Count(code.SendMessageV2, 0)
	})
}
