// Package metrics reports a broker's state to Prometheus and to brokerStatus. It keeps no counters
// of its own, and reads the services when it is asked.
//
// Each subject has a file with one section, which holds its metrics and its brokerStatus figures.
// To report on a new service, add such a file, list its section in sections, and add the service
// to Sources. A reading that serves several metrics belongs in figures. docs/reference/metrics.md is
// generated from the sections. Metrics without "go_" in their name are those of Apache RocketMQ.
package metrics

import (
	"crypto/tls"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/compact"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/reconcile"
	"github.com/castor-mq/castor/broker/internal/observe/backlog"
	"github.com/castor-mq/castor/broker/internal/observe/gather"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/replication/grouptime"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/broker/internal/retention/owed"
	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/savedfile"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	BootTime() time.Time
	ColdStatus() store.ColdStatus
	Confirmed() int64
	Damaged() bool
	DiskUsed() (log, rest int)
	Dispatched() int64
	Level() format.Level
	LogCapacity() (total, free int64, err error)
	LogFolders() []store.LogFolder
	OldestTime() int64
	Repairs() int64
	Stats() *store.Stats
	Waiting() int
	Writeable() error
}

// Pops is the part of pop.Service that this package uses.
type Pops interface {
	Counts() []pop.Counts
	Gauges() pop.Gauges
	ReviveTimes() stats.Histogram
}

// Transactions is the part of txn.Service that this package uses.
type Transactions interface {
	Stats() map[string]txn.TopicStats
	Dropped() int64
}

// Sources holds the services that the reports read.
type Sources struct {
	Pod       pod.Pod
	Group     *gather.Group
	Store     Store
	CommitLog *commitlog.Log
	Tables    *state.Tables
	Queues    *queue.Set
	Pins      *pins.Board
	Digests   *digest.Board
	// Distrusted names a file of the store that is unusable, if there is one.
	Distrusted func() error
	// ScrubSeconds is the length of the current or last check of the log.
	ScrubSeconds func() int64

	Config   func() *conf.Broker
	Access   *access.Service
	History  *history.Service
	Clock    clock.Clock
	Journal  *journal.Journal
	HA       ha.Mode
	Meta     *meta.Catalog
	Sessions *session.Registry
	Pop      Pops
	Lite     *lite.Service
	Stats    *stats.Recorder
	Timers   *timer.Service

	Transactions Transactions
	Dedup        interface{ Stats() dedup.Stats }
	Static       *static.Service
	Compaction   *compact.State
	DeadLetters  *deadletter.Service
	Account      *account.Reporter
	Backlog      *backlog.Service
	Samples      *samples.Service
	Surveys      *inspect.Surveyor
	Conflicts    *record.Conflicts
	SavedFiles   *savedfile.List
	Reconciler   *reconcile.Service
	// Kept describes the topics with keep.unread, and Threat what a changed setting will delete, and when.
	Kept   func() map[string]usage.Kept
	Threat func() unread.Threat
	// Owed describes the backlogs that a lack of space spares.
	Owed func() owed.Report
	// CompactedUse returns the size of a compacted topic and its limit.
	CompactedUse func(topic string) (size, limit int64)
	// HiddenMessages counts the stored messages of a topic that consumers do not get.
	HiddenMessages func(topic string) int64
	Time           *grouptime.Clock
	Removals       *removal.Ledger
	KeptDeletions  func() int64
	Retirement     *retire.State
	ColdReads      *coldread.Service
	Readiness      *readiness.Monitor

	PullQueue, QueryQueue, AdminQueue RequestQueue
	Progress                          kind.ProgressFunc
	HeldPulls                         func() int
	PacedPulls                        func() int64
	// ColdFailure returns why this replica cannot use cold storage, or nil.
	ColdFailure func() error
	// ColdSettings describes the retention of cold storage.
	ColdSettings interface {
		Conflict() string
		ReservedHours() int64
	}
	// ColdCheck returns the outcome of this replica's last check of its access to cold storage.
	ColdCheck func() string
	// LastBackup returns the Unix time of the last completed backup, or 0.
	LastBackup func() int64
	// RelayedConnections counts the connections that arrive through a port keeper.
	RelayedConnections func() int
	// DetouredRequests counts the requests that reached the master through another replica.
	DetouredRequests func() int64
	// SilentNameServers returns those that do not answer this broker.
	SilentNameServers func() []string
	// Unproven counts the callers that lacked a proof of cluster membership.
	Unproven func() int64
	// TLS returns the configuration that clients see, or nil.
	TLS func() *tls.Config
	// Reload is that of telemetry.Source.
	Reload func() error

	Settings func() settings.Status
	Refusals *limits.Refusals
	// Budgets are the limits for which connections wait.
	Budgets []*flow.Budget
	// Quotas describes the quotas whose subjects contain a text.
	Quotas func(filter string) []adminext.QuotaUse
}

// RequestQueue holds requests that wait for a worker.
type RequestQueue interface {
	Depth() int
	Capacity() int
	HeadWait() time.Duration
}

// section is the report on one subject. Either part may be nil.
type section struct {
	metrics []Metric
	status  func(*figures, statusTable)
}

var sections = []section{
	brokerSection,
	requestSection,
	trafficSection,
	transactionSection,
	dedupSection,
	staticSection,
	expirySection,
	liteSection,
	compactionSection,
	clientSection,
	verdictSection, missedSection,
	accessSection,
	definitionSection,
	quotaSection,
	lagSection,
	sampleSection,
	coldReadSection,
	popSection,
	storeSection,
	pinSection,
	unreadSection,
	integritySection,
	coldStoreSection,
	timerSection,
	retirementSection,
	replicationSection,
	readySection,
	settingsSection,
	exporterSection, // Stays last, because it counts the series that the others have dropped.
}

// Types of metrics.
const (
	gauge     = telemetry.Gauge
	counter   = telemetry.Counter
	histogram = telemetry.Histogram
)

// Metric is a row of the broker's table.
type Metric = telemetry.Metric[*scrape]

var (
	// CommonLabels are the labels of every series.
	CommonLabels = []string{"cluster", "node_type", "node_id"}
	// StoredLabels are the constant labels of the store's series.
	StoredLabels = map[string]string{"storage_type": "local", "storage_medium": "disk"}
)

// All returns the broker's metrics, without those of the Go runtime and the process.
func All() (all []Metric) {
	for _, s := range sections {
		all = append(all, s.metrics...)
	}
	return all
}
