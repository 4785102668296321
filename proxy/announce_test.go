package proxy_test

import (
	"fmt"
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

func TestTheAlertsLearnOfAnOrderlyStop(t *testing.T) {
	t.Parallel()
	tool, port := testcluster.NewClient(t, nil), ""
	heard := func(stopped bool) bool {
		answer := testcluster.Body[adminext.Conditions](t,
			tool.OK(shared.Brokers[0].Addr, code.GetAlertConditions, nil, nil))
		return slices.ContainsFunc(answer.Processes, func(p adminext.ProcessReport) bool {
			return p.Kind == "proxy" && strings.HasSuffix(p.Instance, port) && p.Stopped == stopped
		})
	}
	t.Run("running", func(t *testing.T) {
		port = fmt.Sprint(":", start(t, shared, nil).server.Addr().Port)
		check.Eventually(t, "the announcement", func() bool { return heard(false) })
	})
	check.Equal(t, "stopped", heard(true), true)
}
