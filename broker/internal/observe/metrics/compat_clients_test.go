package metrics

import (
	"maps"
	"slices"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestAClientsReportLabelsOnlyTopicsThatExist(t *testing.T) {
	b := brokertest.New(t, nil)
	sessions := session.New(session.Deps{
		FirstOffsets: brokertest.NoFirstOffsets,
		Tables:       b.Store.State, CommitLog: b.Store.Log,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
	})
	b.Start()
	b.PutTopic("T", 1)
	subscriptions := []body.SubscriptionData{{Topic: "T"}, {Topic: "invented"}}
	check.Must(sessions.Heartbeat(brokerapi.Call{Session: new(brokertest.Session), MayBlock: true}, &body.HeartbeatData{
		ClientID: "c", ConsumerDataSet: []body.ConsumerData{{GroupName: "G", SubscriptionDataSet: subscriptions}},
	}))
	reply := &brokerapi.EventReply{Body: []byte(`{"statusTable":{"T":{},"invented":{}}}`)}
	topics := decodeReport(sessions, reply, sessions.Group("G"), b.Store.State)
	brokertest.Prints(t, "[T]", slices.Sorted(maps.Keys(topics)))
}
