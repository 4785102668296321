package namesrv

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestPagesOfARegistrationTakeEffectTogether(t *testing.T) {
	f := start(t, nil)
	f.ok(code.RegisterBroker, registerHeader("a", 0, "a:1"), registerBody("A", "Gone"))
	for i, step := range []struct {
		page, topic string
		want        code.Response
		routes      string
	}{
		{"2/2", "X", code.InvalidParameter, "[A Gone]"}, {"0/1", "X", code.InvalidParameter, "[A Gone]"},
		{"1/3", "X", code.Success, "[A Gone]"}, {"3/3", "X", code.InvalidParameter, "[A Gone]"},
		{"1/2", "Abandoned", code.Success, "[A Gone]"},
		{"1/2", "B", code.Success, "[A Gone]"}, {"2/2", "A", code.Success, "[A B]"},
	} {
		h := rocketmq.WithFields(registerHeader("a", 0, "a:1"), routeext.Page, step.page, routeext.FullPages, "true")
		reply := f.call(code.RegisterBroker, h, registerBody(step.topic))
		check.Equal(t, fmt.Sprint("code of step ", i), code.Response(reply.Code), step.want)
		check.Equal(t, fmt.Sprint("topics after step ", i), fmt.Sprint(f.topics()), step.routes)
	}
}

func TestUnfinishedRegistrationsAreLimited(t *testing.T) {
	f := start(t, nil)
	for i := range maxStagedRegistrations + 1 {
		h := rocketmq.WithFields(registerHeader(fmt.Sprint("b", i), 0, "a:1"), routeext.Page, "1/2")
		check.Equal(t, "accepted", f.call(code.RegisterBroker, h, nil).Code == 0, i < maxStagedRegistrations)
	}
}

func TestADeletedRouteMakesItsBrokersRegisterAgain(t *testing.T) {
	f := start(t, nil)
	var b body.RegisterBrokerBody
	table := &b.TopicConfigSerializeWrapper
	table.DataVersion.Timestamp, table.TopicConfigTable = 1, map[string]body.TopicConfig{"A": {}, "B": {}}
	h := registerHeader("a", 0, "a:1")
	f.ok(code.RegisterBroker, h, b.Encode(false))
	for _, want := range []string{"false", "true"} {
		query := &header.QueryDataVersionRequest{ClusterName: h.ClusterName, BrokerName: "a", BrokerAddr: "a:1"}
		changed, _ := f.ok(code.QueryDataVersion, query, fastjson.Marshal(&table.DataVersion)).Ext("changed")
		check.Equal(t, "changed", changed, want)
		f.ok(code.DeleteTopicInNamesrv, &header.DeleteTopicFromNamesrvRequest{Topic: "A"}, nil)
	}
}
