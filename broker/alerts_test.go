package broker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/rules"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// conditions leaves out the disk, which the test does not control.
func (p *peer) conditions() string {
	var texts []string
	for _, c := range decode[adminext.Conditions](p.b.t, p.ok(code.GetAlertConditions, nil, nil).Body).Conditions {
		if c.Name != adminext.DiskAlmostFull {
			texts = append(texts, strings.TrimSpace(fmt.Sprint(c.Name, " ", c.Subject, " ", c.Detail)))
		}
	}
	return strings.Join(texts, "; ")
}

// startLagging returns a broker with a message that the group G has not consumed.
func startLagging(t *testing.T, keys map[string]string) (*testBroker, *shiftedClock) {
	b, clk := newTestBroker(t, clock.Real{}, keys), &shiftedClock{}
	b.prepare = func(b *Broker) { b.gauges.Clock = clk }
	b.start()
	b.client.send("T", 0, "waiting")
	b.client.beat(consumerBeat("c", "G", "T"))
	b.commitOffset("G", "T", 0, 0)
	return b, clk
}

func TestAlertsNeedNoExporter(t *testing.T) {
	t.Parallel()
	b, clk := startLagging(t, quickChecks(nil))
	check.Equal(t, "at first", b.client.conditions(), "")
	clk.stepMs.Store((11 * time.Minute).Milliseconds())
	b.stats.DeadLettered("G", "T")
	b.client.begin("undecided")
	b.connect().joinProducers("P")
	b.awaitTransactions(0, 1)
	check.Equal(t, "conditions", b.client.conditions(),
		"CastorDeadLetters G; "+unreadLag+"; CastorTransactionsDiscarded T")

	buckets, _ := b.metrics.Reader()("rocketmq_go_put_latency_seconds")
	var bounds []string
	for _, s := range buckets {
		bounds = append(bounds, s.Labels[0])
	}
	check.Equal(t, "the bounds of CastorSlowSends", slices.Contains(bounds, "1") && bounds[0] == "+Inf", true)
	for _, r := range rules.Shipped(t) {
		if r.Alert == adminext.RetentionHeld { // Only a full disk leads to its first metric.
			for _, name := range r.Metrics() {
				series, _ := b.metrics.Reader()(name)
				check.Equal(t, "the labels of "+name, len(series[0].Labels), 1)
			}
		}
	}
}

func TestLagWhoseAgeCannotBeReadIsNotZero(t *testing.T) {
	t.Parallel()
	b, _ := startLagging(t, map[string]string{"metricsExporterType": "PROM", "metricsPromExporterPort": "0",
		"metricsExporterCompat": "true"})
	noRecord := queue.Unit{Phy: 1 << 40, Size: 100}
	check.NoError(t, b.store.Queues.GetOrCreate("T", 1).Put(0, noRecord))
	check.NoError(t, b.commit(state.OffsetPut("G", "T", 1, 0)))
	check.Equal(t, "conditions", b.client.conditions(), "CastorMetricsIncomplete")
	for name, value := range b.scraped() {
		if strings.Contains(name, `group="G"`) && strings.Contains(name, "latency") ||
			strings.HasPrefix(name, "rocketmq_go_metrics_dropped_series_total") && value == "0" {
			t.Errorf("%s is %s", name, value)
		}
	}
}

func TestAlertsAreNotShownToTenants(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	root := b.login("root")
	tenant, mirror := root.addUser("tenant", "Topic:*", "Group:O"), root.addUser("mirror")
	root.setRule("mirror", "Allow", "Create", "Group:"+adminext.MirrorGroup)
	b.stats.DeadLettered("secret-group", "T")
	tenant.refused(code.GetAlertConditions, nil, nil, code.NoPermission, "Cluster:DefaultCluster")
	if table := tenant.ok(code.GetBrokerRuntimeInfo, nil, nil).Body; strings.Contains(string(table), "secret-group") {
		t.Errorf("the runtime table is %s", table)
	}
	tenant.refused(code.ReportMirror, nil, `{"instance":"x"}`, code.NoPermission, adminext.MirrorGroup)
	mirror.ok(code.ReportMirror, nil, `{"instance":"x"}`)
	check.Equal(t, "conditions", root.conditions(), "CastorDeadLetters secret-group")
}

