package messaging

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func (c *client) counted(want string) {
	c.Helper()
	c.Pass(0)
	check.Equal(c, "observed", c.observed.Load(), any(want))
}

func TestACallNeedsAClientID(t *testing.T) {
	run(t, nil, func(c *client) {
		for id, want := range map[string]mqv2.Code{
			"": mqv2.Code_CLIENT_ID_REQUIRED, " ": mqv2.Code_CLIENT_ID_REQUIRED,
			strings.Repeat("x", 1024): mqv2.Code_OK, strings.Repeat("x", 1025): mqv2.Code_CLIENT_ID_REQUIRED,
		} {
			c.with("x-mq-client-id", id).expect(want, "QueryRoute", "$T")
			c.counted("QueryRoute " + want.String())
		}
	})
}

// HTTP/2 carries such ids, but the gRPC library of Go does not send them.
func TestAClientIDHasNoControlCharacter(t *testing.T) {
	for _, id := range []string{"a\tb", "a\u0085", "a\u009b", "\u202ea", "a\u2028b"} {
		err := new(Service).intercept(&call{caller: &upstream.Caller{ClientID: id}})
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "has a control character"), true)
	}
}

func TestEveryMethodChecksItsNames(t *testing.T) {
	run(t, nil, func(c *client) {
		for method, topic := range map[string]string{
			"QueryAssignment": "$T", "AckMessage": "$T", changeMethod: "$T", "ForwardMessageToDeadLetterQueue": "$T",
			"ReceiveMessage": "$Q", "PullMessage": "$Q", "UpdateOffset": "$Q", "GetOffset": "$Q",
		} {
			c.expect(mqv2.Code_ILLEGAL_TOPIC, method, "$G")
			c.expect(mqv2.Code_ILLEGAL_CONSUMER_GROUP, method, topic)
		}
		for _, method := range []string{"QueryRoute", "EndTransaction", "RecallMessage", "QueryOffset"} {
			c.expect(mqv2.Code_ILLEGAL_TOPIC, method, "")
		}
		c.expect(mqv2.Code_ILLEGAL_TOPIC, "SendMessage", "messages{}")
	})
}

func TestRequestsAreBounded(t *testing.T) {
	run(t, fake.Keys{"grpcMaxInboundMessageSize": "300000"}, func(c *client) {
		for fields, want := range map[int]mqv2.Code{
			maxFields: mqv2.Code_ILLEGAL_TOPIC, maxFields + 1: mqv2.Code_BAD_REQUEST,
		} {
			req := &mqv2.SendMessageRequest{Messages: []*mqv2.Message{
				{SystemProperties: &mqv2.SystemProperties{Keys: make([]string, fields-2)}},
			}}
			c.start("SendMessage", req).has(want)
		}
		req := parse("QueryRoute", "Request", "$T")
		for unknown, want := range map[string]mqv2.Code{"\xff": mqv2.Code_BAD_REQUEST, "\x7a\x01x": mqv2.Code_OK} {
			req.ProtoReflect().SetUnknown([]byte(unknown))
			c.start("QueryRoute", req).has(want)
		}
		req.ProtoReflect().SetUnknown(make([]byte, 300_000))
		check.Equal(c, "oversized", status.Code(c.start("QueryRoute", req).end()), codes.ResourceExhausted)
		c.counted("QueryRoute PAYLOAD_TOO_LARGE")

		req = parse("QueryRoute", "Request", "$T")
		taken := int(c.s.Requests.Limit) - proto.Size(req) - 2*fieldSize
		c.s.Requests.Take(owner, taken)
		c.start("QueryRoute", req).has(mqv2.Code_OK)
		c.s.Requests.Take(owner, 1)
		c.start("QueryRoute", req).has(mqv2.Code_TOO_MANY_REQUESTS)
		c.s.Requests.Release(owner, taken+1)
	})
}

func TestCallsAreBounded(t *testing.T) {
	run(t, fake.Keys{"grpcMaxConcurrentCalls": "2"}, func(c *client) {
		c.join(producer)
		c.expect(mqv2.Code_OK, "Heartbeat", "")
		c.join(producer)
		check.Equal(c, "clients", c.s.Clients(), 2)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, "Heartbeat", "")
		// A response without a handle would make the client lose its own.
		check.Equal(c, "change", status.Code(c.open(changeMethod, "").end()), codes.ResourceExhausted)
	})
}

