package handover

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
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