func TestTopicThatAGroupHasLeftIsNoLag(t *testing.T) {
	t.Parallel()
	b, clk := startLagging(t, nil)
	clk.stepMs.Store((11 * time.Minute).Milliseconds())
	check.Equal(t, "while subscribed", b.client.conditions(), unreadLag)
	b.client.beat(consumerBeat("c", "G", "Other"))
	check.Equal(t, "with another subscription", b.client.conditions(), "")
	b.connect().beat(consumerBeat("d", "G", "T"))
	b.client.beat(consumerBeat("c", "G", "Other"))
	check.Equal(t, "while another member subscribes", b.client.conditions(), unreadLag)
}

func TestReaderOfTheClusterCannotSpeakForAProxy(t *testing.T) {
	t.Parallel()
	root := startBroker(t, secured(nil)).login("root")
	monitor := root.addUser("monitor")
	root.setRule("monitor", "Allow", "Get", "Cluster:DefaultCluster")
	const stop = `{"host":"h","port":1,"stopped":true}`
	monitor.ok(code.ListProxies, nil, nil)
	monitor.refused(code.AnnounceProxy, nil, stop, code.NoPermission, "servers of the cluster")
	root.ok(code.AnnounceProxy, nil, stop)
}

func TestADeadProxyIsRememberedThroughARestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		restart := func() {
			time.Sleep(time.Second)
			b.stop()
			b.start()
		}
		missed := func() (names []string) {
			var c adminext.Conditions
			check.NoError(t, json.Unmarshal(b.client.call(code.GetAlertConditions, nil, nil).Body, &c))
			for _, r := range c.Processes {
				if !r.Stopped && r.AgeMs > time.Minute.Milliseconds() {
					names = append(names, r.Instance)
				}
			}
			return names
		}
		b.client.ok(code.AnnounceProxy, nil, `{"host":"dead","port":1}`)
		b.client.ok(code.AnnounceProxy, nil, `{"host":"alive","port":1}`)
		time.Sleep(time.Hour)
		b.client.ok(code.AnnounceProxy, nil, `{"host":"alive","port":1}`)
		restart()
		check.Equal(t, "before a proxy can announce itself", fmt.Sprint(missed()), "[]")
		time.Sleep(time.Minute)
		b.client.ok(code.AnnounceProxy, nil, `{"host":"alive","port":1}`)
		check.Equal(t, "after a restart", fmt.Sprint(missed()), "[dead:1]")

		b.client.ok(code.AnnounceProxy, nil, `{"host":"dead","port":1,"stopped":true}`)
		restart()
		time.Sleep(2 * time.Minute)
		check.Equal(t, "after one is forgotten", fmt.Sprint(missed()), "[alive:1]")
	})
}

func TestLagInSurvivorsHasAnAge(t *testing.T) {
	t.Parallel()
	b := startCompacting(t)
	b.update("a1")
	b.expireLog()
	b.client.beat(consumerBeat("c", "G", "T"))
	b.commitOffset("G", "T", 0, 0)
	b.time.wall.Add(int64(time.Minute))
	ages, _ := b.metrics.Reader()("rocketmq_consumer_lag_latency_milliseconds")
	if len(ages) != 1 || ages[0].Value < 60_000 {
		t.Errorf("the ages are %v", ages)
	}
}

func TestATransactionThatNobodyDecidesRaisesAnAlert(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		b.client.begin("undecided")
		time.Sleep(100 * time.Second)
		check.Equal(t, "at first", b.client.conditions(), "")
		time.Sleep(21 * time.Second)
		check.Equal(t, "conditions", b.client.conditions(), "CastorTransactionUndecided T")
	})
}
