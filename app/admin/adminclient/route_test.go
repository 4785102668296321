package adminclient

import (
	"context"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// lateBroker is a name server at which a broker registers just after the first lookup.
type lateBroker struct{ isRegistered bool }

func (n *lateBroker) Call(context.Context, string, code.Request, header.Appender, []byte) (*remoting.Reply, error) {
	r := new(remoting.Reply)
	if !n.isRegistered {
		n.isRegistered = true
		r.Code = int32(code.TopicNotExist)
		return r, nil
	}
	r.Body = body.EncodeRoute(&body.TopicRouteData{
		BrokerDatas: []body.BrokerData{{BrokerName: "a", BrokerAddrs: map[int64]string{0: "a:1"}}},
		QueueDatas:  []body.QueueData{{BrokerName: "a", Perm: 6, ReadQueueNums: 8, WriteQueueNums: 8}},
	}, true)
	return r, nil
}

func TestATopicThatReturnsIsNotTakenForANewOne(t *testing.T) {
	c := New(Config{NameServers: []string{"ns:1"}, Transport: new(lateBroker), Timeout: check.Timeout})
	check.Equal(t, "the queues", len(check.Must(c.WriteQueues(t.Context(), "T"))), 8)
}
