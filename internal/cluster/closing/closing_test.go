package closing

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestANoteIsInForceOnlyWhileATargetTakesSends(t *testing.T) {
	for name, c := range map[string]struct {
		targets      string
		perm, queues int32
		brokerID     int64
		want         bool
	}{
		"the target takes sends":        {"new", 6, 1, 0, true},
		"one of the targets does":       {"gone,new", 6, 1, 0, true},
		"the target is read-only":       {"new", 4, 1, 0, false},
		"the target has no write queue": {"new", 6, 0, 0, false},
		"the target has no master":      {"new", 6, 1, 1, false},
		"the target is not routed":      {"gone", 6, 1, 0, false},
		"there is no target":            {"", 6, 1, 0, false},
		"the group is its own target":   {"new,old", 6, 1, 0, false},
	} {
		route := &body.TopicRouteData{
			QueueDatas:  []body.QueueData{{BrokerName: "new", Perm: c.perm, WriteQueueNums: c.queues}},
			BrokerDatas: []body.BrokerData{{BrokerName: "new", BrokerAddrs: map[int64]string{c.brokerID: "new:1"}}},
		}
		n := Parse(map[string]string{"T@old": c.targets})[0]
		check.Equal(t, name, n.InForce(route), c.want)
		check.Equal(t, "the stored form", n.Key()+"="+n.Value(), "T@old="+c.targets)
	}
}