func TestACallEndsBeforeItsDeadline(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.GetMinOffset, fake.Hold)
		for deadline, took := range map[time.Duration]time.Duration{
			time.Hour: 30 * time.Second, time.Second: 950 * ms, 100 * ms: 90 * ms,
		} {
			limited, _ := c.within(deadline)
			c.Takes(took, func() { limited.expect(mqv2.Code_PROXY_TIMEOUT, "QueryOffset", "$Q") })
		}
	})
}

func TestAPanicCostsOneCall(t *testing.T) {
	defer panics.Expect()()
	run(t, nil, func(c *client) {
		c.s.Cluster, c.s.Log = nil, zap.NewNop()
		check.Equal(c, "outcome", status.Code(c.open("QueryRoute", "$T").end()), codes.Internal)
		c.counted("QueryRoute INTERNAL_SERVER_ERROR")
		c.s.Cluster = c.Cluster
		c.expect(mqv2.Code_OK, "QueryRoute", "$T")
	})
}

func TestStatusOf(t *testing.T) {
	for err, want := range map[error]mqv2.Code{
		mqv2.Code_FORBIDDEN.Errorf("no"):  mqv2.Code_FORBIDDEN,
		code.New(code.SystemBusy, "no"):   mqv2.Code_TOO_MANY_REQUESTS,
		code.New(code.NoPermission, "no"): mqv2.Code_FORBIDDEN,
		code.New(code.SystemError, "no"):  mqv2.Code_INTERNAL_SERVER_ERROR,
		context.DeadlineExceeded:          mqv2.Code_PROXY_TIMEOUT,
		upstream.ErrUnknownBroker:         mqv2.Code_BAD_REQUEST,
		remoting.ErrTooLarge:              mqv2.Code_PAYLOAD_TOO_LARGE,
		remoting.ErrTooManyCalls:          mqv2.Code_TOO_MANY_REQUESTS,
	} {
		check.Equal(t, err.Error(), statusOf(fmt.Errorf("wrapped: %w", err)).Code, want)
	}
	check.Equal(t, "text", statusOf(errors.New("a\xff")).Message, "a\uFFFD")
}

func TestAProxyWithoutBrokersIsNotHealthy(t *testing.T) {
	run(t, nil, func(c *client) {
		probe := func() health.HealthCheckResponse_ServingStatus {
			return check.Must(health.NewHealthClient(c.conn).Check(c.ctx, &health.HealthCheckRequest{})).Status
		}
		check.Equal(c, "with brokers", probe(), health.HealthCheckResponse_SERVING)
		c.SetBroker("a")
		c.SetBroker("b")
		c.Pass(11 * time.Minute)
		check.Equal(c, "without", probe(), health.HealthCheckResponse_NOT_SERVING)
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, "Telemetry", `settings{subscription{$G}}`)
	})
}

func TestShutdownEndsPollsAndLetsCallsFinish(t *testing.T) {
	for answerAfter, took := range map[time.Duration]time.Duration{950 * ms: 1100 * ms, time.Hour: 5100 * ms} {
		run(t, nil, func(c *client) {
			for _, rc := range []code.Request{code.PopMessage, code.PullMessage, code.UpdateConsumerOffset} {
				c.A.On(rc, fake.Hold)
			}
			c.join(consumer)
			c.open("PullMessage", "$G $Q")
			poll, update := c.open("ReceiveMessage", "$G $Q"), c.open("UpdateOffset", "$G $Q")
			held := c.A.One(code.UpdateConsumerOffset)
			defer time.AfterFunc(answerAfter, func() { fake.Answer(nil, "")(held) }).Stop()
			c.Takes(took, c.stop)
			poll.has(mqv2.Code_MESSAGE_NOT_FOUND)
			if answerAfter < took {
				update.has(mqv2.Code_OK)
			}
		})
	}
}

func TestTheFilterOfAReceiveIsChargedWhileItsClientStays(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1)))
		stream := c.join(`settings{client_type:SIMPLE_CONSUMER subscription{$G}}`)
		before := c.s.Requests.Used()
		receive := `$G $Q filter_expression{type:SQL expression:"a = '` + strings.Repeat("x", 5000) + `'"}`

		taken := int(c.s.Requests.Limit-before) - 9000
		c.s.Requests.Take(owner, taken)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, "ReceiveMessage", receive)
		c.s.Requests.Release(owner, taken)

		c.expect(mqv2.Code_OK, "ReceiveMessage", receive)
		c.Pass(0)
		check.Equal(c, "it is charged", c.s.Requests.Used() > before+5000, true)
		check.NoError(c, stream.CloseSend())
		c.Pass(time.Second)
		check.Equal(c, "after the client's end", c.s.Requests.Used(), 0)
	})
}
