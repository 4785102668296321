package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

func describe(queues []*mqv2.MessageQueue) string {
	var words []string
	for _, q := range queues {
		words = append(words, fmt.Sprint(q.Broker.Name, q.Id, ":", q.Permission))
	}
	return strings.Join(words, " ")
}

func TestQueryRoute(t *testing.T) {
	run(t, nil, func(c *client) {
		route := func(text string) []*mqv2.MessageQueue {
			return c.open("QueryRoute", text).next().(*mqv2.QueryRouteResponse).MessageQueues
		}
		c.SetBroker("c", c.B.Addr)
		c.SetTopic("t", "FIFO", fake.Queues("a", 2, 1), fake.Queues("b", 1, 2), fake.Queues("c", 0, 0))
		queues := route("$T")
		check.Equal(c, "queues", describe(queues), "a0:READ_WRITE a1:READ b0:READ_WRITE b1:WRITE c0:NONE")
		check.Equal(c, "types", fmt.Sprint(queues[0].AcceptMessageTypes), "[FIFO]")
		check.Equal(c, "default endpoint", queues[0].Broker.Endpoints.Addresses[0].Host, fake.ProxyHost)
		queues = route(`topic{name:"wide"} endpoints{addresses{host:"given"}}`)
		check.Equal(c, "types", fmt.Sprint(queues[0].AcceptMessageTypes), "[NORMAL FIFO DELAY TRANSACTION]")
		check.Equal(c, "endpoint", queues[0].Broker.Endpoints.Addresses[0].Host, "given")

		const framing = 6
		for size, want := range map[int]mqv2.Code{2048: mqv2.Code_OK, 2049: mqv2.Code_ILLEGAL_ACCESS_POINT} {
			c.expect(want, "QueryRoute", `$T endpoints{addresses{host:"`+strings.Repeat("h", size-framing)+`"}}`)
		}
		_, _, err := c.s.route(&call{ctx: c.ctx}, &mqv2.Resource{Name: "t"}, nil)
		check.Equal(c, "no endpoint", statusOf(err).Code, mqv2.Code_ILLEGAL_ACCESS_POINT)
		c.expect(mqv2.Code_TOPIC_NOT_FOUND, "QueryRoute", `topic{name:"missing"}`)
	})
}

func TestQueryAssignment(t *testing.T) {
	run(t, nil, func(c *client) {
		const wide = `topic{name:"wide"} $G`
		c.B.On(code.GetSubscriptionGroupConfig, fake.Refuse(code.SystemBusy))
		ordered := fake.Answer(nil, `{"consumeMessageOrderly":true}`)
		for want, group := range map[string]fake.Handler{
			"a-1:READ_WRITE b-1:READ_WRITE":                           fake.Refuse(code.SubscriptionGroupNotExist),
			"a0:READ_WRITE a1:READ_WRITE b0:READ_WRITE b1:READ_WRITE": ordered,
		} {
			c.A.On(code.GetSubscriptionGroupConfig, group)
			c.Pass(6 * time.Second)
			var queues []*mqv2.MessageQueue
			for _, a := range c.open("QueryAssignment", wide).next().(*mqv2.QueryAssignmentResponse).Assignments {
				queues = append(queues, a.MessageQueue)
			}
			check.Equal(c, "queues", describe(queues), want)
		}
		c.expect(mqv2.Code_TOPIC_NOT_FOUND, "QueryAssignment", `topic{name:"missing"} $G`)
		c.SetTopic("t", "", fake.Queues("b", 0, 1))
		c.B.On(code.GetSubscriptionGroupConfig, fake.Refuse(code.SystemBusy), fake.Answer(nil, "{}"))
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, "QueryAssignment", "$T $G")
		c.expect(mqv2.Code_FORBIDDEN, "QueryAssignment", "$T $G")
	})
}

func TestAnEarlyJavaClientIsNotToldOfTheTypePriority(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetTopic("t", "PRIORITY", fake.Queues("a", 1, 1))
		c.A.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, "{}"))
		for _, k := range []struct{ language, version, want string }{
			{"JAVA", "5.0.8", "[NORMAL]"}, {"JAVA", "5.1.0", "[NORMAL]"},
			{"JAVA", "5.2.0", "[PRIORITY]"}, {"PYTHON", "5.1.0", "[PRIORITY]"},
		} {
			other := *c
			other.ctx = metadata.NewOutgoingContext(c.ctx,
				metadata.Pairs("x-mq-client-id", "me", "x-mq-language", k.language, "x-mq-client-version", k.version))
			route := other.open("QueryRoute", "$T").next().(*mqv2.QueryRouteResponse)
			check.Equal(c, "route of "+k.version, fmt.Sprint(route.MessageQueues[0].AcceptMessageTypes), k.want)
			assigned := other.open("QueryAssignment", "$T $G").next().(*mqv2.QueryAssignmentResponse).Assignments
			check.Equal(c, "assignment", fmt.Sprint(assigned[0].MessageQueue.AcceptMessageTypes), k.want)
		}
	})
}
