package messaging

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

// tooLarge is a message above the limit of failToReceive.
func tooLarge(offset int64, retries int32) string {
	body := []byte(strings.Repeat("x", 1<<20))
	return fake.Record(message.Draft{Topic: "t", QueueID: 1, Body: body, ReconsumeTimes: retries}, offset)
}

// failToReceive makes a receive that the client breaks off at a message above its limit.
func (c *client) failToReceive() {
	c.Helper()
	s := check.Must(c.conn.NewStream(c.ctx, &grpc.StreamDesc{ServerStreams: true},
		"/"+mqv2.ServiceName+"/"+receive, grpc.MaxCallRecvMsgSize(512<<10)))
	err := s.SendMsg(parse(receive, "Request", "$G $Q"))
	for err == nil {
		err = s.RecvMsg(parse(receive, "Response", ""))
	}
	check.Equal(c, "outcome", status.Code(err), codes.ResourceExhausted)
	c.Pass(0)
}

// expectReturns checks that n messages were given back, and which of them count a retry.
func (c *client) expectReturns(n int, charged string) {
	c.Helper()
	var offsets []string
	for _, r := range c.A.Count(change, n) {
		if r.Fields["suspend"] != "true" {
			r.Expect(c, "invisibleTime=1000")
			offsets = append(offsets, r.Fields["offset"])
		}
	}
	check.Equal(c, "the offsets that count a retry", strings.Join(offsets, " "), charged)
}

func TestAMessageThatTheClientCannotTakeBecomesADeadLetter(t *testing.T) {
	run(t, nil, func(c *client) { // The group has two retries.
		c.A.On(change, changed)
		c.A.On(code.PopMessage, popped(record(1), tooLarge(2, 0), record(3)))
		for _, charged := range []string{"", "2", "2"} {
			c.failToReceive()
			c.expectReturns(3, charged)
		}
		c.A.On(code.PopMessage, popped(record(1), tooLarge(2, 3)))
		c.A.On(code.ViewMessageByID, fake.Answer(nil, tooLarge(2, 3)))
		c.open(receive, "$G $Q").delivers(1)
		c.A.One(code.ConsumerSendMsgBack, "offset=200", "delayLevel=-1", "castorUndeliverable=true", "castorAttempts=3")
	})
}

// A broker charges no message of an ordered batch whose first one is given back without a retry.
func TestAnOrderedMessageThatTheClientCannotTakeComesAlone(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"retryMaxTimes":2,"consumeMessageOrderly":true}`))
		c.A.On(change, changed)
		c.A.On(code.PopMessage, popped(record(1), tooLarge(2, 0), record(3)))
		for _, charged := range []string{"", "2"} {
			c.failToReceive()
			c.expectReturns(3, charged)
		}
		c.open(receive, "$G $Q").delivers(1)
		c.expectReturns(2, "")
	})
}

func TestReturnsAreForgottenOldestFirst(t *testing.T) {
	var r returns
	for id := range uint64(2*maxReturns + 1) {
		r.isFirst(id)
	}
	check.Equal(t, "recent", r.isFirst(maxReturns), false)
	check.Equal(t, "old", r.isFirst(0), true)
}
