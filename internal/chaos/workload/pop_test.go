package workload

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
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

func TestLateAckBindsUnlessAnotherPopMayHaveItsBatch(t *testing.T) {
	for _, c := range []struct {
		consumer Consumer
		popCode  code.Response
		left     time.Duration
		binds    bool
	}{
		{Subscribing, 0, -time.Hour, false},
		{Orderly, 0, -time.Hour, false},
		{Subscribing, 0, time.Hour, true},
		{Subscribing, code.NoPermission, -time.Hour, true},
		{Popping, 0, -time.Hour, true},
		{Keyed, 0, -time.Hour, true},
		{Switching, code.NoPermission, -time.Hour, false},
	} {
		w := New(t.Context(), Config{
			Client: adminclient.New(adminclient.Config{Transport: ackingBroker{c.popCode}}),
			Target: func() string { return "master" },
			Flows:  []Flow{{Name: "t"}},
		})
		p := &popper{w: w, ledger: w.history.Ledgers[0], consumer: c.consumer, unseenEnds: map[int32]int64{}}
		p.take()
		m := &Message{Deliveries: make([]Delivery, 1)}
		p.ack(lease{message: m, expires: time.Now().Add(c.left)}, true)
		check.Equal(t, fmt.Sprintf("%+v", c), m.Deliveries[0].Ack.Succeeded(), c.binds)
	}
}
