package handover

import (
	"context"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestEachMemberOfABroadcastMustReadTheNewQueues(t *testing.T) {
	reading := func(group string) member {
		queues := map[body.MessageQueue]int64{{Topic: "T", BrokerName: group}: 0}
		return member{at: []string{"old", "new"}, queues: queues}
	}
	for _, c := range []struct {
		broadcasts bool
		second     string
		arrived    bool
	}{{true, "new", true}, {true, "old", false}, {false, "old", true}} {
		r := reader{group: "G", broadcasts: c.broadcasts, members: []member{reading("new"), reading(c.second)}}
		shown, err := r.checkArrived("new", body.TopicConfig{TopicName: "T", ReadQueueNums: 1})
		check.Equal(t, fmt.Sprintf("%+v is shown", c), shown, c.arrived)
		check.Equal(t, fmt.Sprintf("%+v must wait", c), err != nil, !c.arrived)
	}
}

// refusing is a transport on which no consumer is online.
type refusing struct{ requests int }

func (r *refusing) Call(
	_ context.Context, _ string, _ code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	r.requests++
	return nil, &adminclient.ResponseError{Code: code.ConsumerNotOnline}
}

func TestAGroupThatDoesNotBroadcastCostsOneRequest(t *testing.T) {
	var transport refusing
	run := Runner{Client: adminclient.New(adminclient.Config{Transport: &transport})}
	master := adminclient.Broker{Name: "a", Addr: "a:1"}
	_, known := run.BroadcastLag(t.Context(), master, adminclient.Subscription{Group: "G", Topic: "T"})
	check.Equal(t, "the lag is known", known, false)
	check.Equal(t, "requests", transport.requests, 1)
}
