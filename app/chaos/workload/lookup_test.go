package workload

import (
	"context"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// keylessBroker answers every request as a broker whose index lacks the key.
type keylessBroker struct{}

func (keylessBroker) Call(context.Context, string, code.Request, header.Appender, []byte) (*remoting.Reply, error) {
	return &remoting.Reply{Command: remoting.Command{Code: int32(code.QueryNotFound)}}, nil
}

func TestLookUpMissesOnlyTheKeysThatAreOwed(t *testing.T) {
	for name, c := range map[string]struct {
		kind       Kind
		send       Request
		deliveries []Delivery
		owed       bool
	}{
		"acknowledged":       {Plain, at(1), nil, true},
		"acknowledged later": {Plain, at(9), nil, false},
		"unanswered":         {Plain, failed(1, 0), nil, false},
		"waiting timer":      {Timer, at(1), nil, false},
		"delivered timer":    {Timer, at(1), []Delivery{delivery(Prompt, 2, 0)}, true},
	} {
		w := New(t.Context(), Config{
			Client: adminclient.New(adminclient.Config{Transport: keylessBroker{}}),
			Flows:  []Flow{{Name: "t", Kind: c.kind}},
		})
		m := w.draft(w.history.FlowLogs[0], 1, time.Second)[0]
		m.Sends, m.Deliveries = []Send{{Request: c.send}}, c.deliveries
		_, err := w.LookUp("master", Span{End: at(5).End})
		check.Equal(t, name+" is missed", err != nil, c.owed)
	}
}
