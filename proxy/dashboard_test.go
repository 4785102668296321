package proxy_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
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

// A proxy has the labels cluster and node_id too, and "All" matches every node_id.
func TestPanelsOfBrokersLeaveProxiesOut(t *testing.T) {
	found := 0
	for _, file := range check.Must(filepath.Glob("../conf/grafana/*.json")) {
		text := string(check.Must(os.ReadFile(file)))
		for _, selector := range regexp.MustCompile(`{[^{}]*node_id=~\\"\$broker[^{}]*}`).FindAllString(text, -1) {
			found++
			check.Equal(t, selector+" selects brokers", strings.Contains(selector, `node_type=\"broker\"`), true)
		}
	}
	check.Equal(t, "selectors were found", found > 0, true)
}
