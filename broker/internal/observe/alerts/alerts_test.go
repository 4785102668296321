package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/rules"
)

// values maps a metric without its prefixes, and its labels after blanks, to the value.
type values map[string]float64

type fixture struct {
	*Watch
	clock *clock.Manual

	mu         sync.Mutex
	values     values
	asked      map[string]bool
	incomplete bool
}

func newFixture(initial values) *fixture {
	f := &fixture{clock: clock.NewManual(time.Unix(1_700_000_010, 0)), values: values{}, asked: map[string]bool{}}
	f.Watch = NewWatch(f.clock, func() Reader { return f.read })
	f.set(initial)
	return f
}

func (f *fixture) set(changes values) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.Copy(f.values, changes)
}

func (f *fixture) read(metric string) (list []Series, complete bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked[metric] = true
	for _, key := range slices.Sorted(maps.Keys(f.values)) {
		if words := strings.Fields(key); metric == "rocketmq_go_"+words[0] || metric == "rocketmq_"+words[0] {
			list = append(list, Series{words[1:], f.values[key]})
		}
	}
	return list, !f.incomplete
}

// after lets time pass as under Run, and returns the conditions.
func (f *fixture) after(d time.Duration, each func()) string {
	for f.evaluate(f.newView(), rulesOverTime); d > 0; d -= sampleInterval {
		if f.clock.Advance(sampleInterval); each != nil {
			each()
		}
		f.evaluate(f.newView(), rulesOverTime)
	}
	var texts []string
	for _, c := range f.Report().Conditions {
		text := fmt.Sprintf("%s %s %s %.10g", strings.TrimPrefix(c.Name, "Castor"), c.Subject, c.Detail, c.Value)
		texts = append(texts, strings.Join(strings.Fields(text), " "))
	}
	return strings.Join(texts, "; ")
}

const lag = "consumer_overdue_seconds "

