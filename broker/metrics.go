package broker

import (
	"cmp"

	"github.com/castor-mq/castor/broker/internal/observe/alerts"
	"github.com/castor-mq/castor/broker/internal/observe/metrics"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/store/state"
)

// Metric describes one metric of a broker.
type Metric struct {
	Name    string
	Type    string   // "gauge", "counter" or "histogram".
	Unit    string   // The suffix that Java's exporter adds. Both spellings are exported.
	Labels  []string // The labels besides CommonLabels.
	Stored  bool     // The series also have StoredLabels.
	Grouped bool     // Only brokers with replicas export the metric.
	Help    string
}

// Metrics lists the metrics of a broker, apart from those of the Go runtime and the process.
func Metrics() []Metric { return publicMetrics(metrics.All()) }

// ExporterMetrics lists the metrics of rocketmq-exporter, which metricsExporterCompat adds.
func ExporterMetrics() []Metric { return publicMetrics(metrics.Compat()) }

func publicMetrics(all []metrics.Metric) []Metric {
	var list []Metric
	for _, m := range all {
		list = append(list, Metric{m.Name, m.Type, m.Unit, m.Labels, m.Stored, m.Grouped, m.Help})
	}
	return list
}

var (
	// CommonLabels names the labels of every series.
	CommonLabels = metrics.CommonLabels
	// StoredLabels holds the additional labels of the store's series, with their values.
	StoredLabels = metrics.StoredLabels
)

// MetricsAddr returns the address on which metrics are served, or "" if they are off.
func (b *Broker) MetricsAddr() string { return b.metrics.Addr() }

// surveyBasis changes with the role, and whenever a group, a queue or a message of a survey may be gone.
func (b *Broker) surveyBasis() any {
	tables := b.store.State
	return [...]any{
		b.journal.Active(), b.store.MinPhyOffset(),
		tables.Version(state.VersionTopics), tables.Version(state.VersionGroups),
	}
}

// connectMetrics gives the exporter and the status table their sources.
func (b *Broker) connectMetrics() {
	lanes := b.server.Adapter.Lanes
	b.gauges = metrics.Sources{
		Pod:    pod.Own(),
		Config: b.conf.Load, Clock: b.clk, Store: b.store, Journal: b.journal, HA: b.ha,
		CommitLog: b.store.Log, Tables: b.store.State, Queues: b.store.Queues, Pins: b.store.Pins,
		Digests: b.store.Digests, Distrusted: b.store.Integrity.Distrusted,
		ScrubSeconds: b.store.Integrity.ScrubSeconds,
		Meta:         b.meta, Sessions: b.sessions, Stats: b.stats, Transactions: b.transactions, Dedup: b.dedup,
		LastBackup: b.backups.LastSaved, Pop: b.popper, Timers: b.timers, ColdReads: b.coldReads,
		PullQueue: lanes.Pull, QueryQueue: lanes.Query, AdminQueue: lanes.Admin, Access: b.access,
		History:  b.history,
		Progress: b.progress, HeldPulls: b.polls.Len, RelayedConnections: b.server.Relayed,
		Unproven: b.tls.Unproven, TLS: b.tls.Server, PacedPulls: b.server.Handlers.Pull.Paced,
		Reload:    func() error { return cmp.Or(b.tls.Reload(), b.access.Reload()) },
		Readiness: b.readiness, DetouredRequests: b.server.Adapter.Detoured, ColdCheck: b.coldCheck.Status,
		ColdFailure: func() error {
			return cmp.Or(b.coldCheck.Failure(), b.archive.Failure(), b.store.ColdFailure())
		},
		ColdSettings: b.archive, Refusals: b.refusals, Quotas: b.reportQuotas, Static: b.static,
		Budgets:        []*flow.Budget{b.server.Room, b.server.Window},
		Lite:           b.lite,
		HiddenMessages: b.expiry.Hidden,
		Time:           b.groupClock,
		Removals:       b.store.Removals,
		KeptDeletions:  b.undelete.Kept,
		DeadLetters:    b.deadLetters,
		Group:          b.group,
		Account:        b.account,
		Backlog:        b.backlog,
		Samples:        b.samples,
		Surveys:        b.inspector.Surveys,
		Conflicts:      b.conflicts,
		SavedFiles:     b.savedFiles,
		Reconciler:     b.reconciler,
		Compaction:     b.derived.compaction,
		Kept:           b.unread.Reports,
		Owed:           b.owed.Report,
		Threat:         b.unread.Threat,
		CompactedUse:   b.compactionLimits.Use,
		Retirement:     b.derived.retirement,
		Settings:       b.settings.Status,

		SilentNameServers: b.names.Silent,
	}
	b.alerts = alerts.NewWatch(b.clk, b.metrics.Reader)
}
