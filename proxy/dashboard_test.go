package proxy_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy"
)

func TestDashboardUsesExportedMetrics(t *testing.T) {
	c := start(t, shared, nil)
	c.expect(ok, c.sending("x", &system{}))
	text := string(check.Must(os.ReadFile("../conf/grafana/proxy.json")))
	names := regexp.MustCompile(`rocketmq_proxy_(\w+)`).FindAllStringSubmatch(text, -1)
	check.Equal(t, "enough queries", len(names) >= len(proxy.Metrics()), true)
	for _, name := range names {
		c.awaitMetric(name[1] + `{.*cluster="DefaultCluster".*`)
	}
}