// cases has values just short of each condition, and values that meet it.
var cases = []struct {
	quiet, firing values
	wait, window  time.Duration
	want          string
}{
	{quiet: values{"acknowledging": 1}, firing: values{"acknowledging": 0}, want: "GroupRefusesSends 0"},
	{quiet: values{"single_copy": 0}, firing: values{"single_copy": 1}, want: "SingleCopy 1"},
	{quiet: values{"replica_slow 2": 0}, firing: values{"replica_slow 3": 1}, want: "ReplicaSlow 3 1"},
	{quiet: values{"site_behind_seconds w": 30}, firing: values{"site_behind_seconds w": 31}, want: "SiteBehind w 31"},
	{
		quiet:  values{"disk_used_ratio /a": .8},
		firing: values{"disk_used_ratio /b": .81}, want: "DiskAlmostFull /b 0.81",
	},
	{
		quiet:  values{"retention_held_seconds timers": 301, "retention_held_seconds pop": 300},
		firing: values{"disk_used_ratio /": .9}, want: "DiskAlmostFull / 0.9; RetentionHeld timers 301",
	},
	{quiet: values{"clock_skew_seconds": 10}, firing: values{"clock_skew_seconds": 11}, want: "ClockSkew 11"},
	{quiet: values{"store_unusable": 0}, firing: values{"store_unusable": 1}, want: "StoreUnusable 1"},
	{
		quiet:  values{"store_differing_parts": 0},
		firing: values{"store_differing_parts": 2}, want: "ReplicasDiffer 2",
	},
	{
		quiet:  values{"log_lacking_segments": 2},
		firing: values{"log_lacking_segments": 3}, want: "ReplicaLacksSegments 3",
	},
	{quiet: values{"log_damaged": 0}, firing: values{"log_damaged": 1}, want: "LogDamaged 1"},
	{
		firing: values{"cold_store_bad_objects missing": 1, "cold_store_bad_objects damaged": 2},
		quiet:  values{"cold_store_bad_objects missing": 0}, want: "ColdObjectLost 3",
	},
	{firing: values{"cold_store_bad_objects archived": 4}, want: "ColdObjectArchived 4"},
	{firing: values{"cold_store_settings_conflict": 1}, want: "ColdRetentionDiffers 1"},
	{
		quiet:  values{lag + "G T false": 600},
		firing: values{lag + "G T false": 601}, want: "ConsumerLagging G T 601000",
	},
	{
		quiet: values{
			"consumer_exempt E attribute": 1, "consumer_missed_messages E T retention": 1,
			"consumer_retention_used_ratio E T": 1, "consumer_unreadable_messages E T": 1,
		},
		firing: values{"consumer_filter_failures_total E T": 1, "consumer_filter_failures_total G T": 2},
		window: 10 * time.Minute, want: "FilterFails G T 2",
	},
	{
		quiet:  values{"stalled_transaction_seconds T": 120},
		firing: values{"stalled_transaction_seconds T": 121}, want: "TransactionUndecided T 121",
	},
	{
		quiet:  values{"discarded_transactions T": 0},
		firing: values{"discarded_transactions T": 2}, want: "TransactionsDiscarded T 2",
	},
	{
		quiet:  values{"backlog_used_ratio G T": .75},
		firing: values{"backlog_used_ratio G T": .8}, want: "BacklogFillsDisk G T 0.8",
	},
	{
		quiet:  values{"kept_used_ratio T G": .5},
		firing: values{"kept_used_ratio T G": .6}, want: "KeptShareFilling T G 0.6",
	},
	{
		quiet:  values{"deletion_pending_messages G noon": 0},
		firing: values{"deletion_pending_messages G noon": 2}, want: "DeletionPending G noon 2",
	},
	{
		quiet:  values{"compacted_used_ratio T": .8},
		firing: values{"compacted_used_ratio T": .81}, want: "CompactedTopicFull T 0.81",
	},
	{
		quiet:  values{"consumer_retention_used_ratio G T": .75},
		firing: values{"consumer_retention_used_ratio G T": .76}, want: "MessagesExpiring G T 0.76",
	},
	{
		quiet: values{
			"consumer_declined_alert E CastorQueuesUnread": 1, "consumer_unread_messages E T": 1,
			"consumer_declined_alert G CastorOrderIgnored": 1,
		},
		firing: values{"consumer_unread_messages G T": 2}, want: "QueuesUnread G T 2",
	},
	{firing: values{"definitions_unchecked": 1}, want: "DefinitionsUnchecked 1"},
	{firing: values{"definition_conflicts": 2}, want: "DefinitionConflict 2"},
	{firing: values{"second_histories there": 1}, want: "SecondHistory there 1"},
	{firing: values{"saved_messages": 274}, want: "SavedMessages 274"},
	{firing: values{"foreign_broker_groups test": 1}, want: "ForeignBrokerGroup test 1"},
	{firing: values{"given_up_messages": 2}, want: "MessageGivenUp 2"},
	{firing: values{"cold_store_failing": 1}, want: "ColdStorageFailing 0"},
	{firing: values{"cold_store_read_failures_total": 1}, window: 2 * time.Minute, want: "ColdStorageFailing 0"},
	{firing: values{"cold_store_unchecked_objects": 3}, wait: 10 * time.Minute, want: "ColdStorageUnchecked 3"},
	{firing: values{"cold_store_reuploads_total": 1}, window: time.Hour, want: "ColdStorageDamage 0"},
	{firing: values{"cold_store_backlog_bytes": 5}, wait: 15 * time.Minute, want: "ColdStorageBehind 5"},
	{firing: values{"send_to_dlq_messages_total G T false": 2}, window: 10 * time.Minute, want: "DeadLetters G 2"},
	{
		quiet:  values{"consumer_subscriptions G": 3},
		firing: values{"consumer_subscriptions G": 3, "consumer_narrower_members G T c": 1},
		want:   "SubscriptionsDiffer G T c 3",
	},
	{firing: values{"metrics_dropped_series_total": 1}, window: 10 * time.Minute, want: "MetricsIncomplete 0"},
}

func TestEachRuleFiresOnItsCondition(t *testing.T) {
	for _, c := range cases {
		f := newFixture(c.quiet)
		check.Equal(t, "before "+c.want, f.after(20*time.Minute, nil), "")
		if f.set(c.firing); c.wait > 0 {
			check.Equal(t, "during the wait for "+c.want, f.after(c.wait-sampleInterval, nil), "")
		}
		check.Equal(t, "conditions", f.after(min(c.wait, sampleInterval), nil), c.want)
		if c.window > 0 {
			check.Equal(t, "at the end of the window", f.after(c.window, nil), c.want)
			check.Equal(t, "after the window of "+c.want, f.after(sampleInterval, nil), "")
		}
	}
}

