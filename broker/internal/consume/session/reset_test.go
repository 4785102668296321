package session

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
)

func TestResetBodyForCPP(t *testing.T) {
	table := map[body.MessageQueue]int64{{Topic: "T", BrokerName: "b"}: 3}
	forC := fastjson.Marshal(resetBodyForCPP(&body.ResetOffsetBody{OffsetTable: table}))
	if want := `{"offsetTable":[{"brokerName":"b","offset":3,"queueId":0,"topic":"T"}]}`; string(forC) != want {
		t.Errorf("for C++ clients: %s", forC)
	}
}
