package workload

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// refusingBroker answers every request as a broker answers the recall of a timer that it does not have.
type refusingBroker struct{}

func (refusingBroker) Call(context.Context, string, code.Request, header.Appender, []byte) (*remoting.Reply, error) {
	return &remoting.Reply{Command: remoting.Command{Code: int32(code.IllegalOperation)}}, nil
}

// A timer's delay counts from when it is stored. Until it has passed, a refusal may mean that an earlier
// copy of the recall has succeeded.
func TestRefusedRecallIsLateOnlyADelayAfterTheAcknowledgement(t *testing.T) {
	const delay = 3 * time.Second
	for sinceAnswer, want := range map[time.Duration]fate{0: undecided, delay: stands} {
		synctest.Test(t, func(t *testing.T) {
			w := New(t.Context(), Config{
				Client: adminclient.New(adminclient.Config{Transport: refusingBroker{}}),
				Target: func() string { return "master" },
				Flows:  []Flow{{Name: "t", Kind: Timer}},
			})
			l := w.history.FlowLogs[0]
			m := &Message{Flow: &l.Flow, Delay: delay, Created: time.Now()}
			time.Sleep(2 * time.Second)
			m.Sends = []Send{{Request: Request{Span: Span{m.Created, time.Now()}}}}
			time.Sleep(sinceAnswer)
			w.recall(l, m, m.Sends[0])
			check.Equal(t, "the fate after "+sinceAnswer.String(), m.fate, want)
		})
	}
}