func TestSlowSends(t *testing.T) {
	for slow, want := range map[float64]string{1: "", 2: "SlowSends 0"} {
		f, n := newFixture(nil), 0.0
		send := func() {
			n++
			f.set(values{"put_latency_seconds 1": n * (100 - slow), "put_latency_seconds +Inf": n * 100})
		}
		check.Equal(t, "during the wait", f.after(9*time.Minute, send), "")
		check.Equal(t, "after it", f.after(2*time.Minute, send), want)
		check.Equal(t, "without sends", f.after(6*time.Minute, nil), "")
	}
}

func TestProgressAndInterruptionsRestartAWait(t *testing.T) {
	f, left := newFixture(values{"cold_store_unchecked_objects": 1000}), 1000.0
	check.Equal(t, "a check that proceeds", f.after(time.Hour, func() {
		left--
		f.set(values{"cold_store_unchecked_objects": left, "cold_store_backlog_bytes": float64(int(left) % 40)})
	}), "")
}

func TestCounterThatBeginsAnewIsCountedFromZero(t *testing.T) {
	const counter = "send_to_dlq_messages_total G T false"
	f := newFixture(values{counter: 9})
	check.Equal(t, "old", f.after(time.Hour, nil), "")
	f.set(values{counter: 1}) // The group was deleted and created.
	check.Equal(t, "new", f.after(0, nil), "DeadLetters G 1")
}

func TestFrequentRequestsKeepTheMemorySmall(t *testing.T) {
	f := newFixture(nil)
	for i := range 2000 {
		f.set(values{"send_to_dlq_messages_total G T false": float64(i)})
		f.clock.Advance(time.Second)
		f.evaluate(f.newView(), rulesOverTime)
	}
	if n := len(f.past["rocketmq_send_to_dlq_messages_total"]["G\x00T\x00false"]); n < 40 || n > 42 {
		t.Errorf("%d points for a window of 40 intervals", n)
	}
}

func TestSeriesThatAreLeftOutAreAnAlert(t *testing.T) {
	f := newFixture(nil)
	f.incomplete = true
	check.Equal(t, "conditions", strings.HasPrefix(f.after(0, nil), "MetricsIncomplete"), true)
}

func TestRunSamplesWithoutRequests(t *testing.T) {
	f := newFixture(values{"cold_store_backlog_bytes": 5})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = f.Run(ctx) })
	f.clock.BlockUntil(1)
	cancel()
	running.Wait()
	f.clock.Advance(15 * time.Minute)
	check.Equal(t, "conditions", f.after(0, nil), "ColdStorageBehind 5")
}

func TestRulesMatchTheShippedOnes(t *testing.T) {
	own := slices.Concat(rulesOfNow, rulesOverTime)
	for _, shipped := range rules.Shipped(t) {
		metrics := slices.DeleteFunc(shipped.Metrics(), func(name string) bool {
			// The tools read these from other processes, or from the runtime table.
			return slices.ContainsFunc([]string{
				"_controller_", "_namesrv_", "_mirror_", "_ready", "_retirement_", "_drained_", "_part_up",
				"_certificate_", "_gaining_", "_has_group_address",
			}, func(part string) bool { return strings.Contains(name, part) })
		})
		i := slices.IndexFunc(own, func(r rule) bool { return r.Name == shipped.Alert })
		if (i >= 0) != (len(metrics) > 0) {
			t.Errorf("%s reads the broker's metrics %q; it has a counterpart here: %v", shipped.Alert, metrics, i >= 0)
		}
		if i < 0 || shipped.Alert == adminext.DeadLetters { // The status reads the open letters by a request.
			continue
		}
		f := newFixture(values{"disk_used_ratio /": 1})
		f.evaluate(f.newView(), own[i:i+1])
		if own[i].Exempts { // The metric is read only if there is a condition.
			f.asked[alertrule.ExemptMetric] = true
		}
		if own[i].Attribute != "" {
			f.asked[alertrule.DeclinedMetric] = true
		}
		if shipped.Alert == adminext.SubscriptionsDiffer { // The status also gives their number.
			delete(f.asked, "rocketmq_go_consumer_subscriptions")
		}
		for j := range metrics {
			metrics[j] = strings.TrimSuffix(metrics[j], "_bucket")
		}
		check.Equal(t, "the metrics of "+shipped.Alert,
			fmt.Sprint(slices.Sorted(maps.Keys(f.asked))), fmt.Sprint(metrics))
	}
}

