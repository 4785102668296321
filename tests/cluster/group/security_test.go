package group

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestRoleNoticeFromAClientIsNotBelieved(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		master := f.AwaitMaster("")
		f.makeTopic(master, "Roles")
		f.OK(master, code.NotifyBrokerRoleChanged, &header.NotifyBrokerRoleChangedRequest{
			MasterAddress: f.Names, MasterBrokerID: header.Some(int64(9)),
			MasterEpoch: header.Some(int32(1000)), SyncStateSetEpoch: header.Some(int32(1000)),
		}, fastjson.Marshal(&body.SyncStateSet{SyncStateSet: []int64{9}, SyncStateSetEpoch: 1000}))
		for range 100 {
			check.NoError(t, f.send(master, "Roles", 0, "text"))
		}
		status := f.OK(master, code.GetBrokerHAStatus, nil, nil)
		if !strings.Contains(string(status.Body), `"master":true`) {
			t.Errorf("status %s", status.Body)
		}
	})
}
