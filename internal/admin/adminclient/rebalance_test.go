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
type earlierControllers struct{ *fakeCluster }

func (c earlierControllers) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.RebalanceMasters {
		return &remoting.Reply{Command: remoting.Command{Code: int32(code.RequestCodeNotSupported)}}, nil
	}
	return c.fakeCluster.Call(ctx, addr, rc, h, data)
}

func TestRebalanceNamesAnEarlierController(t *testing.T) {
	c := New(Config{Transport: earlierControllers{newFakeCluster()}})
	_, err := c.MasterPlan(t.Context(), []string{"c1"}, false)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "upgrade the controllers"), true)
}