func TestAProcessIsRememberedUntilItStopsOrHasASuccessor(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	m := NewProcesses(clk)
	mirror := func(body string) { check.NoError(t, m.PutMirror([]byte(body))) }
	pod := func(name string, uptime time.Duration) {
		now := clk.NowMs()
		m.PutProxy(adminext.Proxy{Host: name, Transient: true, SeenMs: now, StartedMs: now - uptime.Milliseconds()})
	}
	expect := func(when, want string) {
		var names []string
		for _, r := range m.List() {
			names = append(names, r.Instance)
		}
		check.Equal(t, when, strings.Join(names, " "), want)
	}
	mirror(`{"instance":"dead","job":"j","proxy":{},"conditions":[{}]}`)
	mirror(`{"instance":"stopped","job":"k","stopped":true}`)
	pod("pod", time.Hour)
	pod("peer", time.Hour)
	m.PutProxy(adminext.Proxy{Host: "host"})
	clk.Advance(59 * time.Minute)
	expect("within an hour", "dead stopped pod:0 peer:0 host:0")
	clk.Advance(1000 * time.Hour)
	pod("peer", 2000*time.Hour)
	mirror(`{"instance":"other","job":"k"}`)
	expect("without successors", "dead pod:0 host:0 peer:0 other")
	check.Equal(t, "old conditions", len(m.List()[0].Conditions), 0)
	pod("next", 0)
	mirror(`{"instance":"next","job":"j"}`)
	expect("with them", "host:0 peer:0 other next:0 next")
}

func TestMirrorReportsAreBounded(t *testing.T) {
	m := NewProcesses(clock.Real{})
	report := func(instance any, size int) string {
		return fmt.Sprintf(`{"instance":"%v","job":"%s"}`, instance, strings.Repeat("x", size))
	}
	for body, want := range map[string]string{
		"[": "malformed", "{}": "no instance", report("a", adminext.MaxMirrorReportSize): "at most",
	} {
		if err := m.PutMirror([]byte(body)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: %v", body, err)
		}
	}
	for i := range 20 {
		check.NoError(t, m.PutMirror([]byte(report(i, 200_000))))
	}
	list := m.List()
	check.Equal(t, "kept", fmt.Sprint(len(list), " from ", list[0].Instance), "10 from 10")
}

func TestKeptReportsFitIntoOneResponse(t *testing.T) {
	m := NewProcesses(clock.Real{})
	m.PutProxy(adminext.Proxy{Host: "h"})
	put := func(instance, conditions int) error {
		list := strings.TrimSuffix(strings.Repeat("{},", conditions), ",")
		return m.PutMirror(fmt.Appendf(nil, `{"instance":"%d","conditions":[%s]}`, instance, list))
	}
	check.Equal(t, "too many conditions are refused", put(0, adminext.MaxMirrorConditions+1) != nil, true)
	for i := range 200 { // An empty condition is far smaller in a request than in the response.
		check.NoError(t, put(i, adminext.MaxMirrorConditions))
	}
	if size := len(fastjson.Marshal(m.List())); size > maxReportBytes*11/10 {
		t.Errorf("the response has %d bytes", size)
	}
	for i := range 2 * maxReports {
		check.NoError(t, put(i, 0))
	}
	list := m.List()
	check.Equal(t, "reports", len(list), maxReports+1)
	check.Equal(t, "mirrors displace no proxy", list[0].Kind, "proxy")
}

func FuzzMirrorReport(f *testing.F) {
	f.Add([]byte(`{"instance":"a","conditions":[{"name":"n","value":1e3}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		m := NewProcesses(clock.Real{})
		err := m.PutMirror(body)
		check.Equal(t, "kept", len(m.List()) == 1, err == nil)
		check.Must(json.Marshal(m.List()))
	})
}
