package adminclient

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// earlierControllers are a quorum that does not know REBALANCE_MASTERS.
type earlierControllers struct{}

func (earlierControllers) Call(
	_ context.Context, _ string, rc code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	if rc == code.RebalanceMasters {
		return &remoting.Reply{Command: remoting.Command{Code: int32(code.RequestCodeNotSupported)}}, nil
	}
	r := &remoting.Reply{}
	h := &header.GetMetaDataResponse{ControllerLeaderID: "n1", ControllerLeaderAddress: "c1", IsLeader: true}
	return r, r.Parse(remoting.AppendCommand(nil, &remoting.Command{Flag: 1}, h, nil)[4:])
}

func TestRebalanceNamesAnEarlierController(t *testing.T) {
	c := New(Config{Transport: earlierControllers{}})
	_, err := c.MasterPlan(t.Context(), []string{"c1"}, false)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "move the controllers"), true)
}
