package workload

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ackingBroker accepts every ack. It answers a pop with popCode, or not at all if that is 0.
type ackingBroker struct{ popCode code.Response }

func (b ackingBroker) Call(
	_ context.Context, _ string, rc code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	switch {
	case rc == code.AckMessage:
		return &remoting.Reply{}, nil
	case b.popCode == 0:
		return nil, context.DeadlineExceeded
	}
	return &remoting.Reply{Command: remoting.Command{Code: int32(b.popCode)}}, nil
}

// After some failed pops, three batches of two messages are acknowledged, and all come back.
func TestLateAckBindsUnlessAnotherPopMayHaveItsBatch(t *testing.T) {
	for _, c := range []struct {
		consumer Consumer
		pops     int
		popCode  code.Response
		left     time.Duration
		breaches int
	}{
		{Subscribing, 1, 0, -time.Hour, 4},
		{Subscribing, 3, 0, -time.Hour, 0},
		{Orderly, 2, 0, -time.Hour, 2},
		{Subscribing, 3, 0, time.Hour, 6},
		{Subscribing, 3, code.NoPermission, -time.Hour, 6},
		{Popping, 3, 0, -time.Hour, 6},
		{Keyed, 3, 0, -time.Hour, 6},
		{Switching, 0, 0, -time.Hour, 0},
	} {
		w := New(t.Context(), Config{
			Client: adminclient.New(adminclient.Config{Transport: ackingBroker{c.popCode}}),
			Target: func() string { return "master" },
			Flows:  []Flow{{Name: "t", Consumers: []Consumer{c.consumer}}},
		})
		p := &popper{w: w, flowLog: w.history.FlowLogs[0], consumer: c.consumer, unseenEnds: map[int32]int64{}}
		for range c.pops {
			p.take()
		}
		later := int(time.Now().Add(time.Hour).Unix())
		for n := range 6 {
			m := w.draft(p.flowLog, 1, 0)[0]
			m.Sends = []Send{{Request: at(0), StoreHost: "master", Offset: int64(n)}}
			m.Deliveries = []Delivery{delivery(c.consumer, 1+n/2, int64(n)), delivery(c.consumer, later, int64(n))}
			p.ack(lease{message: m, expires: time.Now().Add(c.left)}, true)
		}
		check.Equal(t, fmt.Sprintf("%+v", c), w.check().Count(AckHolds), c.breaches)
	}
}
