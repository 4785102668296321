package console

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestUnknownFiguresOfColdStorageAreNotShownAsZero(t *testing.T) {
	s := &brokerState{}
	s.BrokerStatus = adminext.DecodeBrokerStatus(adminext.StatusTable{"coldStoreSegments": "x", "coldStoreBytes": "x"})
	r := &request{http: httptest.NewRequest(http.MethodGet, "/disks", nil)}
	r.addColdStorage([]*brokerState{s})
	shown := r.Blocks[0].Table
	for column := 3; column <= 5; column++ {
		check.Equal(t, string(shown.Columns[column].Label), shown.Rows[0][column].Label, "Unknown")
	}
}
