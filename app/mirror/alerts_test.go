package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func (s *site) shows(alert string) bool {
	report := check.Must(status.Read(s.t.Context(), s.admin, status.Options{}))
	return slices.ContainsFunc(report.Alerts, func(a status.Alert) bool { return a.Name == alert })
}

func TestStatusOfBothClustersShowsAStalledMirror(t *testing.T) {
	a, b := startPair(t, 1, keys{"maxMessageSize": "2048"})
	a.send(queue0, strings.Repeat("x", 3000), nil)
	m := a.mirrorTo(b)
	eventually(t, "the alert", func() bool {
		return a.shows(adminext.MirrorStalled) && b.shows(adminext.MirrorStalled)
	})
	remedy := check.Must(status.Read(t.Context(), a.admin, status.Options{})).Alerts[0].Remedy.Text
	contains(t, remedy, fmt.Sprintf("-from %s -to %s -topics T`", a.admin.NameServers[0], b.admin.NameServers[0]))
	m.stop()
	equal(t, false, a.shows(adminext.MirrorStalled) || b.shows(adminext.MirrorStalled))
}

func TestSlavesGetTheReportsToo(t *testing.T) {
	a, b := startPair(t, 1, keys{"maxMessageSize": "2048"})
	b.servers.AddBroker(keys{"brokerName": "broker-a", "brokerId": "1", "brokerRole": "SLAVE"})
	a.send(queue0, strings.Repeat("x", 3000), nil)
	a.mirrorTo(b)
	eventually(t, "the slave has the report", func() bool {
		brokers := check.Must(b.admin.Brokers(t.Context(), ""))
		reply, err := b.call(t.Context(), brokers[len(brokers)-1].Addr, code.GetAlertConditions, nil, nil)
		return err == nil && len(brokers) == 2 && strings.Contains(string(reply.Body), adminext.MirrorStalled)
	})
}

func TestReportFollowsTheMetrics(t *testing.T) {
	m, now := &mirror{source: &cluster{}, target: &cluster{}}, time.Now()
	h := &shard{topic: "T"}
	m.shards.Store(&[]*shard{h})
	r := alertReporter{mirror: m, started: now, losses: map[*shard]lastLoss{}}
	conditions := func(after time.Duration) (text string) {
		for _, c := range r.report(now.Add(after)).Conditions {
			text += fmt.Sprintf("%s %s %.0f;", strings.TrimPrefix(c.Name, "CastorMirror"), c.Subject, c.Value/60_000)
		}
		return text
	}
	h.gauges.Store(&gauges{oldestMs: now.Add(-9 * time.Minute).UnixMilli()})
	equal(t, "", conditions(0))
	h.gauges.Store(&gauges{oldestMs: now.Add(-11 * time.Minute).UnixMilli()})
	h.counts.expired.Add(1)
	m.topics = map[string][]string{"T": nil}
	m.missingTopics.Store(1)
	equal(t, "Stalled  0;LostMessages T 0;Lagging T 11;", conditions(0))
	h.gauges.Store(&gauges{})
	m.missingTopics.Store(0)
	equal(t, "LostMessages T 0;", conditions(time.Hour))
	equal(t, "", conditions(time.Hour+time.Second))
}

func TestLagThatCannotBeReadIsUnknown(t *testing.T) {
	a, b := startPair(t, 1, nil)
	m := a.prepare(b)
	report := func() string {
		rows, err := m.status(t.Context())
		equal(t, true, err != nil)
		return strings.Join(summarize(rows).lines, "\n")
	}
	m.source.view.Store(&map[string]brokerGroup{"broker-a": {err: errNoMaster}})
	contains(t, report(), "T\tbroker-a\t-\t-\t-\t-\t-\tunknown\nTotal lag: unknown")
	m.topics = map[string][]string{"missing": nil}
	contains(t, report(), "Total lag: unknown")
}
