package proxy_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/telemetry/version"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestABrokerListsTheProxy(t *testing.T) {
	t.Parallel()
	c, tool, broker := start(t, shared, nil), testcluster.NewClient(t, nil), shared.Brokers[0].Addr
	check.Eventually(t, "the announcement", func() bool {
		list := testcluster.Body[[]adminext.Proxy](t, tool.OK(broker, code.ListProxies, nil, nil))
		return slices.ContainsFunc(list, func(p adminext.Proxy) bool {
			return p.Port == c.server.Addr().Port && p.IP == "127.0.0.1" && p.Version == version.Castor
		})
	})
	_, err := tool.Call(broker, code.AnnounceProxy, nil, []byte(`{"host":"`+strings.Repeat("x", 2000)+`"}`))
	c.contains(err.Error(), "may have 1024 bytes")
}
